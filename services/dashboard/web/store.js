// Runs and repeats the queries that the visible page uses.
//
// A page calls `query` while it renders, and gets the latest result. A response renders the page
// again. A query that the last rendering did not use is dropped.

import { UNREACHABLE, request } from "./api.js";
import { moment } from "./route.js";

const EVERY_MS = 2000;
/** A query waits this many times its own duration, which bounds the load that it causes. */
const IDLE_FACTORS = { steady: 0, bounded: 10, scan: 100 };
const INTERVAL_MS_MAX = 120_000;

/** @type {Map<string, Query>} */
let queries = new Map();
/** @type {Map<string, Query>} */
let used = new Map();
let draw = () => {};
let isDrawPending = false;
let clockOffset = 0;

/** What the server reports about itself and the nodes' processes. */
export const server = {
  name: "",
  flags: "",
  /** @type {NodeProcess[]} */
  processes: [],
  has_token: false,
  isReachable: true,
  /**
   * The role that has logged in.
   * @type {string | null}
   */
  role: null,
  needsLogin: false,
  needsHttps: false,
};

/**
 * The server's present time, in milliseconds.
 * @returns {number}
 */
export function presentTime() {
  return Date.now() + clockOffset;
}

/**
 * The time that the page shows, in milliseconds.
 * @returns {number}
 */
export function shownTime() {
  const snapshot = snapshots().find(({ name }) => name === moment());
  return snapshot ? Number(snapshot.stamp) / 1000 : Date.parse(moment() ?? "") || presentTime();
}

/**
 * The named snapshots, newest first.
 * @returns {Row[]}
 */
export function snapshots() {
  return query("cluster/snapshots", [], { presentOnly: true, every: 30_000 }).rows ?? [];
}

/**
 * The role whose rights the pages have. The query also tells whether a node responds.
 * @returns {Query}
 */
export function identity() {
  return query("cluster/role", [], { presentOnly: true, pace: "steady" });
}

/**
 * @param {string} name
 * @param {Param[]} values
 * @param {QueryOptions} options
 * @returns {Query}
 */
export function query(name, values = [], options = {}) {
  const params = values.map((value) =>
    value === null || value === undefined ? null : String(value),
  );
  const at = options.presentOnly ? null : moment();
  const { database, schema, version, round } = options;
  const key = JSON.stringify([name, params, database, schema, version, round, at]);
  const fresh = {
    name,
    params,
    options,
    at,
    interval: 0,
    lastDuration: 0,
    due: 0,
    isRunning: false,
  };
  const found = used.get(key) ?? queries.get(key) ?? fresh;
  used.set(key, found);
  return found;
}

/**
 * @param {Query} item
 * @returns {Promise<void>}
 */
export async function run(item) {
  if (item.isRunning) return;
  item.isRunning = true;
  item.due = Infinity;
  const { database, schema, every = EVERY_MS, pace = "bounded" } = item.options;
  const started = performance.now();
  const reply = await request(`panels/${item.name}`, {
    params: item.params,
    database,
    schema,
    at: item.at,
  });
  const duration = performance.now() - started;
  item.error = reply.error;
  item.isUnreachable = reply.status === UNREACHABLE;
  item.sql = (reply.error ? reply.sql : reply.value.sql) ?? item.sql;
  item.rows = reply.value && byName(/** @type {ResultTable} */ (reply.value));
  item.more = reply.value?.more;
  // One slow run, as during a failover, does not slow the panel down.
  const cost = Math.min(duration, item.lastDuration) * IDLE_FACTORS[pace];
  const isOutage = reply.error && reply.error.code !== "57014";
  item.interval = Math.min(INTERVAL_MS_MAX, Math.max(every, isOutage ? 0 : cost));
  item.lastDuration = duration;
  // The past does not change. `refresh` may have asked for another run meanwhile.
  const isFinal = (item.at || item.options.version) && !reply.error;
  if (isFinal) item.interval = 0;
  else if (item.due > 0) item.due = performance.now() + item.interval;
  item.isRunning = false;
  redraw();
}

/**
 * @param {ResultTable} table
 * @returns {Row[]}
 */
function byName({ columns, rows }) {
  return rows.map((row) =>
    Object.fromEntries(columns.map(({ name }, index) => [name, row[index]])),
  );
}

/**
 * Renders the page soon.
 * @returns {void}
 */
export function redraw() {
  if (isDrawPending) return;
  isDrawPending = true;
  requestAnimationFrame(drawNow);
}

/** @returns {void} */
export function drawNow() {
  isDrawPending = false;
  used = new Map();
  draw();
  queries = used;
  runDue();
}

/**
 * Runs all visible queries again, after an action.
 * @returns {void}
 */
export function refresh() {
  for (const item of queries.values()) if (!item.options.version) item.due = 0;
  runDue();
  readServer();
}

/**
 * A query runs early to share a tick with others, so that the page renders less often.
 * @returns {void}
 */
function runDue() {
  if (document.hidden) return;
  for (const item of queries.values()) {
    if (item.due <= performance.now() + 250) run(item);
  }
}

/** @returns {Promise<void>} */
async function readServer() {
  const before = JSON.stringify(server);
  const { value, status } = await request("state");
  const offer = status === 401 ? (await request("login")).value : undefined;
  server.needsLogin = Boolean(offer?.has_logins);
  server.needsHttps = Boolean(offer?.needs_https);
  const { now_ms: now, ...state } = value ?? {};
  Object.assign(server, state, { isReachable: Boolean(value) });
  if (value) clockOffset = now - Date.now();
  if (JSON.stringify(server) !== before) redraw();
}

/**
 * @param {() => void} render
 * @returns {Promise<void>}
 */
export async function start(render) {
  await readServer();
  draw = render;
  setInterval(runDue, 500);
  setInterval(() => document.hidden || readServer(), EVERY_MS);
  drawNow();
}
