// The list of jobs, and the queue.

import * as format from "../format.js";
import { NEWEST, href, param, pool } from "../route.js";
import { query } from "../store.js";
import { matchingJobsPanel, searchField } from "../ui/log-search.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, textColumn, timeColumn } from "../ui/table.js";
import {
  badge,
  choiceFilter,
  choices,
  elapsed,
  empty,
  figures,
  jobLink,
  link,
  meter,
  textFilter,
  valueOf,
} from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { throughputPanel } from "./usage.js";

const STATES = ["pending", "running", "succeeded", "failed", "cancelled", "aborted"];
const FIRST_JOB = "dbos run{} -- echo hello";
/** @type {Record<string, string>} */
const HOLDS = {
  "": "its turn",
  time: "its start time",
  throttle: "its job's throttle",
  unfit: "a worker that fits",
  user: "dbos job release",
  restore: "dbos backup release",
};

/**
 * @param {Row} job
 * @returns {View}
 */
export function progress({ tasks, succeeded, failed, running }) {
  return html`<span class="progress"
    >${meter(
      [
        [succeeded, "good"],
        [failed, "bad"],
        [running, "busy"],
      ],
      tasks,
    )}${format.count(succeeded)}
    of ${format.count(tasks)}</span
  >`;
}

/**
 * A link to the failed tasks of a job.
 * @param {Param} id
 * @param {number} count
 * @returns {View}
 */
export function failedTasks(id, count) {
  const address = href("job", { pool: pool(), id, state: "failed" });
  return html`<a href=${address}>${badge(`${format.count(count)} failed`, "bad")}</a>`;
}

/** @returns {View} */
function jobField() {
  const open = (/** @type {Event} */ event) =>
    valueOf(event) && location.assign(href("job", { pool: pool(), id: valueOf(event).trim() }));
  return html`<input type="search" aria-label="Go to job id" placeholder="Go to job id" @change=${open} />`;
}

/**
 * The menu of pools, if there are several.
 * @returns {View}
 */
export function poolMenu() {
  const pools = query("jobs/pools", [], { every: 10_000 }).rows ?? [];
  return pools.length > 1
    ? choiceFilter(
        "pool",
        "Pool",
        pools.map((row) => [String(row.pool || ""), `Pool ${row.pool}`]),
      )
    : nothing;
}

/**
 * @param {Row[]} rows
 * @returns {View}
 */
function summary([row]) {
  return figures([
    ["Running tasks", format.count(row.running)],
    ["Queued tasks", format.count(row.queued) + (row.is_partial ? "+" : "")],
    ["Busy processors", `${format.count(row.busy_cpus)} of ${format.count(row.cpus)}`],
    ["Workers", link(row.workers, "workers", { pool: pool() })],
    ["Last job id", format.count(row.jobs)],
    ["Policy", row.policy],
  ]);
}

/** @returns {View} */
function jobList() {
  const filters = [param("state"), param("user"), param("name")];
  const isFiltered = filters.some(Boolean);
  const hasIndex = param("state") !== null && param("state") !== "succeeded";
  return listPanel("Jobs", {
    query: hasIndex ? "jobs/by_state" : isFiltered ? "jobs/search" : "jobs/list",
    key: ["job_id", NEWEST],
    isSearchable: false,
    options: { pace: isFiltered ? "scan" : "bounded" },
    params: (before) => [pool(), before, ...(isFiltered ? filters : [])],
    tools: [
      jobField(),
      textFilter("name", "Name"),
      textFilter("user", "User"),
      choiceFilter("state", "State", choices("All states", STATES)),
    ],
    columns: [
      { title: "Id", kind: "number", cell: (job) => jobLink(job.job_id) },
      { title: "Name", kind: "text", cell: (job) => jobLink(job.job_id, job.name) },
      { title: "State", cell: (job) => badge(job.state) },
      {
        title: "Tasks succeeded",
        cell: (job) => html`${progress(job)} ${job.failed && job.tasks > 1 ? failedTasks(job.job_id, job.failed) : nothing}`,
      },
      textColumn("Kind", "kind"),
      {
        title: "User",
        cell: (job) => link(job.user_name, "jobs", { pool: pool(), user: job.user_name }),
      },
      timeColumn("Submitted", "submitted_at"),
      {
        title: "Duration",
        kind: "number",
        cell: (job) => elapsed(job.started_at, job.finished_at),
      },
    ],
    empty: isFiltered ? empty("No job matches.") : empty("There are no jobs yet.", FIRST_JOB),
  });
}

/** @returns {Page} */
export function jobsPage() {
  const queue = listPanel("Queue", {
    query: "jobs/queue",
    params: (offset) => [pool(), offset],
    columns: [
      { title: "Job", kind: "number", cell: (row) => jobLink(row.job_id) },
      { title: "Name", kind: "text", cell: (row) => jobLink(row.job_id, row.name) },
      textColumn("User", "user_name"),
      numberColumn("Tasks", "tasks"),
      numberColumn("Processors each", "cpus"),
      { title: "Resources each", cell: (row) => format.resources(row.resources) ?? "–" },
      numberColumn("Priority", "priority"),
      { title: "Waits for", cell: (row) => HOLDS[row.hold] ?? row.hold },
      timeColumn("Queued", "queued_at"),
    ],
    empty: empty("No task is waiting.", "dbos job submit{} --array 1-100 -- sleep 5"),
  });
  const overview = panel(`Pool ${pool()}`, query("jobs/summary", [pool()]), summary, {
    empty: empty("This pool has no workers or jobs.", "dbos up{}"),
  });
  return {
    title: "Jobs",
    section: "jobs",
    actions: [searchField(), poolMenu()],
    body: [overview, matchingJobsPanel(), throughputPanel(), jobList(), queue],
  };
}
