// The workflows of DBOS Transact applications. Stored values are shown as text, and never loaded.

import * as format from "../format.js";
import { readable } from "../pickle.js";
import { href, param } from "../route.js";
import { query } from "../store.js";
import { actionButton } from "../ui/actions.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, textColumn, timeColumn } from "../ui/table.js";
import {
  badge,
  choiceFilter,
  choices,
  code,
  elapsed,
  empty,
  facts,
  link,
  textFilter,
  valueOf,
} from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";

const STATUSES = [
  "ENQUEUED",
  "DELAYED",
  "PENDING",
  "SUSPENDED",
  "SUCCESS",
  "ERROR",
  "CANCELLED",
  "MAX_RECOVERY_ATTEMPTS_EXCEEDED",
];
const CATALOGUE = { presentOnly: true, every: 10_000 };
const FIRST_WORKFLOW = "dbos service create{} app -- python3 app.py";
const VALUE_CHARACTERS_SHOWN = 20_000;

/**
 * @param {string | null} id
 * @param {Scope} scope
 * @returns {View}
 */
function workflowLink(id, scope) {
  return link(id, "workflow", { ...scope, id });
}

/**
 * A workflow that is `PENDING` is running.
 * @param {string} status
 * @returns {View}
 */
function statusBadge(status) {
  return status === "PENDING" ? badge("running") : badge(status ?? "unknown");
}

/**
 * @param {Scope} scope
 * @returns {View}
 */
function workflowList(scope) {
  const statuses = choices("All statuses", STATUSES);
  statuses[STATUSES.indexOf("PENDING") + 1][1] = "running";
  return listPanel("Workflows", {
    query: "workflows/list",
    params: (offset) => [param("status"), param("name"), offset],
    options: { ...scope, pace: "scan" },
    tools: [
      textFilter("name", "Exact name"),
      choiceFilter("status", "Status", statuses),
    ],
    columns: [
      { title: "Id", cell: (row) => workflowLink(row.id, scope) },
      textColumn("Name", "name"),
      { title: "Status", cell: (row) => statusBadge(row.status) },
      textColumn("Queue", "queue"),
      textColumn("Executor", "executor"),
      numberColumn("Attempts", "attempts"),
      timeColumn("Created", "created_at"),
      {
        title: "Duration",
        kind: "number",
        cell: (row) => elapsed(row.created_at, row.completed_at),
      },
    ],
    empty: empty("No workflow matches. A DBOS Transact application starts them.", FIRST_WORKFLOW),
  });
}

/** @returns {Page} */
export function workflowsPage() {
  const databases = query("console/databases", [], CATALOGUE);
  const searches = (databases.rows ?? []).map(({ name }) =>
    query("workflows/schemas", [], { ...CATALOGUE, database: name }),
  );
  const scopes = searches.flatMap(({ rows = [], options }) =>
    rows.map(({ name }) => ({ database: options.database, schema: name })),
  );
  const scope = param("schema")
    ? { database: param("database"), schema: param("schema") }
    : scopes[0];
  const menu = html`<select
    aria-label="Application database"
    @change=${(/** @type {Event} */ event) => (location.hash = href("workflows", scopes[Number(valueOf(event))]))}
  >
    ${scopes.map(({ database, schema }, index) => html`<option value=${index} .selected=${database === scope.database && schema === scope.schema}>${database}, schema ${schema}</option>`)}
  </select>`;
  const search = searches.find(({ rows }) => !rows) ?? searches[0] ?? databases;
  const none = () =>
    empty(
      "No database has workflow tables. A DBOS Transact application creates them at its first launch.",
      FIRST_WORKFLOW,
    );
  const body = scope ? workflowList(scope) : panel("Workflows", search, none);
  return {
    title: "Workflows",
    section: "workflows",
    actions: scopes.length > 0 ? menu : nothing,
    body,
  };
}

/**
 * @param {Row} workflow
 * @param {Scope} scope
 * @returns {View}
 */
