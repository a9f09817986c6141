// The workers, and what each has run.

import * as format from "../format.js";
import { href, param, pool } from "../route.js";
import { query, shownTime } from "../store.js";
import { actionButton } from "../ui/actions.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, textColumn, timeColumn } from "../ui/table.js";
import { timeline } from "../ui/timeline.js";
import { badge, choiceFilter, empty, link, meter } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { outcome } from "./job.js";
import { poolMenu } from "./jobs.js";
import { workerUsagePanel } from "./usage.js";

/** @type {[string, string][]} */
const PERIODS = [
  ["60", "Last minute"],
  ["", "Last 5 minutes"],
  ["3600", "Last hour"],
  ["86400", "Last day"],
];
/** The limit of the query `workers/timeline`. */
const ENDED_MAX = 1000;
const LEGEND = [
  ["running", "busy"],
  ["succeeded", "good"],
  ["failed", "bad"],
  ["worker lost or stopped", "warn"],
  ["cancelled", "plain"],
];

/**
 * @param {Row} row
 * @returns {View}
 */
function drainButton({ worker_id: worker, state, drain_reason: reason, is_stopping: isStopping }) {
  const key = { pool: Number(pool()), worker };
  if (state === "draining" && (isStopping || reason === null)) return "It is stopping.";
  if (state === "draining")
    return html`${actionButton("Resume", { action: "resume_worker", ...key, reason })}
      <p class="muted">${format.printable(reason)}</p>`;
  if (state !== "ready") return nothing;
  const question = `Give worker ${worker} no more tasks, and move its services' replicas?`;
  return actionButton("Drain", { action: "drain_worker", ...key }, { question });
}

/**
 * @param {Row} attempt
 * @returns {import("../ui/timeline.js").Span}
 */
function span(attempt) {
  const [result, tone] = outcome(attempt);
  const start = Date.parse(attempt.started_at);
  const end = Math.max(start + 1, Date.parse(attempt.finished_at) || shownTime());
  const title = `job ${attempt.job_id} (${attempt.name}), task ${attempt.task_index}: ${result}, ${format.duration(end - start)}`;
  const address = href("job", { pool: pool(), id: attempt.job_id, task: attempt.task_index });
  return { start, end, tone, title, text: format.printable(attempt.name ?? ""), href: address };
}

/**
 * One worker's attempts are sought in the whole period only if the pool's latest ones have too few.
 * That search may scan the table.
 * @param {number} period
 * @param {string | null} only
 * @returns {Query}
 */
function timelineQuery(period, only) {
  const latest = query("workers/timeline", [pool(), period, only]);
  const ended = latest.rows?.filter((row) => row.finished_at);
  const mayLackSome = only !== null && ended !== undefined && ended.length < ENDED_MAX;
  return mayLackSome ? query("workers/timeline", [pool(), period, only, "true"]) : latest;
}

/**
 * @param {string | null} only
 * @returns {View}
 */
function timelinePanel(only) {
  const period = Number(param("period")) || 300;
  const none = empty(
    "No task has run in this period.",
    "dbos job submit{} --array 1-20 -- sleep 3",
  );
  const body = (/** @type {Row[]} */ attempts) => {
    /** @type {Map<number, {label: View, spans: ReturnType<typeof span>[]}>} */
    const tracks = new Map();
    for (const attempt of attempts) {
      const id = attempt.worker_id;
      const track = tracks.get(id) ?? {
        label: link(`${attempt.worker_name ?? "worker"} #${id}`, "worker", { pool: pool(), id }),
        spans: [],
      };
      tracks.set(id, track);
      track.spans.push(span(attempt));
    }
    if (tracks.size === 0) return none;
    const ends = attempts
      .filter((row) => row.finished_at)
      .map((row) => Date.parse(row.finished_at));
    const isCut = ends.length >= ENDED_MAX;
    const firstStart = Math.min(...attempts.map((row) => Date.parse(row.started_at)));
    const from = isCut
      ? Math.min(...ends)
      : Math.max(shownTime() - period * 1000, firstStart - 1000);
    return html`${timeline([...tracks.values()], from, shownTime())}
      <p class="note">
        ${LEGEND.map(([text, tone]) => html`${badge(text, tone)} `)}
        ${isCut ? "The period is shortened to the last 1,000 attempts." : nothing}
      </p>`;
  };
  return panel("Timeline", timelineQuery(period, only), body, {
    tools: choiceFilter("period", "Period", PERIODS),
  });
}

/**
 * @param {string | null} only
 * @returns {View}
 */
function workersPanel(only) {
  /** @type {(used: number, total: number, show: (value: number) => string) => View} */
  const usage = (used, total, show) =>
    html`<span class="progress"
      >${meter([[used, "busy"]], total)}${show(used)} of ${show(total)}</span
    >`;
  const resources = (/** @type {Row} */ row) => {
    const free = JSON.parse(row.free_resources ?? "{}");
    const offered = Object.entries(JSON.parse(row.resources ?? "{}"));
    const line = (/** @type {[string, number]} */ [name, total]) =>
      html`<p>${usage(total - (free[name] ?? 0), total, format.count)} ${format.printable(name)}</p>`;
    return offered.length > 0 ? offered.map(line) : "–";
  };
  return listPanel(only === null ? "Workers" : "State", {
    query: "workers/list",
    params: (offset) => [pool(), only, offset, ...(only === null ? [] : [null])],
    isSearchable: only === null,
    columns: [
      {
        title: "Worker",
        cell: (row) =>
          link(`${row.name} #${row.worker_id}`, "worker", { pool: pool(), id: row.worker_id }),
      },
      { title: "State", cell: (row) => html`${badge(row.state)} ${drainButton(row)}` },
      numberColumn("Tasks", "tasks"),
      { title: "Processors", cell: (row) => usage(row.busy_cpus, row.cpus, format.count) },
      {
        title: "Memory reserved",
        cell: (row) => usage(row.reserved_memory, row.memory, format.bytes),
      },
      { title: "Other resources", cell: resources },
      textColumn("Host", "host"),
      textColumn("Labels", "labels"),
      timeColumn("Last seen", "last_seen"),
    ],
    empty: empty(
      only === null ? "No worker has joined this pool." : "There is no such worker.",
      "dbos worker{}",
    ),
  });
}

/** @returns {Page} */
export function workersPage() {
  return {
    title: "Workers",
    section: "workers",
    actions: poolMenu(),
    body: [timelinePanel(null), workersPanel(null), workerUsagePanel(null)],
  };
}

/** @returns {Page} */
export function workerPage() {
  const id = param("id");
  const worker = query("workers/list", [pool(), id, 0, null]).rows?.[0];
  const trail = [link("Workers", "workers", { pool: pool() })];
  return {
    title: `Worker ${id}`,
    section: "workers",
    trail,
    body: [workersPanel(id), timelinePanel(id), worker ? workerUsagePanel(worker.name) : nothing],
  };
}
