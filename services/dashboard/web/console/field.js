// The console's text field, with highlighting and completion.
//
// The text area is transparent, and lies on a coloured copy of its text.

import { printable } from "../format.js";
import { drawNow, query } from "../store.js";
import { html } from "../vendor/lit-html.min.js";
import { session } from "./session.js";
import { catalogue } from "./sidebar.js";
import { completions, names, tokens } from "./syntax.js";

/** A longer text is neither coloured nor completed, so that typing stays fast. */
const CHARACTERS_MAX = 20_000;

/** The offset at which the user is typing, or 0 if nothing is to be completed. */
let cursor = 0;
let selected = 0;

/** @returns {HTMLTextAreaElement} */
function area() {
  return /** @type {HTMLTextAreaElement} */ (document.querySelector(".field textarea"));
}

/** @returns {{start: number, text: string, comment: string}[]} */
function choices() {
  const options = catalogue();
  const tables = query("console/tables", [""], options).rows ?? [];
  const written = new Set(names(session.sql));
  const used = tables.map((row) => row.table_name).filter((name) => written.has(name));
  const source = used.length > 0 ? query("console/names", [JSON.stringify(used)], options) : null;
  const columns = source?.rows ?? [];
  const found = completions(
    session.sql.slice(0, cursor),
    tables.map((row) => row.quoted_name),
    columns.map((row) => row.name),
  );
  const described = (/** @type {string} */ text) =>
    tables.find((row) => row.quoted_name === text) ?? columns.find((row) => row.name === text);
  return found.map((choice) => ({ ...choice, comment: described(choice.text)?.comment ?? "" }));
}

/** @returns {void} */
function edit() {
  [session.sql, cursor, selected] = [area().value, area().selectionEnd, 0];
  drawNow();
  align();
}

/** @returns {void} */
function align() {
  area().previousElementSibling?.scrollTo(0, area().scrollTop);
}

/**
 * It draws later, because a rendering that removes the field also makes it lose the focus.
 * @returns {void}
 */
function dismiss() {
  if (cursor > 0) queueMicrotask(drawNow);
  cursor = 0;
}

/**
 * @param {Event} event
 * @param {{start: number, text: string}} choice
 * @returns {void}
 */
function accept(event, { start, text }) {
  event.preventDefault();
  area().setSelectionRange(start, cursor);
  // Unlike `setRangeText`, this can be undone.
  document.execCommand("insertText", false, text);
  dismiss();
}

/** @returns {View} */
export function sqlField() {
  const isShort = session.sql.length <= CHARACTERS_MAX;
  const offered = isShort ? choices() : [];
  const press = (/** @type {KeyboardEvent} */ event) => {
    const step = { ArrowDown: 1, ArrowUp: offered.length - 1 }[event.key];
    if (!offered[selected] || event.shiftKey || event.isComposing) return dismiss();
    if (event.key === "Tab") return accept(event, offered[selected]);
    if (!step) return dismiss();
    event.preventDefault();
    selected = (selected + step) % offered.length;
    drawNow();
  };
  const options = offered.map(
    (choice, index) =>
      html`<code
        role="option"
        aria-selected=${index === selected}
        title=${printable(choice.comment)}
        @mousedown=${(/** @type {Event} */ event) => accept(event, choice)}
        >${printable(choice.text)}</code
      >`,
  );
  const coloured = isShort
    ? tokens(session.sql).map(({ kind, text }) => html`<span data-token=${kind}>${text}</span>`)
    : session.sql;
  return html`<div class="field">
      <pre aria-hidden="true">${coloured}${"\n"}</pre>
      <textarea
        aria-label="SQL"
        rows="9"
        spellcheck="false"
        autocapitalize="off"
        placeholder="SELECT * FROM dbos.nodes"
        .value=${session.sql}
        @input=${edit}
        @keydown=${press}
        @scroll=${align}
        @mousedown=${dismiss}
        @blur=${dismiss}
      ></textarea>
    </div>
    <div class="completions">
      <div role="listbox" aria-label="Completions">${options}</div>
      <span class="comment">${printable(offered[selected]?.comment ?? "")}</span>
    </div>`;
}
