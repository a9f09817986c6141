// The lines of output that contain the text of the address's parameter `grep`.

import * as format from "../format.js";
import { NEWEST, param, pool } from "../route.js";
import { query } from "../store.js";
import { Terminal } from "../terminal.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { panel } from "./panel.js";
import { listPanel, numberColumn, table, textColumn } from "./table.js";
import { empty, link, textFilter } from "./widgets.js";

/** The limit in jobs/log_matches.sql. */
const MATCHES_MAX = 200;

/** @returns {View} */
export function searchField() {
  return textFilter("grep", "Search output");
}

/**
 * @param {Row} match
 * @returns {View}
 */
function line(match) {
  const terminal = new Terminal();
  terminal.write(new TextDecoder().decode(format.fromBase64(match.line)));
  return html`<code>${terminal.take().map(({ text }) => text)}</code>`;
}

/** @returns {Column[]} */
function matchColumns() {
  return [
    numberColumn("Task", "task_index"),
    numberColumn("Attempt", "attempt"),
    textColumn("Stream", "stream"),
    { title: "Line", kind: "text", cell: line },
  ];
}

/** @returns {View} */
export function matchingJobsPanel() {
  const grep = param("grep");
  if (!grep) return nothing;
  return listPanel("Jobs with matching output", {
    query: "jobs/log_search",
    isSearchable: false,
    key: ["job_id", NEWEST],
    options: { pace: "scan" },
    params: (before) => [pool(), before, grep],
    columns: [
      {
        title: "Job",
        kind: "number",
        cell: ({ job_id: id }) => link(id, "job", { pool: pool(), id, grep }),
      },
      ...matchColumns(),
    ],
    empty: empty("No job's output matches."),
  });
}

/**
 * @param {Param} job
 * @param {Param} task Null for all tasks.
 * @returns {View}
 */
export function matchingLinesPanel(job, task) {
  const grep = param("grep");
  if (!grep) return nothing;
  const source = query("jobs/log_matches", [pool(), job, grep, task], { pace: "scan" });
  const note = html`<p class="note">Only the first ${MATCHES_MAX} matches are shown.</p>`;
  const body = (/** @type {Row[]} */ rows) => [
    table(matchColumns(), rows),
    rows.length < MATCHES_MAX ? nothing : note,
  ];
  return panel("Matching lines", source, body, { empty: empty("No line matches.") });
}
