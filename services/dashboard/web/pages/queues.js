// Queues, topics and subscriptions. A subscription is the queue `sub:NAME`.

import * as format from "../format.js";
import { NEWEST, href, param } from "../route.js";
import { query } from "../store.js";
import { actionButton } from "../ui/actions.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, table, textColumn, timeColumn } from "../ui/table.js";
import { badge, code, elapsed, empty, facts, figures, link, meter } from "../ui/widgets.js";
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
  cell: ({ dead, queue, subscription }) =>
    dead > 0
      ? html`<a href=${href("queue", { name: queue ?? `sub:${subscription}` })}>${badge(format.count(dead), "bad")}</a>`
      : "0",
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
    params: (offset) => [only, offset, ...(only === null ? [] : [null])],
    isSearchable: only === null,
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
 * @param {string} name
 * @returns {number}
 */
function sum(shards, name) {
  return shards.reduce((total, shard) => total + shard[name], 0);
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
  /** @type {[string, View][]} */
  const totals = counts.map(([title, name]) => [title, format.count(sum(shards, name))]);
  const lag = shards[0]?.lag ?? null;
  if (lag !== null) {
    const unread = format.count(Math.max(0, lag - sum(shards, "depth")));
    totals.splice(0, 1, ["Lag", format.count(lag)], ["Still in the topics", unread]);
  }
  const columns = [
    textColumn("Shard", "shard"),
    ...counts.map(([title, name]) => numberColumn(title, name)),
  ];
  return html`${figures(totals)}${shards.length > 1 ? table(columns, shards) : nothing}`;
}

/**
 * @param {string} queue
 * @param {Param} id
 * @param {() => void} [done]
 * @returns {View}
 */
function redriveButton(queue, id, done) {
  const action = { action: "redrive_message", queue, id: String(id) };
  return actionButton("Redrive", action, { question: `Send dead letter ${id} again?`, done });
}

/**
 * A subscription copies a message from its topic only when a consumer asks for one.
 * @param {string} name
 * @returns {View}
 */
function unreadPanel(name) {
  return listPanel("Still in the topics", {
    query: "queues/unread",
    params: (offset) => [name, offset],
    columns: [
      { title: "Topic", cell: (row) => link(row.topic, "topic", { name: row.topic }) },
      { ...ID, title: "Offset" },
      timeColumn("Published", "sent_at"),
      ...CONTENT,
    ],
    empty: empty("The subscription has taken all messages of its topics."),
  });
}

/**
 * @param {Row[]} rows
 * @returns {View}
 */
function letter([row]) {
  const data = format.fromBase64(row.payload);
  const block = (/** @type {string} */ title, /** @type {string} */ text) =>
    html`<h3 class="label">${title}</h3>
      <pre class="log" tabindex="0">${text}</pre>`;
  return [
    facts([
      ["Reason", format.printable(row.reason ?? "–")],
      ["Key", code(row.key)],
      ["Topic", link(row.topic, "topic", { name: row.topic })],
      ["Deliveries", row.deliveries],
      ["Sent", format.time(row.sent_at)],
      ["Given up", format.time(row.dead_at)],
      ["Size", format.bytes(row.size)],
    ]),
    row.headers === null ? nothing : block("Headers", format.printable(row.headers)),
    block("Payload", format.asText(data) ?? format.hexDump(data)),
  ];
}

/** @returns {Page} */
export function letterPage() {
  const [name, id] = [param("name") ?? "", param("id")];
  const source = query("queues/dead_letter", [name, id], { every: 10_000 });
  const done = () => location.assign(href("queue", { name }));
  return {
    title: `Dead letter ${id}`,
    section: "queues",
    trail: [link("Queues and topics", "queues"), link(name, "queue", { name })],
    actions: source.rows?.length ? redriveButton(name, id, done) : nothing,
    body: panel("Message", source, letter, { empty: empty("There is no such dead letter.") }),
  };
}

/** @returns {Page} */
export function queuePage() {
  const name = param("name") ?? "";
  const isSubscription = name.startsWith("sub:");
  const state = query("queues/show", [name], { pace: "scan" });
  const count = sum(state.rows ?? [], "dead");
  const messages = listPanel(isSubscription ? "Taken from the topics" : "Messages", {
    query: "queues/messages",
    params: (offset) => [name, offset],
    columns: [
      ID,
      { title: "State", cell: (row) => badge(row.state) },
      timeColumn("Sent", "sent_at"),
      numberColumn("Deliveries", "deliveries"),
      ...CONTENT,
    ],
    empty: empty(isSubscription ? "The subscription holds no message." : "No message is waiting."),
  });
  const dead = listPanel("Dead letters", {
    query: "queues/dead_letters",
    params: (offset) => [name, offset],
    columns: [
      { ...ID, cell: ({ id }) => link(id, "letter", { name, id }) },
      timeColumn("Given up", "dead_at"),
      numberColumn("Deliveries", "deliveries"),
      { title: "Reason", kind: "text", cell: (row) => format.printable(row.reason) },
      ...CONTENT,
      { title: "Action", cell: ({ id }) => redriveButton(name, id) },
    ],
    empty: empty("There are no dead letters."),
    tools: count === 0 ? nothing : actionButton(
      "Redrive all",
      { action: "redrive", queue: name, dead: count },
      { question: `Send all ${format.count(count)} dead letters of ${format.printable(name)} again?` },
    ),
  });
  const body = [
    panel("State", state, queueState),
    count > 0 ? dead : nothing,
    depthPanel(name),
    isSubscription ? unreadPanel(name) : nothing,
    messages,
    count > 0 ? nothing : dead,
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
