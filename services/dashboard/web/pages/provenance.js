// Provenance: where the data of a file, job, message or row came from, and where it went.

import * as format from "../format.js";
import { param } from "../route.js";
import { identity, query } from "../store.js";
import { lineage, parts, shortName } from "../ui/lineage.js";
import { panel } from "../ui/panel.js";
import { listPanel, textColumn } from "../ui/table.js";
import { choiceFilter, code, empty, link, textFilter } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { consumersPanel } from "./consumers.js";

/** The queries return one more, which shows that edges are left out. */
const EDGES_SHOWN = 200;
const PARTIAL = "Paths through tables below the capture level “reads” are not shown.";
/** @type {QueryOptions} */
const SCAN = { every: 10_000, pace: "scan", presentOnly: true };
/** @type {[string, string][]} */
const WINDOWS = [
  ["", "Default window"],
  ["5 seconds", "Within 5 s of a read"],
  ["1 minute", "Within 1 min of a read"],
  ["1 hour", "Within 1 h of a read"],
];

/**
 * @param {string} node
 * @param {"upstream" | "downstream"} direction
 * @returns {View}
 */
function graphPanel(node, direction) {
  const isUpstream = direction === "upstream";
  const note = html`<p class="note">Only the nearest ${EDGES_SHOWN} edges are shown.</p>`;
  const draw = (/** @type {Row[]} */ edges) => [
    lineage(edges.slice(0, EDGES_SHOWN), isUpstream),
    edges.length > EDGES_SHOWN ? note : nothing,
    html`<p class="note">${PARTIAL}</p>`,
  ];
  const source = query(`provenance/${direction}`, [node, param("within")], SCAN);
  return panel(isUpstream ? "Upstream" : "Downstream", source, draw, {
    empty: empty(`No retained event leads ${isUpstream ? "to" : "from"} here. ${PARTIAL}`),
  });
}

/** @returns {View} */
function tablesPanel() {
  const forms = ["/PATH", "file:USER:/PATH", "job:ID", "message:QUEUE/ID", "row:TABLE:KEY"];
  return html`${listPanel("Captured tables", {
      query: "provenance/tables",
      params: (offset) => [offset],
      options: { presentOnly: true },
      columns: [
        textColumn("Table", "table_name"),
        textColumn("Level", "level"),
        textColumn("Omitted columns", "omitted"),
      ],
      empty: empty("No table is captured.", "dbos provenance enable{} TABLE"),
    })}
    <p class="note">
      To draw a lineage, open it from a job or a file, or enter a node above:
      ${forms.map((form, index) => html`${index > 0 ? ", " : ""}${code(form)}`)}.
    </p>`;
}

/**
 * A link to the page that shows the node itself, if there is one.
 * @param {string} node
 * @returns {View}
 */
function ownPage(node) {
  const [, user, path] = /^(?:file:(.*?):)?(\/.*)$/s.exec(node) ?? [];
  if (path) return link("Open the file", "files", { user: user ?? identity().rows?.[0].role, path });
  const [, pool, id] = /^job:(?:(-?\d+)\/)?(\d+)$/.exec(node) ?? [];
  if (id) return link("Open the job", "job", { pool, id });
  const [, workflow] = /^workflow:(.+)$/s.exec(node) ?? [];
  if (workflow) return link("Find the workflow", "workflows", { "find.workflows-list": workflow });
  const [, name] = /^message:(.*)\/[^/]*$/s.exec(node) ?? /^queue:(.+)$/s.exec(node) ?? [];
  if (!name || name.startsWith("mailbox:")) return nothing;
  return name.startsWith("topic:")
    ? link("Open the topic", "topic", { name: parts(name)[1] })
    : link("Open the queue", "queue", { name });
}

/**
 * @param {string} node
 * @returns {string}
 */
function title(node) {
  const name = shortName(node);
  return name === parts(node)[1] ? parts(node).join(" ").trim() : name;
}

/** @returns {Page} */
export function provenancePage() {
  const node = param("node");
  const field = html`<span class="wide">${textFilter("node", "Node, such as job:1 or /data/sales.csv")}</span>`;
  if (node === null)
    return {
      title: "Provenance",
      section: "provenance",
      actions: field,
      body: [consumersPanel(), tablesPanel()],
    };
  return {
    title: format.printable(title(node)),
    section: "provenance",
    trail: [link("Provenance", "provenance")],
    actions: [ownPage(node), field, choiceFilter("within", "Writes that count", WINDOWS)],
    body: [graphPanel(node, "upstream"), graphPanel(node, "downstream")],
  };
}
