// Supervised services and cron schedules.

import * as format from "../format.js";
import { param, pool } from "../route.js";
import { actionButton } from "../ui/actions.js";
import { logPanel } from "../ui/log.js";
import { matchingLinesPanel } from "../ui/log-search.js";
import { drawNow, query } from "../store.js";
import { listPanel, numberColumn, textColumn, timeColumn } from "../ui/table.js";
import { badge, code, elapsed, empty, jobLink, link, meter, valueOf } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { outcome } from "./job.js";
import { poolMenu } from "./jobs.js";

/** @type {Column} */
const COMMAND = {
  title: "Command",
  kind: "text",
  cell: (row) => code(format.commandLine(row.command)),
};

const REPLICAS_MAX = 1000;
/** The warnings of `dbos service list`, by column. */
const WARNINGS = {
  scale_error: "Its scaling expression fails:",
  placement_error: "Its placement condition fails:",
  reverted_from: "It has reverted the failed version",
};

/**
 * @param {Row} service
 * @returns {View}
 */
function serviceState(service) {
  const { state, healthy, scale_error: scaling, placement_error: placement } = service;
  const warnings = Object.entries(WARNINGS)
    .filter(([name]) => service[name] !== null)
    .map(([name, text]) => html`<p>${text} ${code(String(service[name]))}</p>`);
  if ((scaling ?? placement) !== null)
    return [badge("error"), state === "healthy" ? nothing : badge(state), warnings];
  return [state === "degraded" && healthy === 0 ? badge(state, "bad") : badge(state), warnings];
}

/**
 * @param {string | null} only
 * @returns {View}
 */
function servicesPanel(only) {
  return listPanel(only === null ? "Services" : "State", {
    query: "services/list",
    params: (offset) => [pool(), only, offset, ...(only === null ? [] : [null])],
    isSearchable: only === null,
    columns: [
      {
        title: "Service",
        cell: (row) => link(row.name, "service", { pool: pool(), name: row.name }),
      },
      { title: "State", cell: serviceState },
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
    params: (offset) => [pool(), only, offset, ...(only === null ? [] : [null])],
    isSearchable: only === null,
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

/** The number of replicas that the user has typed, and the address of its page. */
let typed = { address: "", value: "" };

/**
 * @param {string} service
 * @returns {View}
 */
function scaleControl(service) {
  const row = query("services/list", [pool(), service, 0, null]).rows?.[0];
  if (!row || row.state === "removing") return nothing;
  const { replicas: from, version } = row;
  const value = typed.address === location.hash ? typed.value : String(from);
  const edit = (/** @type {Event} */ event) => {
    typed = { address: location.hash, value: valueOf(event) };
    drawNow();
  };
  const action = { action: "scale_service", pool: Number(pool()), service, version, from, to: Number(value) };
  const question = `Scale ${format.printable(service)} to ${value}? This ends any automatic scaling.`;
  const done = () => (typed.address = "");
  const isValid = /^\d+$/.test(value) && Number(value) <= REPLICAS_MAX;
  const refusal = html`<button disabled>Scale</button>${badge(`enter 0 to ${REPLICAS_MAX}`, "warn")}`;
  return html`<form class="buttons" novalidate @submit=${(/** @type {Event} */ event) => event.preventDefault()}>
    <label>
      Replicas <input type="number" min="0" max=${REPLICAS_MAX} .value=${value} @input=${edit} />
    </label>
    ${isValid ? actionButton("Scale", action, { question, done }) : refusal}
  </form>`;
}

/**
 * How the replicas last ended, and the output of the one that ended last.
 * @param {string} name
 * @returns {View}
 */
function exitPanels(name) {
  const exits = listPanel("Last exits", {
    query: "services/exits",
    params: (offset) => [pool(), name, offset],
    columns: [
      { title: "Instance", cell: (row) => jobLink(row.job_id, row.instance) },
      { title: "Outcome", cell: (row) => badge(...outcome(row)) },
      numberColumn("Attempt", "attempt"),
      timeColumn("Ended", "finished_at"),
      { title: "Ran for", kind: "number", cell: (row) => elapsed(row.started_at, row.finished_at) },
      { ...textColumn("Detail", "detail"), kind: "text" },
    ],
    empty: empty("No replica has exited."),
  });
  const job = query("services/exits", [pool(), name, 0, null]).rows?.[0]?.job_id;
  return [exits, job ? [logPanel(job, null, true), matchingLinesPanel(job, null)] : nothing];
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
    actions: scaleControl(name),
    body: [servicesPanel(name), replicas, exitPanels(name)],
  };
}

/**
 * The page shows the output of the schedule's last job.
 * @returns {Page}
 */
export function schedulePage() {
  const name = param("name") ?? "";
  const job = query("services/cron", [pool(), name, 0, null]).rows?.[0]?.last_job_id;
  return {
    title: name,
    section: "services",
    trail: trail(),
    body: [schedulesPanel(name), job ? logPanel(job, null, false) : nothing],
  };
}
