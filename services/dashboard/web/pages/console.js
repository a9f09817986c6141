// The SQL console's editor. The address may hold a query `q`, its parameters `p`, and a `database`.

import { sqlField } from "../console/field.js";
import { resultPanel } from "../console/result.js";
import { execute, keepDraft, load, parameters, session } from "../console/session.js";
import { sidebar } from "../console/sidebar.js";
import { moment, param } from "../route.js";
import { drawNow, query } from "../store.js";
import { single } from "../ui/actions.js";
import { handover } from "../ui/panel.js";
import { valueOf } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";

/** @type {string | null} */
let shownMoment = null;

/** @returns {(string | null)[]} */
function addressParameters() {
  try {
    return JSON.parse(param("p") ?? "[]").map((/** @type {unknown} */ value) =>
      value === null ? null : String(value),
    );
  } catch {
    return [];
  }
}

/**
 * A query from a link that someone else has made is loaded, but not run.
 * @returns {void}
 */
function followAddress() {
  const [sql, database, schema] = [param("q"), param("database"), param("schema")];
  const wanted = JSON.stringify([sql, param("p"), database, schema]);
  const isHandedOver = handover.address === location.hash;
  if (wanted !== session.address || isHandedOver) {
    if (sql !== null) load({ sql, params: addressParameters(), database, schema });
    else if (database !== null) load({ ...session, database, schema });
  }
  const last = session.lastSent;
  const isNewMoment =
    moment() !== shownMoment && last?.sql === session.sql && !last.write && !session.write;
  [session.address, shownMoment, handover.address] = [wanted, moment(), ""];
  if (isHandedOver || isNewMoment) execute();
}

/** @returns {View} */
function databaseMenu() {
  const databases = query("console/databases", [], { presentOnly: true, every: 10_000 }).rows ?? [];
  const isSelected = (/** @type {Row} */ row) =>
    session.database === null ? row.is_default : row.name === session.database;
  const isMissing = databases.length > 0 && !databases.some(isSelected);
  return html`<select
    aria-label="Database"
    @change=${(/** @type {Event} */ event) => load({ ...session, database: valueOf(event), schema: null })}
  >
    ${isMissing ? html`<option selected disabled>${session.database}</option>` : nothing}
    ${databases.map((row) => html`<option value=${row.name} .selected=${isSelected(row)}>${row.name}</option>`)}
  </select>`;
}

/**
 * An emptied field means NULL.
 * @returns {View}
 */
function parameterFields() {
  const field = (/** @type {string | null} */ value, /** @type {number} */ index) => {
    const edit = (/** @type {Event} */ event) => {
      session.params[index] = valueOf(event) || null;
      drawNow();
    };
    return html`<label
      >$${index + 1}
      <input
        .value=${value ?? ""}
        placeholder=${value === null ? "NULL" : "empty text"}
        @input=${edit}
    /></label>`;
  };
  const values = parameters();
  return values.length > 0 ? html`<div class="parameters">${values.map(field)}</div>` : nothing;
}

/** @returns {View} */
function editor() {
  const runByKey = (/** @type {KeyboardEvent} */ event) =>
    event.key === "Enter" && !event.repeat && (event.ctrlKey || event.metaKey) && execute();
  const switchWrites = () => {
    session.write = !session.write;
    drawNow();
  };
  return html`<section class="panel editor" aria-label="Query" @keydown=${runByKey}>
    ${sqlField()}
    ${parameterFields()}
    <header>
      <button
        class="primary"
        title="Ctrl+Enter"
        aria-busy=${session.running !== null}
        @click=${single(() => execute())}
      >
        Run
      </button>
      <button @click=${() => execute(true)}>Explain</button>
      ${session.running ? html`<button @click=${() => session.running?.controller.abort()}>Stop</button>` : nothing}
      <div class="tools">
        ${session.schema ? html`<span class="muted">schema ${session.schema}</span>` : nothing}
        ${databaseMenu()}
        <label class=${session.write ? "badge warn" : ""}>
          <input
            type="checkbox"
            .checked=${session.write}
            ?disabled=${moment() !== null}
            @change=${switchWrites}
          />
          Allow writes
        </label>
      </div>
    </header>
  </section>`;
}

/** @returns {Page} */
export function consolePage() {
  keepDraft();
  followAddress();
  keepDraft();
  const body = html`<div class="console">
    <div class="stack">${editor()}${resultPanel()}</div>
    ${sidebar()}
  </div>`;
  return { title: "SQL console", section: "sql", body };
}
