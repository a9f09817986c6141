// The cluster's overview, and the pages of a node and of a partition.

import * as format from "../format.js";
import { moment, param } from "../route.js";
import { query, server } from "../store.js";
import { actionButton } from "../ui/actions.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, table, textColumn } from "../ui/table.js";
import { badge, elapsed, empty, link, nodeLink, partitionLink } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { hotKeysPanel, tablesPanel } from "./activity.js";
import { eventPanels } from "./events.js";
import { loadPanels } from "./load.js";
import { problemsPanel } from "./problems.js";
import { nodeUsagePanel } from "./usage.js";

/**
 * The tables of the present have no history, so the past comes from the nodes' samples.
 * @param {string} name
 * @returns {Query}
 */
function state(name) {
  return query(moment() ? `cluster/${name}_past` : `cluster/${name}`, [], { pace: "steady" });
}

/**
 * @param {string} command
 * @param {NodeProcess} process
 * @returns {object}
 */
function nodeAction(command, process) {
  const seen = { state: process.state, pid: process.pid };
  return { action: "node", command, node: process.node, seen };
}

/**
 * @param {NodeProcess} process
 * @returns {View[]}
 */
function nodeButtons(process) {
  /** @type {(label: string, options?: object) => View} */
  const button = (label, options) =>
    actionButton(label, nodeAction(label.toLowerCase(), process), options);
  const kill = button("Kill", {
    danger: true,
    question: `Kill node ${process.node} with SIGKILL? Its data stays on disk.`,
  });
  if (process.state === "stopped") return [button("Restart")];
  return [button("Restart"), button(process.state === "paused" ? "Resume" : "Pause"), kill];
}

/**
 * @param {Row} node
 * @returns {View}
 */
function nodeCard(node) {
  const process = server.processes.find((item) => !moment() && item.node === node.node_id);
  const isLive = process?.state !== "stopped" && (node.alive ?? process?.state === "running");
  const shown = process?.state === "paused" ? "paused" : isLive ? "live" : "down";
  const figures = [
    ["Leads", node.alive ? `${node.leaders} of ${node.replicas}` : "–"],
    ["Lag", format.count(node.lag)],
    ["Memory", format.bytes(node.memory_bytes)],
    ["Free disk", format.bytes(node.free_bytes)],
    ["Version", node.version ?? "–"],
    ["Uptime", elapsed(node.started_at)],
  ];
  return html`<article class="node" aria-label="Node ${node.node_id}">
    <header>
      <h3>${nodeLink(node.node_id)}</h3>
      ${badge(shown)}<code>${node.sql_address}</code>
    </header>
    <dl>
      ${figures.map(
        ([name, value]) =>
          html`<div>
            <dt>${name}</dt>
            <dd>${value}</dd>
          </div>`,
      )}
    </dl>
    ${process ? html`<div class="buttons">${nodeButtons(process)}</div>` : nothing}
  </article>`;
}

/**
 * @param {string | null} only
 * @returns {View}
 */
function nodesPanel(only) {
  const source = state("nodes");
  const cards = (/** @type {Row[]} */ nodes) => {
    const shown = nodes.filter((node) => only === null || String(node.node_id) === only);
    return shown.length > 0
      ? html`<div class="nodes">${shown.map(nodeCard)}</div>`
      : empty("There is no such node.");
  };
  // With all nodes down there is no result, but their buttons must stay.
  const restart = (/** @type {NodeProcess} */ process) => {
    const verb = process.state === "paused" ? "Resume" : "Restart";
    return actionButton(`${verb} node ${process.node}`, nodeAction(verb.toLowerCase(), process));
  };
  const tools = source.error
    ? server.processes.filter(({ state }) => state !== "running").map(restart)
    : nothing;
  return panel(only === null ? "Nodes" : "State", source, cards, {
    tools,
    empty: empty("No node has a sample of this moment."),
  });
}

/**
 * One row per partition, one column per node.
 * @param {Row[]} replicas
 * @returns {View}
 */
