// One job: its graph, why it waits, its output and its attempts.

import * as format from "../format.js";
import { NEWEST, changed, param, pool } from "../route.js";
import { query } from "../store.js";
import { actionButton } from "../ui/actions.js";
import { graph } from "../ui/graph.js";
import { matchingLinesPanel } from "../ui/log-search.js";
import { logPanel, notShared } from "../ui/log.js";
import { panel, plainPanel } from "../ui/panel.js";
import { listPanel, numberColumn, table, timeColumn } from "../ui/table.js";
import {
  badge,
  choiceFilter,
  code,
  elapsed,
  empty,
  facts,
  jobLink,
  link,
  textFilter,
} from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { failedTasks, progress } from "./jobs.js";
import { runningPanels } from "./task.js";
import { jobUsagePanel } from "./usage.js";

/** @type {[string, string][]} */
const TASK_STATES = [
  ["", "All tasks"],
  ["failed", "Failed tasks"],
  ["running", "Running tasks"],
  ["succeeded", "Succeeded tasks"],
  ["cancelled", "Cancelled tasks"],
];

/**
 * How an attempt ended, and the colour for that.
 * @param {Row} attempt
 * @returns {[string, string]}
 */
export function outcome({ cause, exit_code: exitCode, signal }) {
  if (cause === null) return ["running", "busy"];
  if (cause === "exit") return [`exit ${exitCode}`, exitCode === 0 ? "good" : "bad"];
  if (cause === "signal") return [`signal ${signal ?? ""}`.trim(), "bad"];
  return [
    cause,
    cause === "cancelled" ? "plain" : /^worker_|^returned$/.test(cause) ? "warn" : "bad",
  ];
}

/**
 * @param {Row[]} rows
 * @returns {View}
 */
function details([job]) {
  const after = JSON.parse(job.after ?? "[]").map(
    (/** @type {number} */ id) => html`${jobLink(id)} `,
  );
  /** @type {[string, View][]} */
  const needs = [
    ["Processors", job.cpus],
    ["Memory", job.memory ? format.bytes(job.memory) : null],
    ["Resources", format.resources(job.resources)],
    ["Worker labels", job.labels ? format.printable(job.labels) : null],
    ["Time limit", format.seconds(job.time_limit_s)],
    ["Directory", code(job.cwd)],
  ];
  return html`${facts([
    ["State of the task", job.task_state ? badge(job.task_state) : null],
    [param("task") === null ? "State" : "State of the job", badge(job.state)],
    ["Tasks succeeded", progress(job)],
    ["Tasks failed", job.failed ? failedTasks(param("id"), job.failed) : null],
    ["Kind", job.kind],
    ["User", link(job.user_name, "jobs", { pool: pool(), user: job.user_name })],
    ["Priority", job.priority || null],
    ["Submitted", format.time(job.submitted_at)],
    ["Duration", elapsed(job.started_at, job.finished_at)],
    ["Runs after", after.length > 0 ? after : null],
    ["Schedule", link(job.cron, "schedule", { pool: pool(), name: job.cron })],
    ...(job.kind === "graph" ? [] : needs),
  ])}${job.kind === "graph" || !job.is_readable ? nothing : html`<pre class="command">${format.printable(format.commandLine(job.command))}</pre>`}`;
}

/**
 * @param {string | null} id
 * @returns {View}
 */
function whyPanel(id) {
  /** @type {Column[]} */
  const columns = [
    { title: "From task", kind: "number", cell: (row) => row.task_index ?? "–" },
    numberColumn("Tasks", "tasks"),
    { title: "Reason", cell: (row) => badge(row.reason) },
    { title: "Explanation", kind: "text", cell: (row) => format.printable(row.explanation ?? "") },
  ];
  return panel(
    "Why tasks wait",
    query("jobs/why", [pool(), id], { pace: "scan" }),
    (rows) => table(columns, rows),
    {
      empty: empty("No task is waiting."),
    },
  );
}

