// The watched stores of backups, and what they can restore.

import * as format from "../format.js";
import { listPanel, numberColumn, textColumn, timeColumn } from "../ui/table.js";
import { badge, empty } from "../ui/widgets.js";
import { html } from "../vendor/lit-html.min.js";

/**
 * @param {string} title
 * @param {string} name
 * @param {Column[]} columns
 * @param {View} none
 * @returns {View}
 */
function backupPanel(title, name, columns, none) {
  return listPanel(title, {
    query: `backups/${name}`,
    params: (offset) => [offset],
    options: { presentOnly: true, every: 5000 },
    columns: [{ ...textColumn("Store", "store"), kind: "text" }, ...columns],
    empty: none,
    uninstalled: none,
  });
}

/**
 * @param {Row} row
 * @returns {View}
 */
function health({ failure, damage, is_old: isOld }) {
  if (failure) return html`${badge("failed")} ${format.printable(failure)}`;
  if (damage) return html`${badge("damaged", "bad")} ${format.printable(damage)}`;
  return isOld ? badge("old", "warn") : badge("healthy");
}

/** @returns {Page} */
export function backupsPage() {
  /** @type {Column} */
  const state = { title: "State", kind: "text", cell: health };
  /** @type {Column} */
  const kind = { title: "Kind", cell: (row) => (row.is_continuous ? "continuous" : "snapshot") };
  const stores = backupPanel(
    "Stores",
    "stores",
    [
      kind,
      state,
      timeColumn("Backed up to", "backed_up_at"),
      numberColumn("Allowed age", "age_max_s", format.seconds),
    ],
    empty(
      "No store is watched. A backup with --max-age or --continuous appears here.",
      "dbos backup create{} DIRECTORY --max-age 1d",
    ),
  );
  const periods = backupPanel(
    "Restorable times",
    "periods",
    [
      { title: "State", cell: (row) => badge(row.kind, row.kind === "gap" ? "bad" : "good") },
      timeColumn("From", "starts_at"),
      timeColumn("To", "ends_at"),
    ],
    empty("No time can be restored from a watched store."),
  );
  const backups = backupPanel(
    "Backups",
    "list",
    [numberColumn("Number", "number"), kind, state, timeColumn("Taken", "taken_at")],
    empty("The watched stores hold no backup."),
  );
  return { title: "Backups", section: "backups", body: [stores, periods, backups] };
}
