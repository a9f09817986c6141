// The timeline of elections, failovers and schema changes.

import * as format from "../format.js";
import { param } from "../route.js";
import { query, shownTime } from "../store.js";
import { panel } from "../ui/panel.js";
import { listPanel, timeColumn } from "../ui/table.js";
import { timeline } from "../ui/timeline.js";
import {
  badge,
  choiceFilter,
  choices,
  empty,
  nodeLink,
  partitionLink,
  tone,
} from "../ui/widgets.js";

const KINDS = [
  "failover",
  "election",
  "node_started",
  "node_unreachable",
  "node_reachable",
  "schema_change",
  "membership",
  "rollback",
  "consumer_behind",
  "consumers_caught_up",
];
const TRACKS = ["Nodes", "Leaders", "Schema and data"];

/**
 * @param {Row} event
 * @returns {string}
 */
function trackOf({ kind }) {
  if (kind === "failover" || kind === "election") return TRACKS[1];
  return /^(schema_change|rollback|consumer)/.test(kind) ? TRACKS[2] : TRACKS[0];
}

/**
 * @param {Row[]} events Oldest first.
 * @returns {View}
 */
function eventTimeline(events) {
  const span = (/** @type {Row} */ { at, kind, events: count, detail }) => {
    const start = Date.parse(at);
    const title = `${format.time(at)} ${kind}: ${detail ?? ""}${count > 1 ? `, and ${count - 1} more` : ""}`;
    return { start, end: start, tone: tone(kind), title };
  };
  const tracks = TRACKS.map((label) => ({
    label,
    spans: events.filter((event) => trackOf(event) === label).map(span),
  }));
  return timeline(
    tracks,
    Math.min(shownTime() - 60_000, Date.parse(events[0].at) - 2000),
    shownTime(),
  );
}

/**
 * @param {string | null} node
 * @param {string | null} partition
 * @returns {Query}
 */
export function recentEvents(node, partition) {
  return query("cluster/timeline", [node, partition], { pace: "steady" });
}

/**
 * @param {string | null} node
 * @param {string | null} partition
 * @returns {View}
 */
export function eventPanels(node, partition) {
  const list = listPanel("Events", {
    query: "cluster/events",
    params: (offset) => [node, partition, param("kind"), offset],
    options: { pace: "steady" },
    tools: choiceFilter("kind", "Kind of event", choices("All kinds", KINDS)),
    columns: [
      timeColumn("Time", "at"),
      { title: "Event", cell: (row) => badge(row.kind) },
      { title: "Node", cell: (row) => nodeLink(row.node_id) },
      { title: "Partition", cell: (row) => partitionLink(row.partition_id) },
      { title: "Detail", kind: "text", cell: (row) => format.printable(row.detail ?? "") },
    ],
    empty: empty(
      "No such event is recorded. To see a failover, kill a node.",
      "dbos cluster kill{} 1",
    ),
  });
  const none = empty("Nothing has happened in the last 15 minutes.");
  return [panel("Timeline", recentEvents(node, partition), eventTimeline, { empty: none }), list];
}
