// The charts of throughput and latency.

import * as format from "../format.js";
import { query, shownTime } from "../store.js";
import { lineChart } from "../ui/chart.js";
import { panel } from "../ui/panel.js";
import { empty, figures } from "../ui/widgets.js";
import { html } from "../vendor/lit-html.min.js";
import { recentEvents } from "./events.js";

/** The newest seconds are left out, because some nodes' samples of them are still on their way. */
const DELAY_S = 3;
const SPAN_S_MIN = 60;
/** On a busy machine, samples come later than the delay. A figure may be this much older. */
const FIGURE_AGE_S_MAX = 30;

/** @typedef {{x: number[], nodes: number[], bySecond: Row[][]}} Samples */

/**
 * @param {Row[]} rows
 * @returns {Samples}
 */
function arrange(rows) {
  const second = (/** @type {Row} */ row) => Math.floor(Date.parse(row.at) / 1000);
  const last = Math.floor(shownTime() / 1000) - DELAY_S;
  const first = Math.min(second(rows[0]), last - SPAN_S_MIN);
  const x = Array.from({ length: last - first + 1 }, (_, index) => first + index);
  const bySecond = x.map(() => /** @type {Row[]} */ ([]));
  for (const row of rows) bySecond[second(row) - first]?.push(row);
  return { x, bySecond, nodes: [...new Set(rows.map((row) => row.node_id))].sort((a, b) => a - b) };
}

/**
 * Combines the nodes' values of each second.
 * @param {Samples} samples
 * @param {string} column
 * @param {(...values: number[]) => number} combine
 * @param {number} [node]
 * @returns {(number | null)[]}
 */
function values({ bySecond }, column, combine, node) {
  return bySecond.map((rows) => {
    const found = rows.filter(
      (row) => row[column] !== null && (node === undefined || row.node_id === node),
    );
    return found.length > 0 ? combine(...found.map((row) => row[column])) : null;
  });
}

/**
 * @param {(number | null)[]} series
 * @returns {number | null | undefined}
 */
function newest(series) {
  return series.slice(-FIGURE_AGE_S_MAX).findLast((value) => value !== null);
}

/**
 * @param {number[]} terms
 * @returns {number}
 */
function sum(...terms) {
  return terms.reduce((total, term) => total + term, 0);
}

/**
 * @param {Samples} samples
 * @param {number[]} marks
 * @returns {View}
 */
function throughput(samples, marks) {
  const total = values(samples, "statements", sum);
  const nodes = samples.nodes.length > 1 ? samples.nodes : [];
  const series = [
    { label: "total", values: total },
    ...nodes.map((node) => ({
      label: `node ${node}`,
      values: values(samples, "statements", sum, node),
    })),
  ];
  return html`${figures([
    ["Statements per second", format.count(newest(total))],
    ["Errors per second", format.count(newest(values(samples, "errors", sum)))],
  ])}
  ${lineChart({ label: "Statements per second", x: samples.x, isTime: true, series, format: format.rounded, marks })}`;
}

/**
 * Percentiles cannot be added, so the chart shows those of the slowest node.
 * @param {Samples} samples
 * @param {number[]} marks
 * @returns {View}
 */
function latency(samples, marks) {
  const [p50, p99] = ["p50_ms", "p99_ms"].map((column) => values(samples, column, Math.max));
  const suffix = samples.nodes.length > 1 ? ", slowest node" : "";
  const series = [
    { label: "p50", values: p50 },
    { label: "p99", values: p99 },
  ];
  return html`${figures([
    [`Median${suffix}`, format.duration(newest(p50))],
    [`99th percentile${suffix}`, format.duration(newest(p99))],
  ])}
  ${lineChart({ label: "Latency", x: samples.x, isTime: true, series, format: format.duration, marks })}`;
}

/**
 * Dashed lines mark failovers.
 * @param {string | null} node Null for all nodes.
 * @returns {View[]}
 */
export function loadPanels(node) {
  const source = query("cluster/load", [], { pace: "steady" });
  const failovers = (recentEvents(null, null).rows ?? []).filter(({ kind }) => kind === "failover");
  const marks = failovers.map(({ at }) => Date.parse(at) / 1000);
  const chart = (/** @type {typeof latency} */ draw) => (/** @type {Row[]} */ all) => {
    const rows = all.filter((row) => node === null || String(row.node_id) === node);
    return rows.length > 0
      ? draw(arrange(rows), marks)
      : empty("There are no samples of the last five minutes.");
  };
  return [
    panel("Throughput", source, chart(throughput), { half: true }),
    panel("Latency", source, chart(latency), { half: true }),
  ];
}
