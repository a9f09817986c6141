// Selects the moment that all pages show.

import * as format from "../format.js";
import { change, moment } from "../route.js";
import { identity, presentTime, server, shownTime, snapshots } from "../store.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { valueOf } from "./widgets.js";

/** A little less than the nodes' default `history_window_s`. The date field reaches further. */
const REACH_S = 280;

/**
 * @param {number} ms
 * @returns {void}
 */
function select(ms) {
  change({ at: ms < presentTime() - 500 ? new Date(ms).toISOString() : null });
}

/** @returns {View} */
function snapshotChoice() {
  const names = snapshots().map(({ name }) => String(name));
  if (names.length === 0) return nothing;
  const choose = (/** @type {Event} */ event) => change({ at: valueOf(event) || null });
  return html`<select aria-label="Snapshot" @change=${choose}>
    <option value="" .selected=${!names.includes(moment() ?? "")}>Snapshot…</option>
    ${names.map((name) => html`<option .selected=${name === moment()}>${name}</option>`)}
  </select>`;
}

/** @returns {View} */
function liveness() {
  const { rows, error, isUnreachable } = identity();
  if (!server.isReachable) return html`<span class="badge bad">Dashboard offline</span>`;
  if (rows) return html`<span class="badge good">Live</span>`;
  if (!error) return html`<span class="badge plain">Connecting</span>`;
  const state = isUnreachable ? "Cluster unreachable" : "Not live";
  return html`<span class="badge bad" title=${error.message}>${state}</span>`;
}

/** @returns {View} */
export function timeControl() {
  const isPast = moment() !== null;
  const offset = isPast ? Math.round((shownTime() - presentTime()) / 1000) : 0;
  const slide = (/** @type {Event} */ event) =>
    select(presentTime() + Number(valueOf(event)) * 1000);
  const enter = (/** @type {Event} */ event) =>
    valueOf(event) && select(new Date(valueOf(event)).getTime());
  return html`<div class="time ${isPast ? "past" : ""}" role="group" aria-label="Time">
    ${snapshotChoice()}
    <button title="Ten seconds earlier" @click=${() => select(shownTime() - 10_000)}>−10 s</button>
    <input
      type="range"
      aria-label="Seconds before now"
      min=${-REACH_S}
      max="0"
      .value=${String(offset)}
      @change=${slide}
    />
    ${
      isPast
        ? html`<input
              type="datetime-local"
              step="1"
              aria-label="Moment"
              .value=${format.localIso(shownTime())}
              @change=${enter}
            />
            <button class="primary" @click=${() => change({ at: null })}>Back to live</button>`
        : liveness()
    }
  </div>`;
}
