// The review of one branch.

import * as format from "../format.js";
import { effectPanel, filePanels, firstPage, rowPanels, schemaPanel } from "../review/changes.js";
import { conflictCount, conflictPanels } from "../review/conflicts.js";
import { branchButton, reviewOf, reviews, startOver } from "../review/state.js";
import { href, param } from "../route.js";
import { query } from "../store.js";
import { panel, plainPanel } from "../ui/panel.js";
import { listPanel, textColumn } from "../ui/table.js";
import { badge, code, empty, link } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";

/** @typedef {import("../review/state.js").Review} Review */

const UNDEFINED_OBJECT = "42704";
/** @type {QueryOptions} */
const SCAN = { presentOnly: true, pace: "scan" };

/**
 * Only the branch of a review has inputs.
 * @param {Review} review
 * @returns {View}
 */
function inputPanel({ name }) {
  if (!query("branches/inputs", [name, 0, null], SCAN).rows?.length) return nothing;
  const place = (/** @type {Row} */ row) =>
    format.printable(row.path === null ? row.table_name : `${row.path} of ${row.user_name}`);
  return listPanel("Inputs that have changed since", {
    query: "branches/inputs",
    params: (offset) => [name, offset],
    options: SCAN,
    columns: [
      { title: "Table or file", kind: "text", cell: place },
      { title: "Key", kind: "text", cell: (row) => code(row.key) },
      textColumn("Reason", "reason"),
    ],
  });
}

/**
 * Merge is offered once the page lists all kinds of changes.
 * @param {Review} review
 * @returns {View[]}
 */
function buttons(review) {
  const name = format.printable(review.name);
  const done = () => location.assign(href("branches"));
  const conflicts = conflictCount(review).rows?.[0].conflicts;
  const lists = ["schema", "tables", "files", "effects"].map((list) => firstPage(review, list));
  const question = `Apply all changes of branch ${name} to the trunk?`;
  const warning = " It has conflicts, so that succeeds only if they are harmless.";
  return [
    conflicts ? badge(`${format.count(conflicts)} ${conflicts === 1 ? "conflict" : "conflicts"}`, "bad") : nothing,
    lists.every(({ rows }) => rows)
      ? branchButton("Merge", review, { change: "merge" }, { question: question + (conflicts ? warning : ""), done })
      : nothing,
    branchButton(
      "Drop",
      review,
      { change: "drop" },
      { danger: true, question: `Drop branch ${name} with all its changes?`, done },
    ),
  ];
}

/** @returns {Page} */
export function branchPage() {
  const name = param("name") ?? "";
  const frame = { title: name, section: "branches", trail: [link("Branches", "branches")] };
  const latest = query("branches/version", [name], { presentOnly: true, round: reviews });
  if (latest.error?.code === UNDEFINED_OBJECT) {
    const gone = empty("There is no such branch. It may have been merged or dropped.");
    return { ...frame, body: plainPanel("Branch", gone) };
  }
  const version = latest.rows?.[0].version;
  const review = reviewOf(name, version);
  if (!review) return { ...frame, body: panel("Branch", latest, () => nothing) };
  const isOutdated = version !== undefined && version !== review.version;
  const notice = html`<p class="banner" role="alert">
    The branch has changed since this page was loaded.
    <button class="primary" @click=${startOver}>Show its changes</button>
  </p>`;
  const hasConflicts = conflictCount(review).rows?.[0].conflicts > 0;
  return {
    ...frame,
    actions: isOutdated ? nothing : buttons(review),
    body: [
      isOutdated ? notice : nothing,
      hasConflicts ? conflictPanels(review) : nothing,
      schemaPanel(review),
      ...rowPanels(review),
      ...filePanels(review),
      effectPanel(review),
      inputPanel(review),
      hasConflicts ? nothing : conflictPanels(review),
    ],
  };
}
