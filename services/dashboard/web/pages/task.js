// What the running tasks of a job do now: their processes, open files and waits.

import * as format from "../format.js";
import { pool } from "../route.js";
import { listPanel, numberColumn, textColumn } from "../ui/table.js";
import { badge, code, elapsed, empty, link } from "../ui/widgets.js";

const TASK = { ...textColumn("Task", "task_index"), kind: /** @type {const} */ ("number") };
const UNLISTED = "Only the job's owner sees them, once a task has run for two seconds.";

/**
 * @param {Row} wait
 * @returns {View}
 */
function holder({ holder_pool: pool, holder_job_id: id, holder_connection_id: connection, holder_pid: pid }) {
  if (id !== null) return link(`job ${id}`, "job", { pool, id });
  if (connection !== null)
    return link(`connection ${connection}`, "statements", { "find.statements-running": connection });
  return pid === null ? "–" : `process ${pid}`;
}

/**
 * @param {string | null} job
 * @param {string | null} task Null for all tasks.
 * @returns {View[]}
 */
export function runningPanels(job, task) {
  const params = (/** @type {Param} */ offset) => [pool(), job, task, offset];
  const waits = listPanel("Waits", {
    query: "jobs/waits",
    params,
    options: { presentOnly: true },
    columns: [
      TASK,
      { title: "Kind", cell: (row) => badge(row.kind, "warn") },
      { title: "Waits for", kind: "text", cell: (row) => code(row.object) },
      { title: "Held by", cell: holder },
      { title: "For", kind: "number", cell: (row) => elapsed(row.since) },
    ],
    empty: empty("No running task waits for a lock, a message or a change."),
  });
  const processes = listPanel("Processes", {
    query: "jobs/processes",
    params,
    columns: [
      TASK,
      textColumn("Machine", "machine"),
      textColumn("Pid", "pid"),
      textColumn("Parent", "parent_pid"),
      textColumn("State", "state"),
      numberColumn("Processor", "cpu_percent", (percent) => `${percent} %`),
      numberColumn("Processor time", "cpu_s", format.seconds),
      numberColumn("Memory", "memory_bytes", format.bytes),
      { title: "Command", kind: "text", cell: (row) => code(row.command) },
    ],
    empty: empty(`No process is listed. ${UNLISTED}`),
  });
  const file = (/** @type {Row} */ { local_path: text, user_name: user, path, in_branch: isPrivate }) =>
    path === null || isPrivate ? code(text) : link(text, "files", { user, path });
  const files = listPanel("Open files", {
    query: "jobs/open_files",
    params,
    columns: [
      TASK,
      textColumn("Pid", "pid"),
      textColumn("Descriptor", "fd"),
      textColumn("Mode", "mode"),
      { title: "Path", kind: "text", cell: file },
    ],
    empty: empty(`No open file is listed. ${UNLISTED}`),
  });
  return [waits, processes, files];
}
