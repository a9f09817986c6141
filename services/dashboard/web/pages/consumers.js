// The consumers of provenance events, which stop all captured writes if they fall too far behind.

import * as format from "../format.js";
import { query } from "../store.js";
import { panel } from "../ui/panel.js";
import { numberColumn, table, textColumn } from "../ui/table.js";
import { badge, empty } from "../ui/widgets.js";

const WARNING_PERCENT = 50;

/** @returns {Query} */
function consumers() {
  return query("provenance/consumers", [], { presentOnly: true, every: 5000 });
}

/**
 * @param {Row} consumer
 * @returns {View}
 */
function state({ is_full: isFull, held_percent: percent }) {
  if (isFull) return badge("writes are refused", "bad");
  return percent >= WARNING_PERCENT ? badge("behind", "warn") : badge("healthy");
}

/** @returns {View} */
export function consumersPanel() {
  /** @type {Column[]} */
  const columns = [
    textColumn("Consumer", "consumer"),
    { title: "State", cell: state },
    numberColumn("Held back", "held_bytes", format.bytes),
    numberColumn("Share of the limit", "held_percent", (percent) => `${percent} %`),
  ];
  return panel("Consumers", consumers(), (rows) => table(columns, rows), {
    empty: empty("No consumer holds events back."),
  });
}
