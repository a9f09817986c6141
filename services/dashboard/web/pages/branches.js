// Branches, and what each has changed.

import * as format from "../format.js";
import { href, param } from "../route.js";
import { query } from "../store.js";
import { actionButton } from "../ui/actions.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, table, textColumn, timeColumn } from "../ui/table.js";
import { badge, code, empty, link } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { payload } from "./queues.js";

/** @type {QueryOptions} */
const OPTIONS = { presentOnly: true, pace: "scan" };

/** @type {Column} */
const CHANGE = {
  title: "Change",
  cell: ({ action }) =>
    badge(action, /^(delete|drop)/.test(action) ? "bad" : /^(insert|create)/.test(action) ? "good" : "busy"),
};

/** @type {Column} */
const TABLE_OR_FILE = {
  title: "Table or file",
  kind: "text",
  cell: (row) =>
    format.printable(row.path === null ? row.table_name : `${row.path} of ${row.user_name}`),
};

/** @returns {Page} */
export function branchesPage() {
  const branches = listPanel("Branches", {
    query: "branches/list",
    params: (offset) => [offset],
    options: { presentOnly: true },
    columns: [
      { title: "Branch", cell: (row) => link(row.name, "branch", { name: row.name }) },
      textColumn("Owner", "owner"),
      timeColumn("Created", "created_at"),
      { title: "Expires", cell: (row) => format.time(row.expires_at) },
      numberColumn("Size", "bytes", format.bytes),
    ],
    empty: empty("There are no branches.", "dbos branch create{} trial"),
  });
  return { title: "Branches", section: "branches", body: [branches] };
}

/**
 * @param {string} name
 * @returns {View[]}
 */
function rowPanels(name) {
  const tables = listPanel("Tables", {
    query: "branches/tables",
    params: (offset) => [name, offset],
    options: OPTIONS,
    columns: [
      {
        title: "Table",
        cell: (row) => link(row.table_name, "branch", { name, table: row.table_oid }),
      },
      textColumn("Database", "database_name"),
      numberColumn("Inserted", "inserted"),
      numberColumn("Updated", "updated"),
      numberColumn("Deleted", "deleted"),
    ],
    empty: empty("No row has changed."),
  });
  const all = query("branches/tables", [name, 0], OPTIONS).rows ?? [];
  const oid = param("table") ?? all[0]?.table_oid;
  if (!oid) return [tables];
  const chosen = all.find((row) => String(row.table_oid) === String(oid));
  const rows = listPanel(`Rows of ${format.printable(chosen?.table_name ?? "the table")}`, {
    query: "branches/rows",
    params: (offset) => [name, oid, offset],
    options: OPTIONS,
    columns: [
      CHANGE,
      { title: "At the base", kind: "text", cell: (row) => code(row.old_row) },
      { title: "In the branch", kind: "text", cell: (row) => code(row.new_row) },
    ],
  });
  return [tables, rows];
}

/**
 * What has changed of a file besides its name and size.
 * @param {Row} row
 * @returns {string}
 */
function details(row) {
  const facts = [];
  if (row.action === "renamed" && row.content_changed !== false) facts.push("written");
  if (row.action !== "created" && row.action !== "deleted") {
    for (const field of ["mode", "uid", "gid"]) {
      const [before, after] = [row[`old_${field}`], row[`new_${field}`]].map((value) =>
        value === null ? "unset" : Number(value).toString(field === "mode" ? 8 : 10),
      );
      if (before !== after) facts.push(`${field} ${before} to ${after}`);
    }
  }
  if (row.new_xattrs !== null) facts.push(`attributes ${row.old_xattrs} to ${row.new_xattrs}`);
  return format.printable(facts.join(", "));
}

/**
 * @param {string} name
 * @returns {View}
 */
function conflictPanel(name) {
  return listPanel("Conflicts", {
    query: "branches/conflicts",
    params: (offset) => [name, offset],
    options: OPTIONS,
    columns: [
      TABLE_OR_FILE,
      textColumn("Reason", "reason"),
      { title: "At the base", kind: "text", cell: (row) => code(row.base_row) },
      { title: "In the branch", kind: "text", cell: (row) => code(row.branch_row) },
      { title: "On the trunk", kind: "text", cell: (row) => code(row.trunk_row) },
    ],
    empty: empty("The trunk has changed nothing that the branch has changed."),
  });
}

