// The conflicts of a branch with the trunk, and the buttons that resolve them.

import * as format from "../format.js";
import { changed, param } from "../route.js";
import { query, redraw } from "../store.js";
import { panel } from "../ui/panel.js";
import { listPanel, positionName } from "../ui/table.js";
import { code, empty, withCode } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { comparison } from "./columns.js";
import { branchButton } from "./state.js";

/** @typedef {import("./state.js").Review} Review */

const TITLES = ["At the base", "In the branch", "On the trunk"];

/**
 * Their number and digest. Unlike the branch's own changes, they follow the trunk.
 * @param {Review} review
 * @returns {Query}
 */
export function conflictCount({ name }) {
  return query("branches/conflict_count", [name], { presentOnly: true });
}

/**
 * A choice holds for a whole table, or for a path.
 * @param {Review} review
 * @param {Row} conflict
 * @returns {View}
 */
function sideChoice({ sides }, { path, table_name: table }) {
  const part = path ?? table;
  const button = (/** @type {"branch" | "trunk"} */ side) => {
    const toggle = () => {
      if (sides.get(part) === side) sides.delete(part);
      else sides.set(part, side);
      redraw();
    };
    const title = path === null ? "For all conflicts of the tables with this name" : nothing;
    return html`<button aria-pressed=${sides.get(part) === side} title=${title} @click=${toggle}>
      Keep ${side}
    </button>`;
  };
  return html`<div class="buttons">${button("branch")}${button("trunk")}</div>`;
}

/**
 * @param {Review} review
 * @param {string} digest
 * @returns {View[]}
 */
function resolveButtons(review, digest) {
  /** @type {(label: string, rest: string, how: string) => View} */
  const button = (label, rest, how) => {
    const taken = (/** @type {string} */ side) => [
      ...[...review.sides].filter(([, chosen]) => chosen === side).map(([part]) => part),
      ...(rest === side ? ["all"] : []),
    ];
    const resolution = {
      change: "rebase",
      conflicts: digest,
      combine: rest === "combine",
      take_branch: taken("branch"),
      take_trunk: taken("trunk"),
    };
    const question = `Move the branch onto today's trunk? ${how} The trunk changes only at the merge.`;
    return branchButton(label, review, resolution, { question });
  };
  const unless = review.sides.size > 0 ? ", unless you have chosen the other side" : "";
  return [
    button(
      "Combine",
      "combine",
      "Changes of different columns and lines are combined. Any other conflict needs a chosen side.",
    ),
    button("Take branch", "branch", `Each conflict gets the branch's version${unless}.`),
    button("Take trunk", "trunk", `Each conflict gets the trunk's version${unless}.`),
  ];
}

/**
 * @param {Review} review
 * @param {string} digest
 * @returns {View}
 */
function textsPanel({ name, version }, digest) {
  const path = param("conflict");
  if (path === null) return nothing;
  const line = (/** @type {Row} */ row) => {
    const text = format.printable(row.line);
    return html`<div data-number=${row.number}>${row.is_changed ? html`<mark>${text}</mark>` : text}</div>`;
  };
  const body = (/** @type {Row[]} */ rows) =>
    html`<div class="sides">
      ${["base", "branch", "trunk"].map((side, index) => {
        const lines = rows.filter((row) => row.side === side);
        return html`<div role="group" aria-label=${TITLES[index]}>
          <h3 class="label">${TITLES[index]}</h3>
          ${lines.length > 0 ? html`<pre class="diff">${lines.map(line)}</pre>` : empty("Empty, missing or as at the base.")}
        </div>`;
      })}
    </div>`;
  const options = { presentOnly: true, version: version + digest };
  const source = query("branches/file_sides", [name, param("owner"), path], options);
  return panel(`Versions of ${format.printable(path)}`, source, body, {
    statement: { sql: undefined },
    empty: empty("The content is the same, is not text, or has more than 1 MiB."),
  });
}

/**
 * @param {Review} review
 * @returns {View}
 */
export function conflictPanels(review) {
  const count = conflictCount(review);
  const { conflicts, digest, has_sides: hasSides } = count.rows?.[0] ?? {};
  const none = empty("The trunk has changed nothing that the branch has changed.");
  if (!conflicts) return panel("Conflicts", count, () => none);
  const position = positionName("branches/conflicts");
  const versions = (/** @type {Row} */ { key, path, user_name: owner, columns }) => {
    if (key === null)
      return withCode(`No side can be taken. Undo the change with \`dbos sql --branch ${review.name}\`, or repeat it in a new branch.`);
    const address = changed({ conflict: path, owner, [position]: param(position) });
    return [comparison(columns, TITLES), path === null ? nothing : html`<a href=${address}>Show the three texts</a>`];
  };
  const list = listPanel("Conflicts", {
    query: "branches/conflicts",
    params: (offset) => [review.name, offset],
    options: { presentOnly: true, version: review.version + digest },
    tools: hasSides ? resolveButtons(review, digest) : nothing,
    columns: [
      {
        title: "Table or file",
        cell: (row) =>
          html`<p>${format.printable(row.path === null ? `${row.table_name} in ${row.database_name}` : `${row.path} of ${row.user_name}`)}</p>
            ${row.path === null && row.key !== null ? code(row.key) : nothing}
            <p class="muted">${format.printable(row.reason)}</p>`,
      },
      { title: "Versions", kind: "text", cell: versions },
      { title: "Choice", cell: (row) => (hasSides ? sideChoice(review, row) : nothing) },
    ],
    empty: none,
  });
  return [list, textsPanel(review, digest)];
}
