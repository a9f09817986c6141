// What the kernel counts: procedures, hot keys and sizes.

import * as format from "../format.js";
import { href, param } from "../route.js";
import { query } from "../store.js";
import { bars } from "../ui/chart.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, table, textColumn } from "../ui/table.js";
import { code, empty, link, meter, partitionLink } from "../ui/widgets.js";
import { html } from "../vendor/lit-html.min.js";

const PRESENT = { presentOnly: true };
const SIZES = { presentOnly: true, every: 10_000 };
const BENCHMARK = "dbos bench sched{} --policy fifo";

/**
 * @param {string | null} partition
 * @returns {View}
 */
export function hotKeysPanel(partition) {
  /** @type {Column[]} */
  const columns = [
    { title: "Key", kind: "text", cell: (row) => code(row.key) },
    { title: "Partition", cell: (row) => partitionLink(row.partition_id) },
    textColumn("Used by", "procedure_name"),
    numberColumn("Calls/s", "calls_per_s", format.rounded),
  ];
  const source = query("activity/hot_keys", [partition], PRESENT);
  return panel("Hot keys", source, (rows) => table(columns, rows), {
    half: partition === null,
    empty: empty("No key is busy now.", BENCHMARK),
  });
}

/**
 * @param {Row} row
 * @returns {View}
 */
function tableLink({ database_name: database, table_schema: schema, table_name: name }) {
  return html`<a href=${href("sql", { database, tables: `${schema}.${name}` })}
    >${format.printable(`${schema}.${name}`)}</a
  >`;
}

/**
 * @param {string | null} partition
 * @returns {View}
 */
export function tablesPanel(partition) {
  return listPanel("Table sizes (estimated)", {
    query: "activity/tables",
    params: (offset) => [partition, offset],
    options: SIZES,
    columns: (rows) => [
      { title: "Table", cell: tableLink },
      textColumn("Database", "database_name"),
      { title: "Share", kind: "text", cell: (row) => meter([[row.bytes, "busy"]], rows[0].bytes) },
      numberColumn("Size", "bytes", format.bytes),
    ],
    empty: empty("There are no tables.", "dbos up{}"),
  });
}

/** @returns {Page} */
export function activityPage() {
  const procedures = listPanel("Procedures", {
    query: "activity/procedures",
    params: (offset) => [offset],
    options: PRESENT,
    columns: [
      {
        title: "Procedure",
        cell: (row) =>
          link(row.procedure_name, "procedure", {
            database: row.database_name,
            name: row.procedure_name,
          }),
      },
      textColumn("Database", "database_name"),
      numberColumn("Calls", "calls"),
      numberColumn("Errors", "errors"),
      ...[
        ["Total time", "total_ms"],
        ["p50", "p50_ms"],
        ["p99", "p99_ms"],
        ["Slowest", "max_ms"],
      ].map(([title, name]) => numberColumn(title, name, format.duration)),
    ],
    empty: empty("No procedure has been called since the nodes started.", BENCHMARK),
  });
  const sizes = (/** @type {Row[]} */ rows) =>
    bars(
      rows.map((row) => ({
        label: partitionLink(row.partition_id),
        value: row.bytes,
        text: format.bytes(row.bytes),
      })),
    );
  const partitions = panel("Partition sizes", query("activity/partitions", [], SIZES), sizes, {
    half: true,
  });
  return {
    title: "Activity",
    section: "activity",
    body: [procedures, hotKeysPanel(null), partitions, tablesPanel(null)],
  };
}

/** @returns {Page} */
export function procedurePage() {
  const source = query("activity/latencies", [param("database"), param("name")], PRESENT);
  const histogram = (/** @type {Row[]} */ rows) =>
    bars(
      rows.map((row) => ({
        label: `up to ${format.duration(row.le_ms)}`,
        value: row.calls,
        text: format.count(row.calls),
      })),
    );
  const body = panel("Calls by latency", source, histogram, {
    empty: empty("No call has been timed. Calls that wait for a change are left out."),
  });
  return {
    title: param("name") ?? "",
    section: "activity",
    trail: [link("Activity", "activity")],
    body,
  };
}
