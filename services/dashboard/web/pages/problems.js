// What needs attention, from `dbos.problems`.

import { printable } from "../format.js";
import { href } from "../route.js";
import { query, server } from "../store.js";
import { INSUFFICIENT_PRIVILEGE, NOT_INSTALLED } from "../ui/panel.js";
import { listPanel, timeColumn } from "../ui/table.js";
import { badge, code, nodeLink, withCode } from "../ui/widgets.js";
import { html, nothing } from "../vendor/lit-html.min.js";

/**
 * A fix is a command, or a sentence with commands between backticks.
 * @param {Row} problem
 * @returns {View}
 */
function explanation({ subject, node_id: node, cause, fix }) {
  return html`<p>
      <strong>${printable(subject ?? "")}</strong>: ${printable(cause ?? "")}
      ${node === null ? nothing : html`(${nodeLink(node)})`}
    </p>
    <p>
      <span class="muted">Fix:</span>
      ${fix?.includes("`") && !fix.startsWith("dbos ") ? withCode(printable(fix)) : code(fix)}
    </p>`;
}

/**
 * For the header of every page. A role that may not read the problems sees nothing.
 * @returns {View}
 */
export function problemCount() {
  const { rows, error } = query("cluster/problem_count", [], { presentOnly: true, every: 5000 });
  if (error && ![INSUFFICIENT_PRIVILEGE, ...NOT_INSTALLED].includes(error.code ?? ""))
    return html`<span class="badge bad" title=${error.message}>problems unknown</span>`;
  const count = Number(rows?.[0].problems ?? 0);
  if (count === 0) return nothing;
  const text = count === 1 ? "1 problem" : `${count} problems`;
  return html`<a href=${href("cluster", { at: null })}>${badge(text, "bad")}</a>`;
}

/** @returns {View} */
export function problemsPanel() {
  return listPanel("Problems", {
    query: "cluster/problems",
    params: (offset) => [offset],
    options: { presentOnly: true, every: 5000 },
    tools: server.flags
      ? html`<span class="muted">Add <code>${server.flags.trim()}</code> to each command.</span>`
      : nothing,
    columns: [
      { title: "Problem", cell: (row) => badge(row.kind, "bad") },
      { title: "Cause and fix", kind: "text", cell: explanation },
      timeColumn("Noticed by this node", "since"),
    ],
    empty: html`<p class="padded">${badge("healthy")} Nothing needs attention.</p>`,
  });
}