function details(workflow, scope) {
  const value = (/** @type {string} */ name) => {
    const text = readable(workflow[name.toLowerCase()] ?? "");
    if (!text) return nothing;
    const shown =
      text.length > VALUE_CHARACTERS_SHOWN ? `${text.slice(0, VALUE_CHARACTERS_SHOWN)}…` : text;
    return html`<h3 class="label">${name}</h3>
      <pre class="command ${name === "Error" ? "bad" : ""}" tabindex="0">
${format.printable(shown)}</pre>`;
  };
  return html`${facts([
    ["Status", statusBadge(workflow.status)],
    ["Name", workflow.name],
    ["Application", workflow.application],
    ["Version", workflow.application_version],
    ["Executor", workflow.executor],
    ["Queue", workflow.queue],
    ["Attempts", workflow.attempts],
    ["Created", format.time(workflow.created_at)],
    ["Duration", elapsed(workflow.created_at, workflow.completed_at)],
    ["Parent", workflowLink(workflow.parent, scope)],
    ["Forked from", workflowLink(workflow.forked_from, scope)],
    ["Serialisation", workflow.serialization],
  ])}${["Input", "Output", "Error"].map(value)}`;
}

/**
 * @param {Scope} scope
 * @param {string} id
 * @param {number} step
 * @param {string} label
 * @returns {View}
 */
function forkButton(scope, id, step, label) {
  return actionButton(
    label,
    { action: "workflow", change: "fork", ...scope, id, step },
    {
      question:
        step === 0
          ? "Start a new workflow that runs all steps again?"
          : `Start a new workflow that keeps the results before step ${step} and runs the rest again?`,
      done: (reply) => (location.hash = href("workflow", { ...scope, id: reply.id })),
    },
  );
}

/** @returns {Page} */
export function workflowPage() {
  const [scope, id] = [{ database: param("database"), schema: param("schema") }, param("id") ?? ""];
  const source = query("workflows/show", [id], scope);
  const steps = listPanel("Steps", {
    query: "workflows/steps",
    key: ["step", -1],
    params: (after) => [id, after],
    options: scope,
    columns: [
      numberColumn("Step", "step"),
      textColumn("Name", "name"),
      { title: "Outcome", cell: (row) => badge(row.error === null ? "success" : "error") },
      timeColumn("Started", "started_at"),
      {
        title: "Duration",
        kind: "number",
        cell: (row) => (row.completed_at ? elapsed(row.started_at, row.completed_at) : "–"),
      },
      {
        title: "Result",
        kind: "text",
        cell: ({ child, error, output }) => {
          const stored = error ?? output;
          return child && !error ? workflowLink(child, scope) : code(stored && readable(stored));
        },
      },
      { title: "Action", cell: (row) => forkButton(scope, id, row.step, "Fork from here") },
    ],
    empty: empty("No step is recorded."),
  });
  const status = source.rows?.[0]?.status;
  const isUnfinished = status && !["SUCCESS", "ERROR"].includes(status);
  const actions = [
    isUnfinished && status !== "PENDING"
      ? actionButton(
          "Resume",
          { action: "workflow", change: "resume", ...scope, id, status },
          { question: "Enqueue this workflow again? It continues after its last recorded step." },
        )
      : nothing,
    status ? forkButton(scope, id, 0, "Fork") : nothing,
    isUnfinished && status !== "CANCELLED"
      ? actionButton(
          "Cancel workflow",
          { action: "workflow", change: "cancel", ...scope, id, status },
          { danger: true, question: "Cancel this workflow at its next step?" },
        )
      : nothing,
  ];
  const overview = panel("Details", source, ([workflow]) => details(workflow, scope), {
    empty: empty("There is no such workflow."),
  });
  return {
    title: id,
    section: "workflows",
    trail: [link("Workflows", "workflows", scope)],
    actions,
    body: [overview, steps],
  };
}
