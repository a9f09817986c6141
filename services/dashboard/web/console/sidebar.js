// Beside the console: example questions, the schema browser and the history.

import { request } from "../api.js";
import { printable } from "../format.js";
import { change, param } from "../route.js";
import { query, redraw } from "../store.js";
import { panel } from "../ui/panel.js";
import { empty, failure, textFilter } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { execute, history, load, saveHistory, session } from "./session.js";

/** @type {string[] | null} */
let examples = null;
/** The quoted name of the table whose columns are listed. */
let openTable = "";

/**
 * The examples are about the default database. Some say that they cannot show the past.
 * @param {string} sql
 * @returns {void}
 */
function runExample(sql) {
  if (sql.includes("\n-- This needs the present.")) change({ at: null });
  load({ sql, params: [] });
  execute();
}

/**
 * @param {string} quotedName
 * @returns {void}
 */
function showRows(quotedName) {
  load({ sql: `SELECT * FROM ${quotedName}`, params: [], database: session.database });
  execute();
}

/** @returns {QueryOptions} */
export function catalogue() {
  return { presentOnly: true, every: 10_000, database: session.database };
}

/** @returns {View} */
function examplesPanel() {
  if (!examples) {
    examples = [];
    request("examples").then(({ value }) => {
      examples = /** @type {string[]} */ (value ?? []);
      redraw();
    });
  }
  const item = (/** @type {string} */ sql) =>
    html`<li>
      <button @click=${() => runExample(sql)}>${sql.slice(3, sql.indexOf("\n"))}</button>
    </li>`;
  return html`<section class="panel" aria-label="Examples">
    <header><h2>Examples</h2></header>
    <ul class="menu">
      ${examples.map(item)}
    </ul>
  </section>`;
}

/**
 * @param {Row} table
 * @returns {View}
 */
function columnsOf({ table_schema: schema, table_name: name, quoted_name: quoted, comment }) {
  const { rows = [], error } = query("console/columns", [schema, name], catalogue());
  if (error) return failure(error);
  return html`${comment ? html`<p class="comment">${printable(comment)}</p>` : nothing}
    <dl class="columns">
      ${rows.map(
        (column) =>
          html`<dt>${printable(column.column_name)}</dt>
            <dd>${column.type}</dd>
            ${column.comment ? html`<dd class="comment">${printable(column.comment)}</dd>` : nothing}`,
      )}
    </dl>
    <button class="show" @click=${() => showRows(quoted)}>Show rows</button>`;
}

/** @returns {View} */
function schemaPanel() {
  const item = (/** @type {Row} */ table) => {
    const isOpen = openTable === table.quoted_name;
    const toggle = () => {
      openTable = isOpen ? "" : table.quoted_name;
      redraw();
    };
    return html`<li>
      <button aria-expanded=${isOpen} title=${printable(table.comment ?? "")} @click=${toggle}>
        <code>${printable(`${table.table_schema}.${table.table_name}`)}</code></button
      >${isOpen ? columnsOf(table) : nothing}
    </li>`;
  };
  const source = query("console/tables", [param("tables") ?? ""], catalogue());
  return panel(
    "Tables",
    source,
    (tables) =>
      html`<ul class="menu">
        ${tables.map(item)}
      </ul>`,
    { tools: textFilter("tables", "Find a table"), empty: empty("No table matches.") },
  );
}

/** @returns {View} */
function historyPanel() {
  const entries = history();
  if (entries.length === 0) return nothing;
  const item = (/** @type {import("./session.js").Statement} */ entry) =>
    html`<li>
      <button title=${entry.sql} @click=${() => load(entry)}>
        <code>${entry.sql.replace(/^--.*\n/gm, "").slice(0, 200)}</code>
      </button>
    </li>`;
  return html`<section class="panel" aria-label="History">
    <header>
      <h2>History</h2>
      <div class="tools"><button class="quiet" @click=${() => saveHistory([])}>Clear</button></div>
    </header>
    <ul class="menu">
      ${entries.map(item)}
    </ul>
  </section>`;
}

/** @returns {View} */
export function sidebar() {
  return html`<div class="stack">${examplesPanel()}${schemaPanel()}${historyPanel()}</div>`;
}
