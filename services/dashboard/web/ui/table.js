// Tables, and panels that show a query one page at a time.

import * as format from "../format.js";
import { change, param } from "../route.js";
import { query } from "../store.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { panel } from "./panel.js";
import { empty, textFilter } from "./widgets.js";

/** The paged queries return one row more than this if another page follows. */
const PAGE_ROWS = 50;

/**
 * @param {string} title
 * @param {string} name
 * @returns {Column}
 */
export function textColumn(title, name) {
  return { title, cell: (row) => format.printable(String(row[name] ?? "–")) };
}

/**
 * @param {string} title
 * @param {string} name
 * @param {(value: number) => string} show
 * @returns {Column}
 */
export function numberColumn(title, name, show = format.count) {
  return { title, kind: "number", cell: (row) => show(row[name]) };
}

/**
 * @param {string} title
 * @param {string} name
 * @returns {Column}
 */
export function timeColumn(title, name) {
  return {
    title,
    cell: (row) => html`<time title=${row[name] ?? ""}>${format.time(row[name])}</time>`,
  };
}

/**
 * @param {Column[]} columns
 * @param {Row[]} rows
 * @returns {View}
 */
export function table(columns, rows) {
  const cells = (/** @type {Row} */ row) =>
    columns.map(({ kind, cell }) => html`<td class=${kind ?? ""}>${cell(row)}</td>`);
  return html`<div class="scroll" tabindex="0">
    <table>
      <thead>
        <tr>
          ${columns.map(({ kind, title }) => html`<th scope="col" class=${kind ?? ""}>${title}</th>`)}
        </tr>
      </thead>
      <tbody>
        ${rows.map(
          (row) =>
            html`<tr>
              ${cells(row)}
            </tr>`,
        )}
      </tbody>
    </table>
  </div>`;
}

/**
 * Buttons to the neighbouring pages. A missing function disables its button.
 * @param {View} label
 * @param {(() => void) | null} back
 * @param {(() => void) | null} forward
 * @returns {View}
 */
export function pager(label, back, forward) {
  if (!back && !forward) return nothing;
  return html`<div class="pager">
    <span>${label}</span>
    <button ?disabled=${!back} @click=${back}>Previous</button>
    <button ?disabled=${!forward} @click=${forward}>Next</button>
  </div>`;
}

/**
 * @typedef {object} List
 * @property {string} query
 * @property {(cursor: Param) => Param[]} params
 * @property {Column[] | ((rows: Row[]) => Column[])} columns
 * @property {[string, Param]} [key] The column that orders the rows, and the first cursor.
 *   Without it, the cursor is the number of rows to skip.
 * @property {QueryOptions} [options]
 * @property {boolean} [isSearchable] Unless this is false, the list has a search field, whose text is
 *   the query's last parameter.
 */

/**
 * @param {string} title
 * @param {List & import("./panel.js").PanelOptions} list
 * @returns {View}
 */
export function listPanel(title, list) {
  const { isSearchable = true } = list;
  const searchName = `find.${list.query.replace("/", "-")}`;
  const text = isSearchable ? param(searchName) : null;
  const position = list.key ? keyedPosition(list.query, list.key) : numberedPosition(list.query);
  const params = [...list.params(position.cursor), ...(isSearchable ? [text] : [])];
  const source = query(list.query, params, text ? { ...list.options, pace: "scan" } : list.options);
  const body = (/** @type {Row[]} */ all) => {
    const rows = all.slice(0, PAGE_ROWS);
    const columns = typeof list.columns === "function" ? list.columns(rows) : list.columns;
    const back = position.number > 1 ? position.back : null;
    const forward = all.length > PAGE_ROWS ? () => position.forward(rows[PAGE_ROWS - 1]) : null;
    return html`${rows.length > 0 ? table(columns, rows) : empty("No rows.")}
    ${pager(`Page ${position.number}`, back, forward)}`;
  };
  const field = textFilter(searchName, "Search", { [positionName(list.query)]: null });
  const none = text ? empty("No row matches.") : list.empty;
  const isIdle = !text && position.number === 1 && source.rows?.length === 0;
  return panel(title, source, body, {
    ...list,
    tools: [isSearchable && !isIdle ? field : nothing, list.tools],
    empty: position.number > 1 ? undefined : none,
  });
}

/** @typedef {{number: number, cursor: Param, back: () => void, forward: (last: Row) => void}} Position */

/**
 * The parameter of the address that has the position in a query's list.
 * @param {string} name
 * @returns {string}
 */
export function positionName(name) {
  return `page.${name.replace("/", "-")}`;
}

/**
 * @param {string} name
 * @returns {Position}
 */
function numberedPosition(name) {
  const number = Math.max(1, Number.parseInt(param(positionName(name)) ?? "") || 1);
  const go = (/** @type {number} */ to) => change({ [positionName(name)]: to > 1 ? to : null });
  const cursor = (number - 1) * PAGE_ROWS;
  return { number, cursor, back: () => go(number - 1), forward: () => go(number + 1) };
}

/**
 * The address has the cursors of the pages that the user has passed.
 * @param {string} name
 * @param {[string, Param]} key The column that orders the rows, and the first cursor.
 * @returns {Position}
 */
export function keyedPosition(name, [column, first]) {
  const trail = new URLSearchParams(param(positionName(name)) ?? "").getAll("k");
  const go = (/** @type {string[]} */ to) =>
    change({ [positionName(name)]: String(new URLSearchParams(to.map((key) => ["k", key]))) });
  return {
    number: trail.length + 1,
    cursor: trail.at(-1) ?? first,
    back: () => go(trail.slice(0, -1)),
    forward: (last) => go([...trail, String(last[column])]),
  };
}
