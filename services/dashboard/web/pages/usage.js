// The charts of the last hour, day or week, from `dbos_usage.sample`.

import * as format from "../format.js";
import { NEWEST, param, pool } from "../route.js";
import { query, shownTime } from "../store.js";
import { lineChart } from "../ui/chart.js";
import { panel } from "../ui/panel.js";
import { choiceFilter, empty } from "../ui/widgets.js";
import { html } from "../vendor/lit-html.min.js";

const SPANS = [
  { name: "", title: "Last hour", step: 10, length: 3600 },
  { name: "day", title: "Last day", step: 300, length: 86_400 },
  { name: "week", title: "Last week", step: 3600, length: 604_800 },
];
const STEPS_MIN = 12;

/**
 * @typedef {object} Figure
 * @property {string} title
 * @property {string[]} columns A line for each. With several subjects, each has one line for the sum.
 * @property {(value: number) => string} show
 * @property {string} [missing] Why the samples may lack the figure.
 */

/** @type {Figure[]} */
const RESOURCES = [
  { title: "Processors in use", columns: ["cpus"], show: format.rounded },
  { title: "Memory, without mapped files", columns: ["memory"], show: format.bytes },
  {
    title: "Disk traffic per second",
    columns: ["written", "read"],
    show: format.bytes,
    missing: "Linux does not show the worker these processes' disk traffic.",
  },
  {
    title: "Network traffic per second, on open TCP connections",
    columns: ["received", "sent"],
    show: format.bytes,
    missing: "No sample found an open TCP connection, and Linux counts no other traffic by process.",
  },
];

/**
 * @param {Row} row
 * @returns {number}
 */
function second(row) {
  return Date.parse(row.at) / 1000;
}

/**
 * A step without a sample is a gap in the line.
 * @param {Figure} figure
 * @param {Row[]} rows
 * @param {number[]} x
 * @returns {View}
 */
function chart({ title, columns, show, missing = "" }, rows, x) {
  const measured = rows.filter((row) => row[columns[0]] !== null);
  if (measured.length === 0) return empty(`Not measured. ${missing}`);
  /** @type {(label: string, own: Row[], summed: string[]) => ChartSpec["series"][0]} */
  const line = (label, own, summed) => {
    const sums = new Map(
      own.map((row) => [second(row), summed.reduce((sum, column) => sum + row[column], 0)]),
    );
    return { label, values: x.map((at) => sums.get(at) ?? null) };
  };
  const labels = [...new Set(rows.map((row) => row.label))];
  const rowsOf = (/** @type {string} */ label) => measured.filter((row) => row.label === label);
  const series =
    labels.length > 1 || (labels[0] && columns.length === 1)
      ? labels.map((label) => line(label, rowsOf(label), columns))
      : columns.map((column) => line(column, measured, [column]));
  return lineChart({ label: title, x, isTime: true, series, format: show });
}

/**
 * @param {string} title
 * @param {string} name The query, whose first parameter is the step.
 * @param {Param[]} params
 * @param {Figure[]} figures
 * @param {number} end The last moment of the charts, in milliseconds.
 * @returns {View}
 */
function chartsPanel(title, name, params, figures, end = shownTime()) {
  const { step, length } = SPANS.find((span) => span.name === param("span")) ?? SPANS[0];
  const start = shownTime() / 1000 - length;
  const body = (/** @type {Row[]} */ all) => {
    const rows = all.filter((row) => second(row) >= start);
    if (rows.length === 0)
      return empty("There is no sample of this period. Workers take one every ten seconds.");
    const last = Math.floor(end / 1000 / step) * step;
    const first = Math.min(last - STEPS_MIN * step, ...rows.map(second));
    const x = Array.from({ length: (last - first) / step + 1 }, (_, index) => first + index * step);
    return html`<div class="charts">
      ${figures.map(
        (figure) =>
          html`<div>
            <p class="label">${figure.title}</p>
            ${chart(figure, rows, x)}
          </div>`,
      )}
    </div>`;
  };
  const spans = SPANS.map((span) => /** @type {[string, string]} */ ([span.name, span.title]));
  return panel(title, query(name, [step, ...params], { every: 10_000 }), body, {
    tools: choiceFilter("span", "Time span", spans),
    uninstalled: empty("This server records no samples.", "dbos up{}"),
  });
}

/**
 * @param {string | null} node Null for all nodes.
 * @returns {View}
 */
export function nodeUsagePanel(node) {
  const space = { title: "Disk space", columns: ["stored"], show: format.bytes };
  return chartsPanel("Resources", "usage/nodes", [node ?? 0, node ?? NEWEST], [...RESOURCES, space]);
}

/**
 * @param {string | null} name Null for all workers of the pool together.
 * @returns {View}
 */
export function workerUsagePanel(name) {
  const params = [pool(), name === null ? "pool" : "worker", 0, name ?? ""];
  return chartsPanel("Resources", "usage/resources", params, RESOURCES);
}

/**
 * @param {Row} job
 * @param {string | null} task Null for all its tasks together.
 * @returns {View}
 */
export function jobUsagePanel(job, task) {
  const params = [pool(), task === null ? "job" : "task", param("id"), task ?? ""];
  const end = Date.parse(job.finished_at) || shownTime();
  return chartsPanel("Resources", "usage/resources", params, RESOURCES, end);
}

/** @returns {View} */
export function throughputPanel() {
  const figures = [
    { title: "Ended per minute", columns: ["attempts", "jobs", "failed"], show: format.rounded },
    { title: "Tasks", columns: ["running", "waiting"], show: format.rounded },
  ];
  return chartsPanel("Throughput", "usage/throughput", [pool()], figures);
}

/**
 * @param {string | null} queue Null for the deepest ones.
 * @returns {View}
 */
export function depthPanel(queue) {
  const figures = [
    { title: queue?.startsWith("sub:") ? "Messages taken from the topics" : "Messages", columns: ["waiting"], show: format.rounded },
    { title: "Dead letters", columns: ["dead"], show: format.rounded },
  ];
  return chartsPanel(queue === null ? "Deepest queues" : "Depth", "usage/queues", [queue], figures);
}
