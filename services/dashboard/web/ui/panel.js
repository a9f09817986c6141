// A panel: a title, the result of one query or its error, and the query's SQL.

import * as format from "../format.js";
import { href, moment } from "../route.js";
import { run } from "../store.js";
import { html, nothing } from "../vendor/lit-html.min.js";
import { badge, empty, failure, notPermitted } from "./widgets.js";

/** A panel says how often it updates if the interval is longer than this. */
const SLOW_MS = 10_000;
/** The SQLSTATEs of a missing table, schema and function. */
export const NOT_INSTALLED = ["42P01", "3F000", "42883"];
export const INSUFFICIENT_PRIVILEGE = "42501";
/** The queries that need `pg_monitor`. */
const MONITORED = [
  "activity/hot_keys",
  "cluster/problems",
  "cluster/sessions",
  "statements/list",
  "statements/show",
];

/**
 * @typedef {object} PanelOptions
 * @property {View} [empty] What to show if there are no rows.
 * @property {View} [uninstalled] What to show if its tables do not exist.
 * @property {View} [tools] Controls beside the title.
 * @property {boolean} [half] Takes half of a wide window.
 * @property {Partial<Query>} [statement] How the SQL runs, if that differs from the panel's request.
 */

/** The console runs a query from its address at once only after a click on a panel's link. */
export const handover = { address: "" };

/**
 * @param {string} title
 * @param {Query} source
 * @param {(rows: Row[]) => View} body
 * @param {PanelOptions} options
 * @returns {View}
 */
export function panel(title, source, body, options = {}) {
  const isLoading = !source.rows && !source.error;
  return html`<section
    class="panel ${options.half ? "half" : ""}"
    aria-label=${title}
    aria-busy=${isLoading}
  >
    <header>
      <h2>${title}</h2>
      ${freshness(source)}
      <div class="tools">${options.tools}</div>
    </header>
    <div class="content">${content(source, body, options)}</div>
    ${source.more ? html`<p class="note">${badge("cut short", "warn")} The result is too large, and only its start is shown.</p>` : nothing}
    ${footer({ ...source, ...options.statement })}
  </section>`;
}

/**
 * @param {Query} source
 * @param {(rows: Row[]) => View} body
 * @param {PanelOptions} options
 * @returns {View}
 */
function content({ rows, error, isUnreachable, name }, body, options) {
  if (error?.code === INSUFFICIENT_PRIVILEGE) return notPermitted(refusal(name, error));
  if (error && isUnreachable) return failure({ ...error, message: `Unreachable: ${error.message}` });
  if (options.uninstalled && NOT_INSTALLED.includes(error?.code ?? "")) return options.uninstalled;
  if (
    error &&
    NOT_INSTALLED.includes(error.code ?? "") &&
    !/^(cluster|activity|statements|workflows)\//.test(name)
  ) {
    return html`${failure(error)}${empty("The service may not be installed.", "dbos up{}")}`;
  }
  if (error) return failure(error);
  if (!rows) return html`<div class="loading">Loading…</div>`;
  if (rows.length === 0 && options.empty) return options.empty;
  try {
    return body(rows);
  } catch (cause) {
    return failure({ message: `cannot show this result: ${cause}` });
  }
}

/**
 * @param {string} name
 * @param {Failure} error
 * @returns {string}
 */
function refusal(name, { message, hint }) {
  if (MONITORED.includes(name))
    return "Only members of the role pg_monitor see this. An administrator can grant it.";
  if (name.startsWith("backups/")) return "Only a superuser sees the backups.";
  return hint ? `${message}; ${hint}` : message;
}

/**
 * A panel without a query.
 * @param {string} title
 * @param {View} body
 * @returns {View}
 */
export function plainPanel(title, body) {
  return html`<section class="panel" aria-label=${title}>
    <header><h2>${title}</h2></header>
    ${body}
  </section>`;
}

/**
 * @param {Query} source
 * @returns {View}
 */
function freshness(source) {
  if (moment())
    return source.at ? nothing : html`<span class="badge warn">shows the present</span>`;
  if (source.interval <= SLOW_MS) return nothing;
  return html`<button
    class="quiet"
    title="A slow query runs less often. Run it now."
    @click=${() => run(source)}
  >
    ↻ every ${format.duration(Math.round(source.interval / 1000) * 1000)}
  </button>`;
}

/**
 * @param {Query} source
 * @returns {View}
 */
function footer({ sql, params, options, at }) {
  if (!sql) return html`<footer></footer>`;
  const { database, schema } = options;
  const address = href("sql", {
    q: sql,
    p: params.length > 0 ? JSON.stringify(params) : null,
    database,
    schema,
    at,
  });
  const values = params.map((value, index) => `-- $${index + 1} = ${JSON.stringify(value)}\n`);
  return html`<footer>
    <details>
      <summary><code>${sql.replace(/^--.*\n/gm, "").replace(/\s+/g, " ")}</code></summary>
      <pre>${values.join("")}${sql}</pre>
    </details>
    <a href=${address} @click=${() => (handover.address = address)}>Open in console</a>
  </footer>`;
}