function partitionTable(replicas) {
  /** @type {Map<number, Row>} */
  const partitions = new Map();
  for (const replica of replicas) {
    partitions.set(replica.partition_id, {
      ...replica,
      ...partitions.get(replica.partition_id),
      [`node ${replica.node_id}`]: replica,
    });
  }
  const members = state("nodes").rows ?? [];
  const isDown = (/** @type {number} */ id) =>
    members.some((node) => node.node_id === id && !node.alive);
  const nodes = [...new Set([...replicas, ...members].map((row) => row.node_id))]
    .filter((id) => id !== null)
    .sort((a, b) => a - b);
  const cell = (/** @type {Row | undefined} */ replica) =>
    replica
      ? html`${badge(replica.role, replica.role === "leader" ? "busy" : "plain")}
          <span class="muted">lag ${format.count(replica.lag)}</span>`
      : "–";
  return table(
    [
      { title: "Partition", cell: (row) => partitionLink(row.partition_id) },
      {
        title: "Leader",
        cell: (row) => (row.leader === null ? badge("no leader") : nodeLink(row.leader)),
      },
      numberColumn("Term", "term"),
      ...nodes.map((id) => ({
        title: `Node ${id}`,
        cell: (/** @type {Row} */ row) => (isDown(id) ? badge("down") : cell(row[`node ${id}`])),
      })),
    ],
    [...partitions.values()],
  );
}

/**
 * @param {string} column
 * @param {string | null} id
 * @returns {View}
 */
function replicasPanel(column, id) {
  /** @type {Column[]} */
  const columns = [
    { title: "Partition", cell: (row) => partitionLink(row.partition_id) },
    { title: "Node", cell: (row) => nodeLink(row.node_id) },
    {
      title: "Role",
      cell: (row) => badge(row.role ?? "down", row.role === "leader" ? "busy" : "plain"),
    },
    numberColumn("Term", "term"),
    numberColumn("Committed", "commit_index"),
    numberColumn("Applied", "applied_index"),
    numberColumn("Lag", "lag"),
  ];
  return panel("Replicas", state("replicas"), (rows) => {
    const own = rows.filter((row) => String(row[column]) === id);
    return own.length > 0 ? table(columns, own) : empty("No replica responds.");
  });
}

/**
 * A stopped node answers no query, so its log is all that explains it.
 * @param {string | null} id
 * @returns {View}
 */
function logPanel(id) {
  const log = server.processes.find(({ node }) => String(node) === id)?.log;
  if (!log || moment()) return nothing;
  return html`<section class="panel" aria-label="End of the log">
    <header><h2>End of the log</h2></header>
    <pre class="log" tabindex="0">${format.printable(log)}</pre>
  </section>`;
}

/** @returns {Page} */
export function clusterPage() {
  const partitions = panel("Partitions", state("replicas"), partitionTable, {
    empty: empty("No node has a sample of this moment."),
  });
  return {
    title: "Cluster",
    section: "cluster",
    body: [
      problemsPanel(),
      nodesPanel(null),
      loadPanels(null),
      partitions,
      nodeUsagePanel(null),
      eventPanels(null, null),
    ],
  };
}

/** @returns {Page} */
export function nodePage() {
  const id = param("id");
  const connections = listPanel("Connections", {
    query: "cluster/sessions",
    params: (offset) => [id, offset],
    options: { presentOnly: true },
    columns: [
      textColumn("Session", "session_id"),
      textColumn("Client", "client"),
      textColumn("State", "state"),
      numberColumn("Statements", "statements"),
    ],
    empty: empty("No client is connected to this node.", "dbos sql{}"),
  });
  const body = [
    nodesPanel(id),
    logPanel(id),
    loadPanels(id),
    nodeUsagePanel(id),
    replicasPanel("node_id", id),
    eventPanels(id, null),
    connections,
  ];
  return { title: `Node ${id}`, section: "cluster", trail: [link("Cluster", "cluster")], body };
}

/** @returns {Page} */
export function partitionPage() {
  const id = param("id");
  const body = [
    replicasPanel("partition_id", id),
    hotKeysPanel(id),
    tablesPanel(id),
    eventPanels(null, id),
  ];
  return {
    title: `Partition ${id}`,
    section: "cluster",
    trail: [link("Cluster", "cluster")],
    body,
  };
}
