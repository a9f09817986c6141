// The console's result, as a table, a chart or a plan.

import * as format from "../format.js";
import { moment } from "../route.js";
import { redraw } from "../store.js";
import { bars, lineChart } from "../ui/chart.js";
import { pager, table } from "../ui/table.js";
import { badge, empty, failure } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { download, send, session } from "./session.js";

const NUMBER_TYPES = ["int2", "int4", "int8", "float4", "float8", "numeric", "oid"];
const TIME_TYPES = ["timestamptz", "timestamp", "date"];
const CELL_CHARACTERS_SHOWN = 2000;

/**
 * @param {unknown} value
 * @returns {View}
 */
function cell(value) {
  if (value === null) return html`<span class="muted">NULL</span>`;
  const text = String(value);
  return html`<span class="value"
    >${format.printable(text.length > CELL_CHARACTERS_SHOWN ? `${text.slice(0, CELL_CHARACTERS_SHOWN)}…` : text)}</span
  >`;
}

/**
 * @param {ResultTable} result
 * @returns {View}
 */
function grid({ columns, rows }) {
  if (columns.length === 1 && columns[0].name === "QUERY PLAN")
    return html`<pre class="log" tabindex="0">${rows.join("\n")}</pre>`;
  return table(
    columns.map(({ name, type }, index) => ({
      title: name,
      kind: NUMBER_TYPES.includes(type) ? "number" : undefined,
      cell: (row) => cell(row[index]),
    })),
    rows,
  );
}

/**
 * @param {unknown} value
 * @returns {number | null}
 */
function toNumber(value) {
  return value !== null && Number.isFinite(Number(value)) ? Number(value) : null;
}

/**
 * PostgreSQL's text as seconds since 1970.
 * @param {unknown} value
 * @returns {number | null}
 */
function toSeconds(value) {
  const iso = String(value)
    .replace(" ", "T")
    .replace(/(T.*[+-]\d\d)$/, "$1:00");
  return toNumber(Date.parse(iso.includes("T") ? iso : `${iso}T00:00`) / 1000);
}

/**
 * The first column is the x axis or the label. The later numeric columns are the values.
 * @param {ResultTable} result
 * @returns {View}
 */
function chart({ columns, rows }) {
  const numeric = columns
    .map((_, index) => index)
    .filter((index) => index > 0 && NUMBER_TYPES.includes(columns[index].type));
  if (numeric.length === 0 || rows.length === 0)
    return empty(
      "A chart needs a first column of labels, times or numbers, and a numeric column after it.",
    );
  const isTime = TIME_TYPES.includes(columns[0].type);
  if (!isTime && !NUMBER_TYPES.includes(columns[0].type)) {
    const items = rows.map((row) => ({
      label: cell(row[0]),
      value: toNumber(row[numeric[0]]) ?? 0,
      text: cell(row[numeric[0]]),
    }));
    return html`<h3 class="label">${columns[numeric[0]].name} by ${columns[0].name}</h3>
      ${bars(items)}`;
  }
  const points = rows
    .map((row) => ({ x: (isTime ? toSeconds : toNumber)(row[0]) ?? NaN, row }))
    .filter(({ x }) => !Number.isNaN(x));
  points.sort((a, b) => a.x - b.x);
  const series = numeric.map((index) => ({
    label: columns[index].name,
    values: points.map(({ row }) => toNumber(row[index])),
  }));
  return lineChart({
    label: "The result",
    x: points.map(({ x }) => x),
    isTime,
    series,
    format: format.rounded,
  });
}

/**
 * @param {NonNullable<typeof session.result>} last
 * @returns {View}
 */
function content({ sent, reply, offsets }) {
  if (reply.error) {
    const { position } = reply.error;
    const place = position ? format.errorPosition(sent.sql, position) : null;
    return [failure(reply.error), place ? html`<pre class="command">${place}</pre>` : nothing];
  }
  const result = /** @type {ResultTable} */ (reply.value);
  const affected = result.affected > 0 ? `Rows changed: ${format.count(result.affected)}.` : "";
  if (result.columns.length === 0) return empty(`Done. ${affected}`);
  const [first, end] = [
    offsets[offsets.length - 1],
    offsets[offsets.length - 1] + result.rows.length,
  ];
  const back = offsets.length > 1 ? () => send(sent, offsets.slice(0, -1)) : null;
  const forward = result.more && !sent.write ? () => send(sent, [...offsets, end]) : null;
  return html`${session.showsChart ? chart(result) : grid(result)}
  ${affected ? html`<p class="note">${affected}</p>` : nothing}
  ${result.more && sent.write ? html`<p class="note">Only the first rows are shown. A read-only query has pages.</p>` : nothing}
  ${pager(`Rows ${format.count(first + 1)} to ${format.count(end)}`, back, forward)}`;
}

/** @returns {View} */
export function resultPanel() {
  const last = session.result;
  if (!last)
    return html`<section class="panel">
      ${empty("Every question about the cluster is a query. Write one, or pick an example.")}
    </section>`;
  const [result, { database, at }] = [last.reply.value, last.sent];
  const switchTo = (/** @type {string} */ label, /** @type {boolean} */ showsChart) => {
    const select = () => {
      session.showsChart = showsChart;
      redraw();
    };
    return html`<button aria-pressed=${session.showsChart === showsChart} @click=${select}>
      ${label}
    </button>`;
  };
  const hasColumns = result?.columns.length > 0;
  const size = hasColumns
    ? `${format.count(result?.rows.length)}${result?.more ? "+" : ""} ${result?.rows.length === 1 ? "row" : "rows"} in `
    : "";
  return html`<section
    class="panel result"
    aria-label="Result"
    aria-busy=${session.running !== null}
  >
    <header>
      <h2>Result</h2>
      <span class="muted"
        >${size}${format.duration(last.ms)}${database ? `, from ${database}` : ""}${at ? `, as of ${format.time(at)}` : ""}</span
      >
      ${moment() && !at ? badge("shows the present", "warn") : nothing}
      <div class="tools">
        ${hasColumns ? [switchTo("Table", false), switchTo("Chart", true), html`<button @click=${() => download(last.sent)}>Download CSV</button>`] : nothing}
      </div>
    </header>
    <div class="content">${content(last)}</div>
  </section>`;
}
