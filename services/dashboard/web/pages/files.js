// The file system: users, directories, previews and space.

import * as format from "../format.js";
import { changed, param } from "../route.js";
import { query } from "../store.js";
import { bars } from "../ui/chart.js";
import { downloadButton } from "../ui/download.js";
import { panel, plainPanel } from "../ui/panel.js";
import { listPanel, numberColumn, textColumn, timeColumn } from "../ui/table.js";
import { code, empty, facts, link, notPermitted } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";

const FIRST_FILE = "echo hello | dbos fs put{} - /hello.txt";
/** @type {QueryOptions} */
const SCAN = { every: 10_000, pace: "scan" };
const SHARED = "A share leaves out private files and directories.";
const BINARY_BYTES_SHOWN = 4096;

/**
 * @param {Row} row
 * @returns {string}
 */
function space({ bytes, files }) {
  return `${format.bytes(bytes)} in ${format.count(files)} ${files === 1 ? "file" : "files"}`;
}

/** @returns {View[]} */
function users() {
  const userLink = (/** @type {Row} */ row) =>
    link(row.user_name, "files", { user: row.user_name });
  const list = listPanel("Users", {
    query: "files/users",
    key: ["user_name", ""],
    params: (after) => [after],
    half: true,
    columns: [
      { title: "User", kind: "text", cell: userLink },
      numberColumn("Quota", "limit_bytes", format.bytes),
    ],
    empty: empty("Nobody has stored a file yet.", FIRST_FILE),
  });
  const chart = (/** @type {Row[]} */ rows) =>
    bars(rows.map((row) => ({ label: userLink(row), value: row.bytes, text: space(row) })));
  return [
    list,
    panel("Space by user", query("files/space_by_user", [], SCAN), chart, {
      half: true,
      empty: empty("There are no files.", FIRST_FILE),
    }),
  ];
}

/**
 * @param {string} user
 * @param {string} path
 * @param {string} home
 * @param {boolean} seesAll False if the tree is only shared with the role.
 * @returns {View[]}
 */
function directory(user, path, home, seesAll) {
  const entries = listPanel("Entries", {
    query: "files/list",
    key: ["name", ""],
    params: (after) => [user, path, home, after],
    columns: [
      {
        title: "Name",
        kind: "text",
        cell: (row) =>
          link(row.name + (row.type === "directory" ? "/" : ""), "files", { user, path: row.path }),
      },
      textColumn("Type", "type"),
      {
        title: "Size",
        kind: "number",
        cell: (row) => (row.type === "directory" ? "–" : format.bytes(row.size)),
      },
      { title: "Mode", cell: (row) => html`<code>${format.permissions(row.mode)}</code>` },
      timeColumn("Modified", "modified_at"),
    ],
    empty: !seesAll ? empty(`No entry is shown. ${SHARED}`) : empty(
      "This directory is empty.",
      `echo hello | dbos fs put{} ${format.commandLine(JSON.stringify([`--user=${user}`, "-", `${path === "/" ? "" : path}/hello.txt`]))}`,
    ),
  });
  const label = (/** @type {Row} */ { name }) =>
    name
      ? link(`${name}/`, "files", { user, path: `${path === "/" ? "" : path}/${name}` })
      : "files in this directory";
  const chart = (/** @type {Row[]} */ rows) =>
    bars(rows.map((row) => ({ label: label(row), value: row.bytes, text: space(row) })));
  return [
    entries,
    panel(
      "Space by directory",
      query("files/space_by_directory", [user, path, home], SCAN),
      chart,
      { empty: empty("There are no files below this directory.") },
    ),
  ];
}

/**
 * Content is always text or a hex dump, whatever its type.
 * @param {Row[]} blocks
 * @returns {View}
 */