/**
 * @param {string | null} id
 * @param {string | null} task
 * @returns {View}
 */
function attemptsPanel(id, task) {
  return listPanel("Attempts", {
    query: "jobs/attempts",
    params: (offset) => [pool(), id, task ?? 0, task ?? NEWEST, offset, param("state")],
    isSearchable: false,
    options: { pace: param("state") ? "scan" : "bounded" },
    tools: [textFilter("task", "Task index"), choiceFilter("state", "State", TASK_STATES)],
    columns: [
      {
        title: "Task",
        cell: (row) =>
          html`<a href=${changed({ task: row.task_index, state: null })}
            >${format.printable(row.task_name ?? `task ${row.task_index}`)}</a
          >`,
      },
      numberColumn("Attempt", "attempt"),
      { title: "Outcome", cell: (row) => badge(...outcome(row)) },
      {
        title: "Worker",
        cell: (row) =>
          link(row.worker_name ?? row.worker_id, "worker", { pool: pool(), id: row.worker_id }),
      },
      timeColumn("Started", "started_at"),
      {
        title: "Duration",
        kind: "number",
        cell: (row) => elapsed(row.started_at, row.finished_at),
      },
      numberColumn("Processor time", "cpu_s", format.seconds),
      numberColumn("Peak memory", "peak_memory", format.bytes),
      { title: "Detail", kind: "text", cell: (row) => format.printable(row.detail ?? "") },
    ],
    empty: empty(param("state") ? "No task has this state." : "No attempt has started."),
  });
}

/**
 * @param {Row} job
 * @returns {View}
 */
function button(job) {
  const target = { pool: Number(pool()), job: Number(param("id")) };
  if (job.kind === "service" || job.state === "succeeded" || !job.is_readable) return nothing;
  if (job.finished_at)
    return actionButton("Retry job", { action: "retry_job", ...target, finished: job.finished_at });
  return actionButton(
    "Cancel job",
    { action: "cancel_job", ...target, state: job.state },
    { danger: true, question: `Cancel job ${target.job} and stop its tasks?` },
  );
}

/** @returns {Page} */
export function jobPage() {
  const [id, task] = [param("id"), param("task")];
  const source = query("jobs/show", [pool(), id, task], { every: 1000 });
  const job = source.rows?.[0];
  const body = [
    panel("Details", source, details, {
      empty: empty("There is no such job. It may have expired."),
    }),
  ];
  const tasks = job?.kind === "graph" ? query("jobs/graph", [pool(), id], { every: 1000 }) : null;
  if (job && !job.is_readable) body.push(plainPanel("Output and attempts", notShared()));
  else if (job) {
    const waiting =
      job.tasks - job.running - job.succeeded - job.failed - job.cancelled - job.aborted;
    body.push(
      param("state") ? attemptsPanel(id, task) : nothing,
      tasks ? panel("Graph", tasks, graph) : nothing,
      waiting > 0 ? whyPanel(id) : nothing,
      matchingLinesPanel(id, task),
      logPanel(id, task, job.tasks > 1 && task === null, tasks?.rows),
      job.running > 0 && (task === null || job.task_state === "running") ? runningPanels(id, task) : nothing,
      param("state") ? nothing : attemptsPanel(id, task),
      job.started_at ? jobUsagePanel(job, task) : nothing,
    );
  }
  const taskName = tasks?.rows?.find((row) => String(row.task_index) === task)?.name;
  const name = `Job ${id}${job ? `: ${job.name}` : ""}`;
  const trail = [
    link("Jobs", "jobs", { pool: pool() }),
    ...(task === null ? [] : [jobLink(Number(id), name)]),
  ];
  return {
    title: task === null ? name : `Task ${format.printable(taskName ?? task)}`,
    section: "jobs",
    trail,
    actions: job && [link("Lineage", "provenance", { node: `job:${pool()}/${id}` }), button(job)],
    body,
  };
}
