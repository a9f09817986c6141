// Small elements that many pages use.

import * as format from "../format.js";
import { change, href, param, pool } from "../route.js";
import { server, shownTime } from "../store.js";
import { html, nothing } from "../vendor/lit-html.min.js";

/** The states of each colour. Any other state is grey. */
const TONES = {
  good: ["succeeded", "success", "healthy", "live", "ready", "node_reachable", "node_started"],
  busy: ["running", "leased", "updating", "scaling", "election"],
  warn: [
    "paused",
    "degraded",
    "draining",
    "delayed",
    "blocked",
    "unhealthy",
    "rollback",
    "failover",
    "consumer_behind",
  ],
  bad: [
    "failed",
    "aborted",
    "error",
    "lost",
    "down",
    "no leader",
    "node_unreachable",
    "max_recovery_attempts_exceeded",
  ],
};

/**
 * @param {string} state
 * @returns {string}
 */
export function tone(state) {
  const name = String(state).toLowerCase();
  return Object.entries(TONES).find(([, states]) => states.includes(name))?.[0] ?? "plain";
}

/**
 * @param {string} state
 * @param {string} colour
 * @returns {View}
 */
export function badge(state, colour = tone(state)) {
  return html`<span class="badge ${colour}"
    >${String(state).toLowerCase().replaceAll("_", " ")}</span
  >`;
}

/**
 * @param {Param} text
 * @param {string} page
 * @param {Params} params
 * @returns {View}
 */
export function link(text, page, params = {}) {
  if (text === null || text === undefined) return "–";
  return html`<a href=${href(page, params)}>${format.printable(String(text))}</a>`;
}

/**
 * @param {number | null} id
 * @param {Param} text
 * @returns {View}
 */
export function jobLink(id, text = id) {
  return link(text, "job", { pool: pool(), id });
}

/**
 * @param {number | null} id
 * @returns {View}
 */
export function nodeLink(id) {
  return link(id === null ? null : `node ${id}`, "node", { id });
}

/**
 * @param {number | null} id
 * @returns {View}
 */
export function partitionLink(id) {
  return link(id === null ? null : `partition ${id}`, "partition", { id });
}

/**
 * @param {string | null} text
 * @returns {View}
 */
export function code(text) {
  return text === null ? "–" : html`<code class="value">${format.printable(text)}</code>`;
}

/**
 * The time between two moments; without an end, until the shown time.
 * @param {string | null} start
 * @param {string | null} end
 * @returns {string}
 */
export function elapsed(start, end = null) {
  return format.duration(start ? (end ? Date.parse(end) : shownTime()) - Date.parse(start) : null);
}

/**
 * A bar of coloured parts.
 * @param {[number, string][]} parts
 * @param {number} total
 * @returns {View}
 */
export function meter(parts, total) {
  const part = (/** @type {[number, string]} */ [value, colour]) =>
    html`<i class=${colour} .style=${`width: ${(100 * value) / (Number(total) || 1)}%`}></i>`;
  return html`<span class="meter" aria-hidden="true">${parts.map(part)}</span>`;
}

/**
 * Large figures side by side.
 * @param {[string, View][]} items
 * @returns {View}
 */
export function figures(items) {
  return html`<dl class="figures">
    ${items.map(
      ([name, value]) =>
        html`<div>
          <dt>${name}</dt>
          <dd>${value}</dd>
        </div>`,
    )}
  </dl>`;
}

/**
 * Names and values. An item without a value is left out.
 * @param {[string, View][]} items
 * @returns {View}
 */
export function facts(items) {
  const present = items.filter(
    ([, value]) => value !== null && value !== undefined && value !== "–",
  );
  return html`<dl class="facts">
    ${present.map(
      ([name, value]) =>
        html`<div>
          <dt>${name}</dt>
          <dd>${value}</dd>
        </div>`,
    )}
  </dl>`;
}

/**
 * Says that there is nothing to show, and which commands change that.
 * @param {string} text
 * @param {string[]} commands `{}` marks the place of the cluster's flags.
 * @returns {View}
 */
export function empty(text, ...commands) {
  const isUsable = (/** @type {string} */ command) =>
    server.processes.length > 0 || !/^dbos (up|cluster)/.test(command);
  const lines = commands
    .filter(isUsable)
    .map((command) => command.replace(/(dbos[a-z ]*)\{\}/g, (_, start) => start + server.flags));
  return html`<div class="empty">
    <p>${text}</p>
    ${lines.length > 0 ? html`<pre>${lines.join("\n")}</pre>` : nothing}
  </div>`;
}

/**
 * Says that the role may not see something. That is no sign of whether it exists.
 * @param {string} text
 * @returns {View}
 */
export function notPermitted(text) {
  return html`<p class="padded">${badge("not permitted", "warn")} ${withCode(text)}</p>`;
}

/**
 * Shows the commands between backticks in a hint as code.
 * @param {string} text
 * @returns {View[]}
 */
export function withCode(text) {
  return text
    .split(/`([^`]*)`/)
    .map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));
}

/**
 * @param {Failure} error
 * @returns {View}
 */
export function failure({ message, code: state, detail, hint }) {
  return html`<div class="failure" role="alert">
    <strong>${message}</strong> ${state ? html`<code>${state}</code>` : nothing}
    ${[detail, hint].filter(Boolean).map((line) => html`<p>${withCode(String(line))}</p>`)}
  </div>`;
}

/**
 * The value of the field that caused an event.
 * @param {Event} event
 * @returns {string}
 */
export function valueOf(event) {
  return /** @type {HTMLInputElement} */ (event.target).value;
}

/**
 * A text field for a parameter of the address.
 * @param {string} name
 * @param {string} label
 * @param {Params} others Further changes of the address.
 * @returns {View}
 */
export function textFilter(name, label, others = {}) {
  return html`<input
    type="search"
    aria-label=${label}
    placeholder=${label}
    .value=${param(name) ?? ""}
    @change=${(/** @type {Event} */ event) => change({ ...others, [name]: valueOf(event) })}
  />`;
}

/**
 * A menu for a parameter of the address.
 * @param {string} name
 * @param {string} label
 * @param {[string, string][]} choices
 * @returns {View}
 */
export function choiceFilter(name, label, choices) {
  const selected = param(name) ?? "";
  return html`<select
    aria-label=${label}
    @change=${(/** @type {Event} */ event) => change({ [name]: valueOf(event) })}
  >
    ${choices.map(([value, text]) => html`<option value=${value} .selected=${value === selected}>${text}</option>`)}
  </select>`;
}

/**
 * @param {string} all The text of the choice that selects everything.
 * @param {string[]} values
 * @returns {[string, string][]}
 */
export function choices(all, values) {
  return [
    ["", all],
    ...values.map(
      (value) =>
        /** @type {[string, string]} */ ([value, value.toLowerCase().replaceAll("_", " ")]),
    ),
  ];
}
