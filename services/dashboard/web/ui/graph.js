// Draws a job's tasks in columns, each to the right of the tasks that it runs after.

import { printable } from "../format.js";
import { changed, param } from "../route.js";
import { html, svg } from "../vendor/lit-html.min.js";
import { tone } from "./widgets.js";

const WIDTH = 150;
const HEIGHT = 42;
const COLUMN_GAP = 56;
const ROW_GAP = 12;
const LABEL_CHARACTERS = 17;

/** @typedef {{task: Row, next: number[], before: Box[], column: number, x: number, y: number}} Box */

/**
 * Tasks come by index, and a task names only earlier ones, so one pass finds the columns.
 * @param {Row[]} tasks
 * @returns {Map<number, Box>}
 */
function layOut(tasks) {
  /** @type {Map<number, Box>} */
  const boxes = new Map();
  for (const task of tasks) {
    boxes.set(task.task_index, {
      task,
      next: JSON.parse(task.next ?? "[]"),
      before: [],
      column: 0,
      x: 0,
      y: 0,
    });
  }
  /** @type {Box[][]} */
  const columns = [];
  for (const box of boxes.values()) {
    box.column = Math.max(-1, ...box.before.map(({ column }) => column)) + 1;
    (columns[box.column] ??= []).push(box);
    for (const index of box.next) boxes.get(index)?.before.push(box);
  }
  // Short columns are centred, unless that would move them out of view.
  const centredRows = Math.min(8, Math.max(...columns.map(({ length }) => length)));
  const meanY = (/** @type {Box} */ { before }) =>
    before.reduce((sum, { y }) => sum + y / before.length, 0);
  for (const column of columns) {
    column.sort((a, b) => meanY(a) - meanY(b));
    column.forEach((box, row) => {
      box.x = 2 + box.column * (WIDTH + COLUMN_GAP);
      box.y = 2 + (row + Math.max(0, centredRows - column.length) / 2) * (HEIGHT + ROW_GAP);
    });
  }
  return boxes;
}

/**
 * @param {Box} from
 * @param {Box} to
 * @returns {string}
 */
function edge(from, to) {
  const [x1, y1, x2, y2] = [from.x + WIDTH, from.y + HEIGHT / 2, to.x, to.y + HEIGHT / 2];
  const bend = COLUMN_GAP / 2;
  return `M${x1} ${y1}C${x1 + bend} ${y1} ${x2 - bend} ${y2} ${x2} ${y2}m-5 -3l5 3l-5 3`;
}

/**
 * @param {Box} box
 * @returns {View}
 */
function node({ task, x, y }) {
  const isSelected = param("task") === String(task.task_index);
  const name = [...printable(task.name ?? "")];
  const label =
    name.length > LABEL_CHARACTERS
      ? `${name.slice(0, LABEL_CHARACTERS - 1).join("")}…`
      : name.join("");
  return svg`<a href=${changed({ task: isSelected ? null : task.task_index })} class=${tone(task.state)} aria-current=${isSelected}>
    <title>${task.name}: ${task.command}</title>
    <rect x=${x} y=${y} width=${WIDTH} height=${HEIGHT} rx="6" />
    <text x=${x + 10} y=${y + 18}>${label}</text>
    <text x=${x + 10} y=${y + 33} class="state">${task.state}${task.attempts > 1 ? `, attempt ${task.attempts}` : ""}</text>
  </a>`;
}

/**
 * @param {Row[]} tasks
 * @returns {View}
 */
export function graph(tasks) {
  const boxes = [...layOut(tasks).values()];
  const width = Math.max(...boxes.map(({ x }) => x)) + WIDTH + 2;
  const height = Math.max(...boxes.map(({ y }) => y)) + HEIGHT + 2;
  const edges = boxes.flatMap((box) => box.before.map((from) => edge(from, box)));
  return html`<div class="scroll padded" tabindex="0">
    <svg class="graph" width=${width} height=${height}>
      <path d=${edges.join("")} />
      ${boxes.map(node)}
    </svg>
  </div>`;
}