function preview(blocks) {
  const data = new Uint8Array(blocks[0].shown_bytes);
  for (const { first_byte: first, data: block } of blocks) {
    data.set(format.fromBase64(block).subarray(0, data.length - first), first);
  }
  const text = format.asText(data);
  const shown = text === null ? Math.min(data.length, BINARY_BYTES_SHOWN) : data.length;
  return html`<pre class="log" tabindex="0">${text ?? format.hexDump(data.subarray(0, shown))}</pre>
    ${shown < blocks[0].size ? html`<p class="note">The first ${format.bytes(shown)} of ${format.bytes(blocks[0].size)}.</p>` : nothing}`;
}

/**
 * @param {Row[]} rows
 * @returns {View}
 */
function attributes([file]) {
  return facts([
    ["Type", file.type],
    ["Size", format.bytes(file.size)],
    ["Stored", format.bytes(file.used_bytes)],
    ["Mode", code(format.permissions(file.mode))],
    ["Owner", file.owner === null ? null : `${file.owner}:${file.group_id}`],
    ["Links", file.links],
    ["Created", format.time(file.created_at)],
    ["Modified", format.time(file.modified_at)],
  ]);
}

/**
 * Provenance records each read of a file's content, so the page reads it only on request, and once for
 * each version.
 * @param {Row} file
 * @param {Param[]} key
 * @param {string} path
 * @returns {View}
 */
function contentPanel({ type, inode, size, modified_at: modified }, key, path) {
  if (!["file", "symlink"].includes(type)) return nothing;
  const title = type === "file" ? "Preview" : "Target of the link";
  const download =
    type === "file" ? downloadButton({ kind: "file", user: key[0], path }, String(key.at(-1))) : nothing;
  if (!param("content")) {
    const show = html`<a href=${changed({ content: "shown" })}>Show the content</a>`;
    return plainPanel(title, html`<div class="padded buttons">${show}${download}</div>`);
  }
  const source = query("files/preview", key, { version: `${inode} ${size} ${modified}` });
  return panel(title, source, preview, { empty: empty("This file is empty."), tools: download });
}

/**
 * @param {string} user
 * @param {string[]} names The path's components.
 * @returns {View}
 */
function entry(user, names) {
  const owner = query("files/home", [user], { every: 10_000 });
  const home = owner.rows?.[0]?.home;
  if (home === undefined) return panel("User", owner, () => empty("There is no such user."));
  const rights = owner.rows?.[0].is_restricted ? query("files/rights", [user, home], { every: 10_000 }) : null;
  if (rights && !rights.rows?.[0].may_read)
    return panel("Files", rights, () => notPermitted("Their owner can share them with `dbos fs share`."));
  const seesAll = rights?.rows?.[0].is_owner ?? true;
  if (names.length === 0) return directory(user, "/", home, seesAll);
  const key = [user, `/${names.slice(0, -1).join("/")}`, home, names.at(-1)];
  const source = query("files/show", key);
  const type = source.rows?.[0]?.type;
  if (type === "directory") return directory(user, `/${names.join("/")}`, home, seesAll);
  return [
    panel("Attributes", source, attributes, {
      empty: empty(seesAll ? "There is no such file." : `No such file is shown. ${SHARED}`),
      tools: link("Lineage", "provenance", { node: `file:${user}:/${names.join("/")}` }),
    }),
    source.rows?.[0] ? contentPanel(source.rows[0], key, `/${names.join("/")}`) : nothing,
  ];
}

/** @returns {Page} */
export function filesPage() {
  const user = param("user");
  if (user === null) return { title: "Files", section: "files", body: users() };
  const names = (param("path") ?? "").split("/").filter(Boolean);
  const parents = [user, ...names]
    .slice(0, -1)
    .map((name, depth) =>
      link(name, "files", { user, path: `/${names.slice(0, depth).join("/")}` }),
    );
  return {
    title: names.at(-1) ?? user,
    section: "files",
    trail: [link("Files", "files"), ...parents],
    body: entry(user, names),
  };
}
