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
 * @param {Row} store
 * @returns {View}
 */
function storeState({ problems }) {
  const line = (/** @type {string[]} */ [kind, cause]) =>
    html`<p>${badge(kind.replace("backup_", ""), "bad")} ${format.printable(cause)}</p>`;
  return problems === null ? badge("healthy") : JSON.parse(problems).map(line);
}

/**
 * A failed verification does not say which backups are whole.
 * @param {Row} row A backup or a period.
 * @param {View} otherwise
 * @returns {View}
 */
function unlessDamaged({ damage, finding }, otherwise) {
  const cause = damage ?? (finding && `The verification of its store has failed: ${finding}`);
  return cause ? html`${badge("damaged", "bad")} ${format.printable(cause)}` : otherwise;
}

/** @returns {Page} */
export function backupsPage() {
  /** @type {(cell: (row: Row) => View) => Column} */
  const state = (cell) => ({ title: "State", kind: "text", cell });
  /** @type {Column} */
  const kind = { title: "Kind", cell: (row) => (row.is_continuous ? "continuous" : "snapshot") };
  const stores = backupPanel(
    "Stores",
    "stores",
    [
      kind,
      state(storeState),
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
      state((row) => (row.kind === "gap" ? badge("gap", "bad") : unlessDamaged(row, badge("covered", "good")))),
      timeColumn("From", "starts_at"),
      timeColumn("To", "ends_at"),
    ],
    empty("No time can be restored from a watched store."),
  );
  const backups = backupPanel(
    "Backups",
    "list",
    [
      numberColumn("Number", "number"),
      kind,
      state((row) => unlessDamaged(row, badge("healthy"))),
      timeColumn("Taken", "taken_at"),
    ],
    empty("The watched stores hold no backup."),
  );
  return { title: "Backups", section: "backups", body: [stores, periods, backups] };
}
