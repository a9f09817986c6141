// Draws the lineage of a node in columns by distance. Data flows from left to right.

import * as format from "../format.js";
import { changed } from "../route.js";
import { html, svg } from "../vendor/lit-html.min.js";

const WIDTH = 170;
const HEIGHT = 42;
const COLUMN_GAP = 48;
const ROW_GAP = 12;
const LABEL_CHARACTERS = 19;
/** The colour of each kind of node. Any other kind is grey. */
const TONES = new Map(
  Object.entries({ file: "good", row: "good", message: "warn", job: "busy", workflow: "busy" }),
);

/** @typedef {{name: string, column: number, x: number, y: number}} Box */

/**
 * Splits a node such as `job:0/7` into its kind and the rest.
 * @param {string} node
 * @returns {[string, string]}
 */
export function parts(node) {
  const colon = node.indexOf(":");
  return [node.slice(0, Math.max(colon, 0)), node.slice(colon + 1)];
}

/**
 * A node's name as other pages show it: a job of the default pool has no pool.
 * @param {string} node
 * @returns {string}
 */
export function shortName(node) {
  const [, pool, id] = /^job:(-?\d+)\/(\d+)$/.exec(node) ?? [];
  if (!id) return node.startsWith("/") ? node : parts(node)[1];
  return pool === "0" ? `job ${id}` : `job ${id} in pool ${pool}`;
}

/**
 * Edges come by depth, so a node's first edge gives its distance.
 * @param {Row[]} edges
 * @param {boolean} isUpstream
 * @returns {Map<string, Box>}
 */
function layOut(edges, isUpstream) {
  const [near, far] = isUpstream ? ["target", "source"] : ["source", "target"];
  /** @type {Map<string, Box>} */
  const boxes = new Map();
  /** @type {Box[][]} */
  const columns = [];
  const place = (/** @type {string} */ name, /** @type {number} */ column) => {
    const box = boxes.get(name) ?? { name, column, x: 0, y: 0 };
    if (!boxes.has(name)) (columns[column] ??= []).push(box);
    boxes.set(name, box);
    return box;
  };
  for (const edge of edges) place(edge[far], place(edge[near], 0).column + 1);
  // Short columns are centred, unless that would move them out of view.
  const centredRows = Math.min(8, Math.max(...columns.map(({ length }) => length)));
  for (const [index, column] of columns.entries()) {
    for (const [row, box] of column.entries()) {
      box.x = 2 + (isUpstream ? columns.length - 1 - index : index) * (WIDTH + COLUMN_GAP);
      box.y = 2 + (row + Math.max(0, centredRows - column.length) / 2) * (HEIGHT + ROW_GAP);
    }
  }
  return boxes;
}

/**
 * An edge against the flow is dashed.
 * @param {Row} edge
 * @param {Map<string, Box>} boxes
 * @returns {View}
 */
function arrow({ source, target, kind, at }, boxes) {
  const [from, to] = [source, target].map((name) => /** @type {Box} */ (boxes.get(name)));
  const isBack = to.x <= from.x;
  const y = HEIGHT / 2 + (isBack ? 10 : 0);
  const [x1, y1] = [to.x < from.x ? from.x : from.x + WIDTH, from.y + y];
  const [x2, y2] = [isBack ? to.x + WIDTH : to.x, to.y + y];
  const [leave, enter] = [to.x < from.x ? -1 : 1, isBack ? -1 : 1];
  const bend = COLUMN_GAP / 2;
  const curve = `M${x1} ${y1}C${x1 + leave * bend} ${y1} ${x2 - enter * bend} ${y2} ${x2} ${y2}`;
  const head = `m${-5 * enter} -3l${5 * enter} 3l${-5 * enter} 3`;
  return svg`<g><title>${kind}, ${format.time(at)}</title>
    <path d=${curve} class=${isBack ? "back" : ""} /><path d=${`M${x2} ${y2}${head}`} /></g>`;
}

/**
 * The label keeps the end of a long name, which has the file's name or the row's key.
 * @param {Box} box
 * @returns {View}
 */
function node({ name, column, x, y }) {
  const [kind] = parts(name);
  const characters = [...format.printable(shortName(name))];
  const isLong = characters.length > LABEL_CHARACTERS;
  const label = isLong ? ["…", ...characters.slice(1 - LABEL_CHARACTERS)] : characters;
  return svg`<a href=${changed({ node: name })} class=${TONES.get(kind) ?? "plain"} aria-current=${column === 0}>
    <title>${format.printable(name)}</title>
    <rect x=${x} y=${y} width=${WIDTH} height=${HEIGHT} rx="6" />
    <text x=${x + 10} y=${y + 18}>${label.join("")}</text>
    <text x=${x + 10} y=${y + 33} class="state">${format.printable(kind)}</text>
  </a>`;
}

/**
 * @param {Row[]} edges At least one, nearest first.
 * @param {boolean} isUpstream
 * @returns {View}
 */
export function lineage(edges, isUpstream) {
  const boxes = layOut(edges, isUpstream);
  const all = [...boxes.values()];
  const width = Math.max(...all.map(({ x }) => x)) + WIDTH + COLUMN_GAP / 2;
  const height = Math.max(...all.map(({ y }) => y)) + HEIGHT + 2;
  return html`<div class="scroll padded" tabindex="0">
    <svg class="graph" width=${width} height=${height}>
      ${edges.map((edge) => arrow(edge, boxes))} ${all.map(node)}
    </svg>
  </div>`;
}