/**
 * Only the branch of a review has inputs.
 * @param {string} name
 * @returns {View}
 */
function inputPanel(name) {
  if (!query("branches/inputs", [name, 0], OPTIONS).rows?.length) return nothing;
  return listPanel("Inputs that have changed since", {
    query: "branches/inputs",
    params: (offset) => [name, offset],
    options: OPTIONS,
    columns: [
      TABLE_OR_FILE,
      { title: "Key", kind: "text", cell: (row) => code(row.key) },
      textColumn("Reason", "reason"),
    ],
  });
}

/**
 * @param {string} name
 * @returns {View[]}
 */
function filePanels(name) {
  const files = listPanel("Files", {
    query: "branches/files",
    params: (offset) => [name, offset],
    options: OPTIONS,
    columns: [
      CHANGE,
      {
        title: "Path",
        kind: "text",
        cell: ({ type, path, old_path, user_name }) =>
          type === "directory"
            ? format.printable(`${path}/`)
            : link(path, "branch", { name, user: user_name, path, from: old_path }),
      },
      textColumn("Renamed from", "old_path"),
      textColumn("User", "user_name"),
      numberColumn("Size before", "old_size", format.bytes),
      numberColumn("Size after", "new_size", format.bytes),
      { title: "Other changes", kind: "text", cell: details },
    ],
    empty: empty("No file has changed."),
  });
  const path = param("path");
  if (path === null) return [files];
  const line = (/** @type {Row} */ { line }) =>
    html`<div data-sign=${line[0]}>${format.printable(line)}</div>`;
  const slash = path.lastIndexOf("/");
  const trunk = query("console/databases", [], OPTIONS).rows?.find((row) => row.is_default);
  const statement = {
    params: [param("user"), path.slice(0, slash) || "/", path.slice(slash + 1), String(2 ** 20)],
    options: { database: `${trunk?.name ?? "dbos"}@${name}` },
  };
  const diff = panel(
    `Changes of ${format.printable(path)}`,
    query("branches/file_diff", [name, param("user"), param("from") ?? path, path], OPTIONS),
    (rows) => html`<pre class="diff">${rows.map(line)}</pre>`,
    { statement, empty: empty("The content is the same, is not text, or has more than 1 MiB.") },
  );
  return [files, diff];
}

/** @returns {Page} */
export function branchPage() {
  const name = param("name") ?? "";
  const effects = listPanel("At the merge", {
    query: "branches/effects",
    params: (offset) => [name, offset],
    options: OPTIONS,
    columns: [
      textColumn("Action", "action"),
      textColumn("Target", "target"),
      {
        title: "Payload or command",
        kind: "text",
        cell: (row) => (row.payload === null ? code(row.command) : payload(row)),
      },
    ],
    empty: empty("No message or job waits for the merge."),
  });
  const schema = query("branches/schema", [name], OPTIONS);
  /** @type {Column[]} */
  const columns = [
    CHANGE,
    textColumn("Object", "object"),
    { title: "Definition", kind: "text", cell: (row) => code(row.differences) },
  ];
  const objects = schema.rows?.length
    ? panel("Schema", schema, (rows) => table(columns, rows))
    : nothing;
  const done = () => location.assign(href("branches"));
  const merge = actionButton(
    "Merge",
    { action: "merge_branch", branch: name },
    { question: `Apply all changes of branch ${name} to the trunk?`, done },
  );
  const drop = actionButton(
    "Drop",
    { action: "drop_branch", branch: name },
    { danger: true, question: `Drop branch ${name} with all its changes?`, done },
  );
  return {
    title: name,
    section: "branches",
    trail: [link("Branches", "branches")],
    actions: [merge, drop],
    body: [
      objects,
      ...rowPanels(name),
      ...filePanels(name),
      effects,
      inputPanel(name),
      conflictPanel(name),
    ],
  };
}
