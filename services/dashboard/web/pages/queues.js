// Queues, topics and subscriptions. A subscription is the queue `sub:NAME`.

import * as format from "../format.js";
import { NEWEST, param } from "../route.js";
import { query } from "../store.js";
import { actionButton } from "../ui/actions.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, table, textColumn, timeColumn } from "../ui/table.js";
import { badge, code, elapsed, empty, figures, link, meter } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { depthPanel } from "./usage.js";

const HEX_BYTES_SHOWN = 32;

/**
 * @param {Row} message
 * @returns {View}
 */
export function payload({ payload: base64, size }) {
  const data = format.fromBase64(base64);
  const text = format.asText(data);
  const shown = text === null ? HEX_BYTES_SHOWN : data.length;
  return code((text ?? format.hex(data.subarray(0, shown))) + (shown < size ? "…" : ""));
}

/** @type {Column} */
const ID = { title: "Id", kind: "number", cell: (row) => row.id };
/** @type {Column[]} */
const CONTENT = [
  textColumn("Key", "key"),
  numberColumn("Size", "size", format.bytes),
  { title: "Payload", kind: "text", cell: payload },
];
/** @type {Column} */
const DEAD = {
  title: "Dead letters",
  kind: "number",
  cell: (row) => (row.dead > 0 ? badge(format.count(row.dead), "bad") : "0"),
};

/**
 * @param {string} title
 * @param {string} name
 * @param {Row[]} rows
 * @returns {Column}
 */
function backlog(title, name, rows) {
  const largest = Math.max(...rows.map((row) => row[name]));
  return {
    title,
    cell: (row) =>
      html`<span class="progress"
        >${meter([[row[name], "busy"]], largest)}${format.count(row[name])}</span
      >`,
  };
}

/**
 * @param {string | null} only
 * @returns {View}
 */
function topicsPanel(only) {
  return listPanel(only === null ? "Topics" : "State", {
    query: "queues/topics",
    params: (offset) => [only, offset],
    columns: [
      { title: "Topic", cell: (row) => link(row.topic, "topic", { name: row.topic }) },
      numberColumn("Retained", "messages"),
      numberColumn("Size", "bytes", format.bytes),
      numberColumn("Published", "published"),
      numberColumn("Subscriptions", "subscriptions"),
      numberColumn("Retention", "retention_s", format.seconds),
    ],
    empty: empty(
      only === null ? "There are no topics." : "There is no such topic.",
      "dbos topic create{} news && dbos topic publish{} news hello",
    ),
  });
}

/**
 * @param {string | null} topic
 * @returns {View}
 */
function subscriptionsPanel(topic) {
  return listPanel("Subscriptions", {
    query: "queues/subscriptions",
    params: (offset) => [topic, offset],
    options: { pace: "scan" },
    columns: (rows) => [
      {
        title: "Subscription",
        cell: (row) => link(row.subscription, "queue", { name: `sub:${row.subscription}` }),
      },
      { title: "Pattern", cell: (row) => code(row.pattern) },
      backlog("Lag", "lag", rows),
      numberColumn("Oldest", "oldest_age_s", format.seconds),
      numberColumn("Acknowledged", "acked"),
      DEAD,
    ],
    empty: empty("There are no subscriptions.", "dbos topic subscribe{} news --group reader"),
  });
}

/** @returns {Page} */
export function queuesPage() {
  const queues = listPanel("Queues", {
    query: "queues/list",
    key: ["queue", ""],
    params: (after) => [after],
    columns: (rows) => [
      { title: "Queue", cell: (row) => link(row.queue, "queue", { name: row.queue }) },
      backlog("Depth", "depth", rows),
      { title: "Oldest", kind: "number", cell: (row) => elapsed(row.oldest_at) },
      numberColumn("Size", "bytes", format.bytes),
      numberColumn("Sent", "sent"),
      numberColumn("Acknowledged", "acked"),
      DEAD,
    ],
    empty: empty("There are no queues.", "dbos queue create{} hello && dbos queue send{} hello hi"),
  });
  return {
    title: "Queues and topics",
    section: "queues",
    body: [queues, depthPanel(null), topicsPanel(null), subscriptionsPanel(null)],
  };
}

/**
 * @param {Row[]} shards
 * @returns {View}
 */
function queueState(shards) {
  const counts = [
    ["Depth", "depth"],
    ["Ready", "ready"],
    ["Leased", "leased"],
    ["Delayed", "delayed"],
    ["Behind their key", "blocked"],
    ["Dead letters", "dead"],
    ["Acknowledged", "acked"],
    ["Redeliveries", "redeliveries"],
  ];
  const total = (/** @type {string} */ name) =>
    format.count(shards.reduce((sum, shard) => sum + shard[name], 0));
  const columns = [
    textColumn("Shard", "shard"),
    ...counts.map(([title, name]) => numberColumn(title, name)),
  ];
  return html`${figures(counts.map(([title, name]) => [title, total(name)]))}${shards.length > 1 ? table(columns, shards) : nothing}`;
}

/** @returns {Page} */
export function queuePage() {
  const name = param("name") ?? "";
  const messages = listPanel("Messages", {
    query: "queues/messages",
    params: (offset) => [name, offset],
    columns: [
      ID,
      { title: "State", cell: (row) => badge(row.state) },
      timeColumn("Sent", "sent_at"),
      numberColumn("Deliveries", "deliveries"),
      ...CONTENT,
    ],
    empty: empty("No message is waiting."),
  });
  const dead = listPanel("Dead letters", {
    query: "queues/dead_letters",
    params: (offset) => [name, offset],
    columns: [
      ID,
      timeColumn("Given up", "dead_at"),
      numberColumn("Deliveries", "deliveries"),
      { title: "Reason", kind: "text", cell: (row) => format.printable(row.reason) },
      ...CONTENT,
    ],
    empty: empty("There are no dead letters."),
    tools: actionButton(
      "Redrive",
      { action: "redrive", queue: name },
      { question: `Send all dead letters of ${format.printable(name)} again?` },
    ),
  });
  const body = [
    panel("State", query("queues/show", [name], { pace: "scan" }), queueState),
    depthPanel(name),
    messages,
    dead,
  ];
  return { title: name, section: "queues", trail: [link("Queues and topics", "queues")], body };
}

/** @returns {Page} */
export function topicPage() {
  const name = param("name") ?? "";
  const messages = listPanel("Messages", {
    query: "queues/publications",
    key: ["id", NEWEST],
    params: (before) => [name, before],
    columns: [{ ...ID, title: "Offset" }, timeColumn("Published", "sent_at"), ...CONTENT],
    empty: empty("No message is retained."),
  });
  return {
    title: name,
    section: "queues",
    trail: [link("Queues and topics", "queues")],
    body: [topicsPanel(name), subscriptionsPanel(name), messages],
  };
}
