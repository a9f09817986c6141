// Statements by fingerprint, those that run now, and their waits for locks.

import * as format from "../format.js";
import { href, param } from "../route.js";
import { presentTime, query } from "../store.js";
import { actionButton } from "../ui/actions.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, textColumn } from "../ui/table.js";
import { badge, choiceFilter, code, empty, figures, link, textFilter } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";

const PRESENT = { presentOnly: true };
/** @type {[string, string][]} */
const ORDERS = [
  ["", "By total time"],
  ["calls", "By calls"],
  ["errors", "By errors"],
  ["p99", "By p99"],
];
const MEASURES = [
  numberColumn("Calls", "calls"),
  numberColumn("Errors", "errors"),
  numberColumn("Total", "total_ms", format.duration),
  numberColumn("Median", "p50_ms", format.duration),
  numberColumn("p99", "p99_ms", format.duration),
  numberColumn("Slowest", "max_ms", format.duration),
];
/** @type {Column[]} */
const RUNNING = [
  { title: "Statement", kind: "text", cell: (row) => code(row.query) },
  {
    title: "Age",
    kind: "number",
    cell: ({ query_start: start }) =>
      format.duration(start && Math.max(0, presentTime() - Date.parse(start))),
  },
];

/**
 * @param {Row} row
 * @returns {View}
 */
function cancelButton({ pid, started }) {
  const question = `Cancel the statement of connection ${pid}?`;
  return actionButton("Cancel", { action: "cancel_statement", pid, started }, { question });
}

/**
 * An idle transaction has no statement to cancel, so only the end of its connection frees its locks.
 * @param {string} label
 * @param {number} pid
 * @param {string | null} connected
 * @param {string | null} transaction When its transaction began.
 * @returns {View}
 */
function endButton(label, pid, connected, transaction) {
  if (connected === null) return nothing;
  const question = `End connection ${pid}, and roll back its transaction?`;
  const action = { action: "end_connection", pid, connected, transaction };
  return actionButton(label, action, { question, danger: true });
}

/** @returns {View} */
function waitsPanel() {
  const blocker = (/** @type {Row} */ row) =>
    html`<p>${row.blocker} <span class="muted">${row.blocker_state}</span></p>
      ${code(row.blocker_query)}`;
  return listPanel("Lock waits", {
    query: "statements/waits",
    params: (offset) => [offset],
    options: PRESENT,
    columns: [
      textColumn("Connection", "pid"),
      ...RUNNING,
      { title: "Blocked by", kind: "text", cell: blocker },
      {
        title: "Actions",
        cell: (row) =>
          html`${cancelButton(row)} ${endButton("End blocker", row.blocker, row.blocker_connected, row.blocker_transaction)}`,
      },
    ],
    empty: empty("No statement waits for a lock."),
  });
}

/** @returns {View} */
function runningPanel() {
  return listPanel("Running", {
    query: "statements/running",
    params: (offset) => [offset],
    options: PRESENT,
    columns: [
      textColumn("Connection", "pid"),
      textColumn("Role", "user_name"),
      textColumn("Application", "application_name"),
      textColumn("State", "state"),
      ...RUNNING,
      {
        title: "Actions",
        cell: (row) =>
          row.state === "active" ? cancelButton(row) : endButton("End", row.pid, row.connected, row.transaction),
      },
    ],
    empty: empty("No statement is running."),
  });
}

/** @returns {Page} */
export function statementsPage() {
  const statement = (/** @type {Row} */ row) => {
    const key = { id: row.queryid, role: row.user_name, database: row.database_name };
    return html`<a href=${href("statement", key)}>${code(row.query)}</a>
      ${row.is_system ? badge("system") : nothing}`;
  };
  const fingerprints = listPanel("Fingerprints", {
    query: "statements/list",
    isSearchable: false,
    params: (offset) => [param("text"), param("order"), offset],
    options: { ...PRESENT, every: 5000 },
    tools: [textFilter("text", "Text"), choiceFilter("order", "Order", ORDERS)],
    columns: [
      { title: "Statement", kind: "text", cell: statement },
      textColumn("Role", "user_name"),
      textColumn("Database", "database_name"),
      ...MEASURES,
    ],
    empty: empty("There is no such statement."),
  });
  const body = [waitsPanel(), runningPanel(), fingerprints];
  return { title: "Statements", section: "statements", body };
}

/** @returns {Page} */
export function statementPage() {
  const source = query("statements/show", [param("id"), param("role"), param("database")], PRESENT);
  const block = (/** @type {string} */ text) =>
    html`<pre class="log" tabindex="0">${format.printable(text)}</pre>`;
  const details = (/** @type {Row[]} */ [row]) => [
    figures(MEASURES.map(({ title, cell }) => [title, cell(row)])),
    block(row.query),
  ];
  const plan = (/** @type {Row[]} */ [row]) =>
    row?.plan ? block(row.plan) : empty("No plan is recorded.");
  return {
    title: `Statement ${param("id")}`,
    section: "statements",
    trail: [link("Statements", "statements")],
    body: [
      panel("Statement", source, details, { empty: empty("There is no such statement.") }),
      panel("Plan", source, plan),
    ],
  };
}
