// The timeline of elections, failovers and schema changes.

import * as format from "../format.js";
import { param } from "../route.js";
import { shownTime } from "../store.js";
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
];
const TRACKS = ["Nodes", "Leaders", "Schema and data"];

/**
 * @param {Row} event
 * @returns {string}
 */
function trackOf({ kind }) {
  if (kind === "failover" || kind === "election") return TRACKS[1];
  return kind === "schema_change" || kind === "rollback" ? TRACKS[2] : TRACKS[0];
}

/**
 * @param {Row[]} events Newest first.
 * @returns {View}
 */
function eventTimeline(events) {
  const span = (/** @type {Row} */ { at, kind, detail }) => {
    const start = Date.parse(at);
    return {
      start,
      end: start,
      tone: tone(kind),
      title: `${format.time(at)} ${kind}: ${detail ?? ""}`,
    };
  };
  const tracks = TRACKS.map((label) => ({
    label,
    spans: events
      .filter((event) => trackOf(event) === label)
      .map(span)
      .reverse(),
  }));
  return timeline(
    tracks,
    Math.min(shownTime() - 60_000, Date.parse(events.at(-1)?.at) - 2000 || Infinity),
    shownTime(),
  );
}

/**
 * @param {string | null} node
 * @param {string | null} partition
 * @returns {View}
 */
export function eventsPanel(node, partition) {
  return listPanel("Events", {
    query: "cluster/events",
    params: (offset) => [node, partition, param("kind"), offset],
    options: { pace: "steady" },
    tools: choiceFilter("kind", "Kind of event", choices("All kinds", KINDS)),
    above: eventTimeline,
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
}
