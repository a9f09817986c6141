// The state of the SQL console, and its requests.

import { request } from "../api.js";
import { moment, param } from "../route.js";
import { redraw } from "../store.js";
import { report } from "../ui/actions.js";

const HISTORY_KEY = "dbos.history";
const HISTORY_ENTRIES = 30;
/** Longer queries are not remembered, because the browser's storage is small. */
const HISTORY_CHARACTERS_MAX = 20_000;
const PARAMS_MAX = 50;

/** @typedef {{sql: string, params: (string | null)[]}} Statement */
/** @typedef {Statement & Scope & {at: string | null, write: boolean}} Request */

export const session = {
  sql: "",
  /** @type {(string | null)[]} */
  params: [],
  /** Never stored, so that each visit starts read-only. */
  write: false,
  /** @type {AbortController | null} */
  running: null,
  /**
   * The last request, its response, and the offsets of the pages up to the shown one.
   * @type {{sent: Request, reply: Reply<Row>, offsets: number[], ms: number} | null}
   */
  result: null,
  showsChart: false,
};

/**
 * The values of `$1`, `$2` and so on. Strings, comments and function bodies have none.
 * @returns {(string | null)[]}
 */
export function parameters() {
  const code = session.sql.replace(
    /--.*|\/\*[^]*?\*\/|'[^']*'|"[^"]*"|(\$(?:[a-z_]\w*)?\$)[^]*?\1/gi,
    " ",
  );
  const count = [...code.matchAll(/(?<![\w$])\$(\d+)/g)].reduce(
    (most, [, number]) => Math.max(most, Number(number)),
    0,
  );
  return Array.from(
    { length: Math.min(count, PARAMS_MAX) },
    (_, index) => session.params[index] ?? null,
  );
}

/** @returns {Statement[]} */
export function history() {
  return JSON.parse(localStorage.getItem(HISTORY_KEY) ?? "[]");
}

/**
 * @param {Statement[]} entries
 * @returns {void}
 */
export function saveHistory(entries) {
  localStorage.setItem(HISTORY_KEY, JSON.stringify(entries.slice(0, HISTORY_ENTRIES)));
  redraw();
}

/**
 * Replaces the text. The user has not read the new one yet, so writes are switched off.
 * @param {Statement} statement
 * @returns {void}
 */
export function load({ sql, params }) {
  Object.assign(session, { sql, params, write: false });
  redraw();
}

/**
 * Runs the text. EXPLAIN is always read-only.
 * @param {boolean} explain
 * @returns {void}
 */
export function execute(explain = false) {
  const statement = { sql: session.sql, params: parameters() };
  if (!statement.sql.trim()) return;
  if (statement.sql.length <= HISTORY_CHARACTERS_MAX)
    saveHistory([statement, ...history().filter(({ sql }) => sql !== statement.sql)]);
  const scope = {
    database: param("database"),
    schema: param("schema"),
    at: explain ? null : moment(),
  };
  const sql = explain ? `EXPLAIN\n${statement.sql}` : statement.sql;
  send({ ...statement, ...scope, sql, write: session.write && !explain && !moment() }, [0]);
}

/**
 * @param {Request} sent
 * @param {number[]} offsets
 * @returns {Promise<void>}
 */
export async function send(sent, offsets) {
  if (session.running) return;
  session.running = new AbortController();
  redraw();
  const started = performance.now();
  const reply = await request(
    "console",
    { ...sent, offset: offsets.at(-1) },
    session.running.signal,
  );
  session.result = { sent, reply, offsets, ms: performance.now() - started };
  session.running = null;
  redraw();
}

/**
 * Runs the query again, read-only, and saves all its rows.
 * @param {Request} sent
 * @returns {Promise<void>}
 */
export async function download(sent) {
  if (session.running) return;
  session.running = new AbortController();
  redraw();
  const reply = await request("console.csv", { ...sent, write: false }, session.running.signal);
  session.running = null;
  report(reply.error ? reply : null);
  if (reply.error) return;
  const link = Object.assign(document.createElement("a"), {
    href: URL.createObjectURL(reply.value.file),
    download: "result.csv",
  });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
