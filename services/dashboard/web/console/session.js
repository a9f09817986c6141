// The state of the SQL console, and its requests.

import { request } from "../api.js";
import { moment } from "../route.js";
import { redraw, server } from "../store.js";
import { report } from "../ui/actions.js";
import { save } from "../ui/download.js";

/** The next user of the browser must not see the queries of one who has logged in. */
const storage = () => (server.role === null ? localStorage : sessionStorage);
const historyKey = () => `dbos.history${server.role ?? ""}`;
const HISTORY_ENTRIES = 30;
/** Longer queries are not remembered, because the browser's storage is small. */
const HISTORY_CHARACTERS_MAX = 20_000;
const PARAMS_MAX = 50;

/** @typedef {Scope & {sql: string, params: (string | null)[]}} Statement */
/** @typedef {Statement & {at: string | null, write: boolean}} Request */

export const session = {
  sql: "",
  /** @type {(string | null)[]} */
  params: [],
  /**
   * The text belongs to this database and schema. Null stands for the default.
   * @type {string | null}
   */
  database: null,
  /** @type {string | null} */
  schema: null,
  /** Never stored, so that each visit starts read-only. */
  write: false,
  /** @type {{controller: AbortController, write: boolean} | null} */
  running: null,
  /** @type {Request | null} */
  lastSent: null,
  /**
   * The last finished request, its response, and the offsets of the pages up to the shown one.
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
  return JSON.parse(storage().getItem(historyKey()) ?? "[]");
}

/**
 * @param {Statement[]} entries
 * @returns {void}
 */
export function saveHistory(entries) {
  storage().setItem(historyKey(), JSON.stringify(entries.slice(0, HISTORY_ENTRIES)));
  redraw();
}

/**
 * Replaces the text or its database. The user has not checked them yet, so writes are switched off.
 * @param {Statement} statement
 * @returns {void}
 */
export function load({ sql, params, database = null, schema = null }) {
  Object.assign(session, { sql, params, database, schema, write: false });
  redraw();
}

/**
 * Runs the text. EXPLAIN is always read-only.
 * @param {boolean} explain
 * @returns {void}
 */
export function execute(explain = false) {
  const { database, schema } = session;
  const statement = { sql: session.sql, params: parameters(), database, schema };
  if (!statement.sql.trim()) return;
  if (statement.sql.length <= HISTORY_CHARACTERS_MAX)
    saveHistory([statement, ...history().filter(({ sql }) => sql !== statement.sql)]);
  const at = explain ? null : moment();
  const sql = explain ? `EXPLAIN\n${statement.sql}` : statement.sql;
  send({ ...statement, at, sql, write: session.write && !explain && !moment() }, [0]);
}

/**
 * A request replaces a running read, but never a write, whose outcome the user must see.
 * @param {string} path
 * @param {Request & {offset?: number}} body
 * @returns {Promise<Reply<Row> | null>} Null if the request was refused or replaced.
 */
async function exclusively(path, body) {
  if (session.running?.write) {
    report({
      error: {
        message: "a request that may write is still running",
        hint: "wait for it, or stop it",
      },
    });
    return null;
  }
  session.running?.controller.abort();
  const own = { controller: new AbortController(), write: body.write };
  session.running = own;
  redraw();
  const reply = await request(path, body, own.controller.signal);
  if (session.running !== own) return null;
  session.running = null;
  redraw();
  return reply;
}

/**
 * @param {Request} sent
 * @param {number[]} offsets
 * @returns {Promise<void>}
 */
export async function send(sent, offsets) {
  const started = performance.now();
  session.lastSent = sent;
  const reply = await exclusively("console", { ...sent, offset: offsets.at(-1) });
  if (reply) session.result = { sent, reply, offsets, ms: performance.now() - started };
}

/**
 * Runs the query again, read-only, and saves all its rows.
 * @param {Request} sent
 * @returns {Promise<void>}
 */
export async function download(sent) {
  const reply = await exclusively("console.csv", { ...sent, write: false });
  if (reply) save(reply, "result.csv");
}
