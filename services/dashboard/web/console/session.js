// The state of the SQL console, and its requests.

import { request } from "../api.js";
import { moment } from "../route.js";
import { redraw, server } from "../store.js";
import { report } from "../ui/actions.js";
import { save } from "../ui/download.js";
import { tokens } from "./syntax.js";

/** The next user of the browser must not see the queries of one who has logged in. */
const storage = () => (server.role === null ? localStorage : sessionStorage);
const historyKey = () => `dbos.history${server.role ?? ""}`;
const draftKey = () => `dbos.draft${server.role ?? ""}`;
const HISTORY_ENTRIES = 30;
/** Longer queries are not remembered, because the browser's storage is small. */
const HISTORY_CHARACTERS_MAX = 20_000;
const DRAFT_CHARACTERS_MAX = 1_000_000;
const PARAMS_MAX = 50;

/** @typedef {Scope & {sql: string, params: (string | null)[]}} Statement */
/** @typedef {Statement & {at: string | null, write: boolean, whole?: boolean}} Request */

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
  /** The query of the address that was last loaded. */
  address: "",
};

let isRestored = false;

/**
 * Keeps the text across a reload of the tab. The first call restores it.
 * @returns {void}
 */
export function keepDraft() {
  if (!isRestored) Object.assign(session, JSON.parse(sessionStorage.getItem(draftKey()) ?? "{}"));
  isRestored = true;
  const { sql, params, database, schema, address } = session;
  if (sql.length + address.length > DRAFT_CHARACTERS_MAX) sessionStorage.removeItem(draftKey());
  else sessionStorage.setItem(draftKey(), JSON.stringify({ sql, params, database, schema, address }));
}

/**
 * The values of `$1`, `$2` and so on. Strings, comments and function bodies have none.
 * @returns {(string | null)[]}
 */
export function parameters() {
  const count = (/\$\d/.test(session.sql) ? tokens(session.sql) : [])
    .filter(({ text }) => /^\$\d+$/.test(text))
    .reduce((most, { text }) => Math.max(most, Number(text.slice(1))), 0);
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
  const write = session.write && !explain && !moment();
  send({ ...statement, at, sql, write, whole: write || session.showsChart }, [0]);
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
  const reply = await request(path, body, { signal: own.controller.signal });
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
 * Saves all rows of a result. A read-only query runs again for that, and any other request does not.
 * @param {NonNullable<typeof session.result>} result
 * @returns {Promise<void>}
 */
export async function download({ sent, reply }) {
  const csv = reply.value?.csv;
  const file = sent.write ? { value: { file: new Blob([csv]) } } : await exclusively("console.csv", sent);
  if (file) save(file, "result.csv");
}
