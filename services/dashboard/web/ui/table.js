// Tables, and panels that show a query one page at a time.

import * as format from "../format.js";
import { changed } from "../route.js";
import { query, redraw } from "../store.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { panel } from "./panel.js";
import { empty } from "./widgets.js";

/** The paged queries return one row more than this if another page follows. */
const PAGE_ROWS = 50;

/**
 * The cursors of the pages that the user has passed, by query.
 * @type {Map<string, Param[]>}
 */
const trails = new Map();
let trailsAddress = "";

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
 */

/**
 * @param {string} title
 * @param {List & import("./panel.js").PanelOptions} list
 * @returns {View}
 */
export function listPanel(title, list) {
  const trail = trailOf(list.query);
  const cursor = trail.at(-1) ?? list.key?.[1] ?? 0;
  const source = query(list.query, list.params(cursor), list.options);
  const body = (/** @type {Row[]} */ all) => {
    const rows = all.slice(0, PAGE_ROWS);
    const back = () => {
      trail.pop();
      redraw();
    };
    const forward = () => {
      trail.push(list.key ? rows[PAGE_ROWS - 1][list.key[0]] : Number(cursor) + PAGE_ROWS);
      redraw();
    };
    const columns = typeof list.columns === "function" ? list.columns(rows) : list.columns;
    return html`${rows.length > 0 ? table(columns, rows) : empty("No rows.")}
    ${pager(`Page ${trail.length + 1}`, trail.length > 0 ? back : null, all.length > PAGE_ROWS ? forward : null)}`;
  };
  return panel(title, source, body, { ...list, empty: trail.length > 0 ? undefined : list.empty });
}

/**
 * Another address starts at the first page again, but another moment does not.
 * @param {string} name
 * @returns {Param[]}
 */
export function trailOf(name) {
  const address = changed({ at: null });
  if (address !== trailsAddress) trails.clear();
  trailsAddress = address;
  const trail = trails.get(name) ?? [];
  trails.set(name, trail);
  return trail;
}
