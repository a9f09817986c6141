// What a branch has changed: definitions, rows, files, and what waits for its merge.

import * as format from "../format.js";
import { payload } from "../pages/queues.js";
import { changed, param } from "../route.js";
import { query } from "../store.js";
import { panel } from "../ui/panel.js";
import { listPanel, numberColumn, positionName, textColumn } from "../ui/table.js";
import { badge, code, empty } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { comparison } from "./columns.js";
import { branchButton, pinned } from "./state.js";

/** @typedef {import("./state.js").Review} Review */

/** @type {Column} */
const CHANGE = {
  title: "Change",
  cell: ({ action }) =>
    badge(action, /^(delete|drop)/.test(action) ? "bad" : /^(insert|create)/.test(action) ? "good" : "busy"),
};

/**
 * The first page of a list of changes.
 * @param {Review} review
 * @param {string} list
 * @returns {Query}
 */
export function firstPage(review, list) {
  return query(`branches/${list}`, [review.name, 0, null], pinned(review));
}

/**
 * @param {Review} review
 * @param {string} part A table or a path.
 * @returns {View}
 */
function revertButton(review, part) {
  const question = `Discard the branch's changes of ${format.printable(part)}${part.startsWith("/") ? " and below it, in every user's tree" : ""}?`;
  return branchButton("Revert", review, { change: "revert", part }, { question });
}

/**
 * @param {Review} review
 * @returns {View}
 */
export function schemaPanel(review) {
  if (firstPage(review, "schema").rows?.length === 0) return nothing;
  return listPanel("Schema", {
    query: "branches/schema",
    params: (offset) => [review.name, offset],
    options: pinned(review),
    columns: [
      CHANGE,
      textColumn("Object", "object"),
      { title: "Definition", kind: "text", cell: (row) => code(row.differences) },
    ],
  });
}

/**
 * @param {Review} review
 * @returns {View[]}
 */
export function rowPanels(review) {
  const address = (/** @type {Row} */ row) =>
    changed({ table: row.table_oid, of: row.table_name, [positionName("branches/rows")]: null });
  const tables = listPanel("Tables", {
    query: "branches/tables",
    params: (offset) => [review.name, offset],
    options: pinned(review),
    columns: [
      {
        title: "Table",
        cell: (row) => html`<a href=${address(row)}>${format.printable(row.table_name)}</a>`,
      },
      textColumn("Database", "database_name"),
      numberColumn("Inserted", "inserted"),
      numberColumn("Updated", "updated"),
      numberColumn("Deleted", "deleted"),
      { title: "Action", cell: (row) => (row.is_revertible ? revertButton(review, row.table_name) : nothing) },
    ],
    empty: empty("No row has changed."),
  });
  const all = firstPage(review, "tables").rows ?? [];
  if (all.length === 0) return [tables];
  const oid = param("table") ?? all[0].table_oid;
  const name = all.find((row) => String(row.table_oid) === String(oid))?.table_name ?? param("of");
  const rows = listPanel(`Rows of ${format.printable(name ?? "the table")}`, {
    query: "branches/rows",
    params: (offset) => [review.name, oid, offset],
    options: pinned(review),
    columns: [
      CHANGE,
      { title: "Key", cell: (row) => code(row.key) },
      {
        title: "Values",
        kind: "text",
        cell: (row) => comparison(row.columns, ["At the base", "In the branch"]),
      },
    ],
    empty: empty("No row of this table has changed."),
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
 * @param {Review} review
 * @param {string} path
 * @returns {View}
 */
function diffPanel(review, path) {
  const line = (/** @type {Row} */ { line }) =>
    html`<div data-sign=${line[0]}>${format.printable(line)}</div>`;
  const slash = path.lastIndexOf("/");
  const databases = query("console/databases", [], pinned(review)).rows;
  const statement = {
    params: [param("user"), path.slice(0, slash) || "/", path.slice(slash + 1), String(2 ** 20)],
    options: { database: `${databases?.find((row) => row.is_default)?.name ?? "dbos"}@${review.name}` },
  };
  const params = [review.name, param("user"), param("from") ?? path, path];
  return panel(
    `Changes of ${format.printable(path)}`,
    query("branches/file_diff", params, pinned(review)),
    (rows) => html`<pre class="diff">${rows.map(line)}</pre>`,
    { statement, empty: empty("The content is the same, is not text, or has more than 1 MiB.") },
  );
}

/**
 * @param {Review} review
 * @returns {View[]}
 */
export function filePanels(review) {
  const position = positionName("branches/files");
  const pathLink = (/** @type {Row} */ { type, path, old_path: from, user_name: user }) =>
    type === "directory"
      ? format.printable(`${path}/`)
      : html`<a href=${changed({ user, path, from, [position]: param(position) })}>${format.printable(path)}</a>`;
  const files = listPanel("Files", {
    query: "branches/files",
    params: (offset) => [review.name, offset],
    options: pinned(review),
    columns: [
      CHANGE,
      { title: "Path", kind: "text", cell: pathLink },
      textColumn("Renamed from", "old_path"),
      textColumn("User", "user_name"),
      numberColumn("Size before", "old_size", format.bytes),
      numberColumn("Size after", "new_size", format.bytes),
      { title: "Other changes", kind: "text", cell: details },
      { title: "Action", cell: (row) => revertButton(review, row.path) },
    ],
    empty: empty("No file has changed."),
  });
  const path = param("path");
  return [files, path === null ? nothing : diffPanel(review, path)];
}

/**
 * @param {Review} review
 * @returns {View}
 */
export function effectPanel(review) {
  return listPanel("At the merge", {
    query: "branches/effects",
    params: (offset) => [review.name, offset],
    options: pinned(review),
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
}
