// The list of branches.

import * as format from "../format.js";
import { listPanel, numberColumn, textColumn, timeColumn } from "../ui/table.js";
import { empty, link } from "../ui/widgets.js";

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
