// The quotas of roles, and how much of each is used.

import * as format from "../format.js";
import { listPanel, textColumn } from "../ui/table.js";
import { empty, meter } from "../ui/widgets.js";

const WARNING_SHARE = 0.8;
/** The quotas that count bytes. */
const SIZES = ["statement_memory", "storage"];

/**
 * @param {string} title
 * @param {string} name
 * @returns {Column}
 */
function amountColumn(title, name) {
  const cell = (/** @type {Row} */ row) =>
    row.quota === "statement_timeout"
      ? format.duration(row[name])
      : (SIZES.includes(row.quota) ? format.bytes : format.count)(row[name]);
  return { title, kind: "number", cell };
}

/**
 * @param {Row} row
 * @returns {View}
 */
function share({ quota, used, limit_value: limit }) {
  if (used === null || quota === "priority") return "–";
  const colour = used >= limit ? "bad" : used >= WARNING_SHARE * limit ? "warn" : "good";
  return meter([[Math.min(used, limit), colour]], limit);
}

/**
 * @param {string} title
 * @param {string} name
 * @param {Column[]} scope
 * @returns {View}
 */
function quotaPanel(title, name, scope) {
  return listPanel(title, {
    query: `quotas/${name}`,
    params: (offset) => [offset],
    options: { presentOnly: true, every: 5000 },
    columns: [
      textColumn("Role", "role_name"),
      ...scope,
      textColumn("Quota", "quota"),
      amountColumn("Used", "used"),
      amountColumn("Limit", "limit_value"),
      { title: "Share", cell: share },
    ],
    empty: empty("No role has such a quota."),
  });
}

/** @returns {Page} */
export function quotasPage() {
  const body = [
    quotaPanel("Database", "roles", []),
    quotaPanel("Jobs", "jobs", [textColumn("Pool", "pool")]),
  ];
  return { title: "Quotas", section: "quotas", body };
}
