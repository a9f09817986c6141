// The console's result, as a table, a chart or a plan.

import * as format from "../format.js";
import { moment } from "../route.js";
import { redraw } from "../store.js";
import { bars, lineChart } from "../ui/chart.js";
import { pager, table } from "../ui/table.js";
import { badge, code, empty, failure } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { download, send, session } from "./session.js";

const NUMBER_TYPES = ["int2", "int4", "int8", "float4", "float8", "numeric", "oid"];
const TIME_TYPES = ["timestamptz", "timestamp", "date"];
const TRANSACTION_CONTROL = /^(begin|start|commit|end|rollback|abort|savepoint|release)\b/i;
const CELL_CHARACTERS_SHOWN = 2000;
const PAGE_ROWS = 200;
const BARS_MAX = 1000;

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
 * @param {string} text
 * @returns {View}
 */
function cutShort(text) {
  return html`<p class="note">${badge("cut short", "warn")} ${text}</p>`;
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
    const items = rows.slice(0, BARS_MAX).map((row) => ({
      label: cell(row[0]),
      value: toNumber(row[numeric[0]]) ?? 0,
      text: cell(row[numeric[0]]),
    }));
    return html`<h3 class="label">${columns[numeric[0]].name} by ${columns[0].name}</h3>
      ${bars(items)} ${rows.length > BARS_MAX ? cutShort(`The chart has only the first ${format.count(BARS_MAX)} rows.`) : nothing}`;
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
    legend: format.exact,
  });
}

/**
 * Each statement of a script, with its result and whether it has taken effect.
 * @param {Step[] | null | undefined} steps
 * @returns {View}
 */
function script(steps) {
  if (!steps?.length) return nothing;
  const outcome = (/** @type {Row} */ { result }) => {
    if (result === null) return "The rows below";
    if (result.columns.length === 0) return `Rows: ${format.count(result.affected)}`;
    return [grid(result), result.more ? cutShort("Only the last query shows all rows.") : nothing];
  };
  const effect = (/** @type {Row} */ step) =>
    step.is_rolled_back ? badge("rolled back", "warn") : badge("committed", "good");
  const isControl = (/** @type {Row} */ { statement }) => TRANSACTION_CONTROL.test(statement);
  /** @type {Column[]} */
  const columns = [
    { title: "Effect", cell: (step) => (isControl(step) ? nothing : effect(step)) },
    { title: "Statement", kind: "text", cell: (step) => code(step.statement) },
    { title: "Result", cell: (step) => (isControl(step) ? nothing : outcome(step)) },
  ];
  const undone = steps.filter((step) => step.is_rolled_back).length;
  const rest = `Only the first ${PAGE_ROWS} of ${format.count(steps.length)} statements are listed. ${format.count(undone)} were rolled back.`;
  return [table(columns, steps.slice(0, PAGE_ROWS)), steps.length > PAGE_ROWS ? cutShort(rest) : nothing];
}

/**
 * A whole result turns its pages in the browser, and any other runs again.
 * @param {NonNullable<typeof session.result>} last
 * @param {ResultTable} result
 * @returns {View}
 */
function page(last, result) {
  const { sent, offsets } = last;
  const first = offsets[offsets.length - 1];
  const rows = sent.whole ? result.rows.slice(first, first + PAGE_ROWS) : result.rows;
  const end = first + rows.length;
  const go = (/** @type {number[]} */ to) => () => {
    if (!sent.whole) return void send(sent, to);
    last.offsets = to;
    redraw();
  };
  const hasNext = sent.whole ? end < result.rows.length : result.more;
  return [
    grid({ ...result, rows }),
    pager(
      `Rows ${format.count(first + 1)} to ${format.count(end)}`,
      offsets.length > 1 ? go(offsets.slice(0, -1)) : null,
      hasNext ? go([...offsets, end]) : null,
    ),
  ];
}

/**
 * @param {NonNullable<typeof session.result>} last
 * @returns {View}
 */
function content(last) {
  const { sent, reply } = last;
  if (reply.error) {
    const { position, script: steps } = reply.error;
    const place = position ? format.errorPosition(sent.sql, position) : null;
    return [script(steps), failure(reply.error), place ? html`<pre class="command">${place}</pre>` : nothing];
  }
  const result = /** @type {ResultTable} */ (reply.value);
  const steps = script(reply.value.script);
  const affected = result.affected > 0 ? `Rows changed: ${format.count(result.affected)}.` : "";
  if (result.columns.length === 0) return steps === nothing ? empty(`Done. ${affected}`) : steps;
  const rest = `Only the first ${format.count(result.rows.length)} rows are shown.`;
  return [
    steps,
    session.showsChart ? chart(result) : page(last, result),
    result.more && (sent.whole || session.showsChart) ? cutShort(rest) : nothing,
  ];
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
      const isPartial = result?.more || last.offsets.length > 1;
      if (showsChart && isPartial && !last.sent.whole) send({ ...last.sent, whole: true }, [0]);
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
        ${hasColumns ? [switchTo("Table", false), switchTo("Chart", true), last.sent.write && !result?.csv ? nothing : html`<button @click=${() => download(last)}>Download CSV</button>`] : nothing}
      </div>
    </header>
    <div class="content">${content(last)}</div>
  </section>`;
}
