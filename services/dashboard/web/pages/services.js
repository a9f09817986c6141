// Supervised services and cron schedules.

import * as format from "../format.js";
import { param, pool } from "../route.js";
import { logPanel } from "../ui/log.js";
import { query } from "../store.js";
import { listPanel, numberColumn, textColumn } from "../ui/table.js";
import { badge, code, empty, jobLink, link, meter } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { poolMenu } from "./jobs.js";

/** @type {Column} */
const COMMAND = {
  title: "Command",
  kind: "text",
  cell: (row) => code(format.commandLine(row.command)),
};

/**
 * @param {string | null} only
 * @returns {View}
 */
function servicesPanel(only) {
  return listPanel(only === null ? "Services" : "State", {
    query: "services/list",
    params: (offset) => [pool(), only, offset],
    columns: [
      {
        title: "Service",
        cell: (row) => link(row.name, "service", { pool: pool(), name: row.name }),
      },
      { title: "State", cell: (row) => badge(row.state) },
      {
        title: "Healthy replicas",
        cell: (row) =>
          html`<span class="progress"
            >${meter([[row.healthy, "good"]], row.replicas)}${row.healthy} of ${row.replicas}</span
          >`,
      },
      numberColumn("Version", "version"),
      COMMAND,
    ],
    empty: empty(
      only === null ? "There are no services." : "There is no such service.",
      "dbos service create{} clock --replicas 2 -- sh -c 'while sleep 1; do date; done'",
    ),
  });
}

/**
 * @param {string | null} only
 * @returns {View}
 */
function schedulesPanel(only) {
  return listPanel(only === null ? "Cron schedules" : "State", {
    query: "services/cron",
    params: (offset) => [pool(), only, offset],
    columns: [
      {
        title: "Schedule",
        cell: (row) => link(row.name, "schedule", { pool: pool(), name: row.name }),
      },
      {
        title: "When",
        cell: (row) =>
          html`<code>${row.schedule}</code> <span class="muted">${row.time_zone}</span>`,
      },
      {
        title: "Next",
        cell: (row) =>
          row.next_at ? format.time(row.next_at) : html`${badge("paused")} ${row.error}`,
      },
      {
        title: "Last job",
        cell: (row) =>
          html`${jobLink(row.last_job_id)} ${row.last_state ? badge(row.last_state) : nothing}`,
      },
      COMMAND,
    ],
    empty: empty(
      only === null ? "There are no schedules." : "There is no such schedule.",
      "dbos cron add{} tick '* * * * *' -- date",
    ),
  });
}

/** @returns {View[]} */
function trail() {
  return [link("Services and cron", "services", { pool: pool() })];
}

/** @returns {Page} */
export function servicesPage() {
  return {
    title: "Services and cron",
    section: "services",
    actions: poolMenu(),
    body: [servicesPanel(null), schedulesPanel(null)],
  };
}

/** @returns {Page} */
export function servicePage() {
  const name = param("name") ?? "";
  const replicas = listPanel("Replicas", {
    query: "services/replicas",
    params: (offset) => [pool(), name, offset],
    columns: [
      textColumn("Instance", "instance"),
      {
        title: "State",
        cell: (row) =>
          badge(row.healthy === null ? "pending" : row.healthy ? "healthy" : "unhealthy"),
      },
      { title: "Address", cell: (row) => code(row.address) },
      numberColumn("Version", "version"),
      numberColumn("Starts", "attempts"),
      {
        title: "Worker",
        cell: (row) => link(row.worker_id, "worker", { pool: pool(), id: row.worker_id }),
      },
      { title: "Output", cell: (row) => jobLink(row.job_id, `job ${row.job_id}`) },
    ],
    empty: empty("This service has no replicas."),
  });
  return {
    title: name,
    section: "services",
    trail: trail(),
    body: [servicesPanel(name), replicas],
  };
}

/**
 * The page shows the output of the schedule's last job.
 * @returns {Page}
 */
export function schedulePage() {
  const name = param("name") ?? "";
  const job = query("services/cron", [pool(), name, 0]).rows?.[0]?.last_job_id;
  return {
    title: name,
    section: "services",
    trail: trail(),
    body: [schedulesPanel(name), job ? logPanel(job, null, false) : nothing],
  };
}
