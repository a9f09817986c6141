// Versions of a row side by side, with their differences marked.

import * as format from "../format.js";
import { html, nothing } from "../vendor/lit-html.min.js";

/** A text up to this length is marked as a whole. */
const SHORT_CHARACTERS = 60;

/**
 * A column of `dbos_branch.compare`. A text is null if its row is missing, and else has the value and
 * whether that is cut.
 * @typedef {{name: string, is_changed: boolean, texts: ([string | null, boolean | null] | null)[]}} Field
 */

/**
 * @param {Field} field
 * @param {number} side
 * @returns {View}
 */
function value({ is_changed: isChanged, texts }, side) {
  const entry = texts[side];
  if (!entry) return html`<span class="muted">missing</span>`;
  const [text, isCut] = entry;
  const shown = text === null ? html`<i>NULL</i>` : format.printable(text);
  const mark = isCut ? html` <span class="badge warn">cut short</span>` : nothing;
  const others = side > 0 && texts[0] ? [texts[0]] : texts.filter((other) => other !== entry);
  const other = others.find((one) => one && (one[0] !== text || (isCut && one[1])));
  if (!isChanged || !other) return html`<code class="value">${shown}</code>${mark}`;
  if (text === null || other[0] === null || text.length <= SHORT_CHARACTERS)
    return html`<code class="value"><mark>${text === "" ? "''" : shown}</mark></code>`;
  const [before, middle, after] = format.difference(text, other[0]).map(format.printable);
  return html`<code class="value">${before}<mark>${middle}</mark>${after}</code>${mark}`;
}

/**
 * Changed columns come first. If there are some, the others are folded.
 * @param {string | null} json
 * @param {string[]} titles
 * @returns {View}
 */
export function comparison(json, titles) {
  /** @type {Field[]} */
  const fields = JSON.parse(json ?? "[]");
  if (fields.length === 0) return nothing;
  const changed = fields.filter((field) => field.is_changed);
  const same = fields.filter((field) => !field.is_changed);
  const grid = (/** @type {Field[]} */ shown) =>
    html`<div class="comparison" .style=${`--sides: ${titles.length}`}>
      ${["Column", ...titles].map((title) => html`<span class="muted">${title}</span>`)}
      ${shown.map((field) => [
        html`<strong>${format.printable(field.name)}</strong>`,
        titles.map((_, side) => html`<span>${value(field, side)}</span>`),
      ])}
    </div>`;
  if (changed.length === 0 || same.length === 0) return grid(fields);
  return html`${grid(changed)}
    <details>
      <summary>${same.length} unchanged ${same.length === 1 ? "column" : "columns"}</summary>
      ${grid(same)}
    </details>`;
}
