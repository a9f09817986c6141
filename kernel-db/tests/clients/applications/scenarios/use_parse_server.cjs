// Parse Server stores users, roles and objects, and answers the queries of its REST API.

const { deepStrictEqual: equal } = require("node:assert");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const { createServer } = require("node:net");
const { ParseServer } = require("parse-server");

const masterKey = randomUUID();
const master = { "X-Parse-Master-Key": masterKey };
let serverURL;

async function request(method, path, body, headers = master) {
  const response = await fetch(serverURL + path, {
    method,
    headers: { "X-Parse-Application-Id": "games", "Content-Type": "application/json", ...headers },
    body: body && JSON.stringify(body),
  });
  return { ok: response.ok, value: await response.json() };
}

async function call(...args) {
  const { ok, value } = await request(...args);
  equal(ok, true, `${JSON.stringify(args.slice(0, 3))}: ${JSON.stringify(value)}`);
  return value;
}

const errorCode = async (...args) => (await request(...args)).value.code;
const pointer = (className, { objectId }) => ({ __type: "Pointer", className, objectId });
const date = (day) => ({ __type: "Date", iso: `${day}T00:00:00.000Z` });

function search(path, options, headers) {
  const text = (value) => (typeof value === "string" ? value : JSON.stringify(value));
  const parameters = Object.entries(options).map(([name, value]) => [name, text(value)]);
  return call("GET", `${path}?${new URLSearchParams(parameters)}`, undefined, headers);
}

async function titles(where, headers) {
  const { results } = await search("/classes/Game", { where, order: "title" }, headers);
  return results.map((game) => game.title);
}

async function signUp(username) {
  const account = { username, password: `secret of ${username}` };
  await call("POST", "/users", { ...account, email: `${username}@example.com` }, {});
  const user = await call("POST", "/login", account, {});
  return { ...user, headers: { "X-Parse-Session-Token": user.sessionToken } };
}

async function createGames(ada) {
  const games = [
    { title: "Chess", score: 10, tags: ["board", "old"], info: { players: 2 }, kind: "board" },
    { title: "Go", score: 30, tags: ["board"], info: { players: 2, size: 19 }, kind: "board" },
    { title: "Playing cards", score: 5.5, tags: ["cards"], kind: "cards" },
  ];
  games[0].owner = pointer("_User", ada);
  games[1].played = date("2024-03-01");
  const chess = await call("POST", "/classes/Game", games[0]);
  const requests = games
    .slice(1)
    .map((body) => ({ method: "POST", path: "/parse/classes/Game", body }));
  const created = await call("POST", "/batch", { requests });
  equal(
    created.filter((each) => each.error),
    [],
  );
  return [chess, ...created.map((each) => each.success)];
}

async function queries(ada) {
  equal(await titles({ score: { $gte: 10 } }), ["Chess", "Go"]);
  equal(await titles({ tags: { $all: ["board"] } }), ["Chess", "Go"]);
  equal(await titles({ tags: { $all: ["old", "board"] } }), ["Chess"]);
  equal(await titles({ tags: { $in: ["cards", "old"] } }), ["Chess", "Playing cards"]);
  equal(await titles({ "info.size": 19 }), ["Go"]);
  equal(await titles({ played: { $gt: date("2024-01-01") } }), ["Go"]);
  equal(await titles({ title: { $regex: "^ch", $options: "i" } }), ["Chess"]);
  equal(await titles({ title: { $text: { $search: { $term: "play" } } } }), ["Playing cards"]);
  equal(await titles({ $or: [{ info: { $exists: false } }, { owner: pointer("_User", ada) }] }), [
    "Chess",
    "Playing cards",
  ]);
  const page = await search("/classes/Game", {
    order: "-score",
    skip: 1,
    limit: 1,
    include: "owner",
  });
  equal(
    page.results.map((game) => [game.title, game.owner.username]),
    [["Chess", "ada"]],
  );
  equal((await search("/classes/Game", { where: { kind: "board" }, count: 1, limit: 0 })).count, 2);
  equal((await search("/aggregate/Game", { distinct: "kind" })).results.sort(), ["board", "cards"]);
  const pipeline = [
    { $group: { _id: "$kind", total: { $sum: "$score" } } },
    { $sort: { total: 1 } },
  ];
  equal((await search("/aggregate/Game", { pipeline })).results, [
    { objectId: "cards", total: 5.5 },
    { objectId: "board", total: 40 },
  ]);
}

async function updates(chess) {
  const path = `/classes/Game/${chess.objectId}`;
  const increment = { score: { __op: "Increment", amount: 1 } };
  await Promise.all([1, 2, 3, 4].map(() => call("PUT", path, increment)));
  await call("PUT", path, { tags: { __op: "AddUnique", objects: ["old", "slow"] } });
  await call("PUT", path, { tags: { __op: "Remove", objects: ["board"] } });
  await call("PUT", path, { tags: { __op: "Add", objects: ["war"] }, "info.clock": true });
  await call("PUT", path, { kind: { __op: "Delete" } });
  const { score, tags, info, kind } = await call("GET", path);
  // The server's functions for arrays promise no order.
  equal([score, tags.sort(), kind], [14, ["old", "slow", "war"], undefined]);
  equal(info, { players: 2, clock: true });
}

async function permissions(ada, bob, go) {
  const users = { __op: "AddRelation", objects: [pointer("_User", ada)] };
  await call("POST", "/roles", { name: "Masters", ACL: { "*": { read: true } }, users });
  await call("PUT", `/classes/Game/${go.objectId}`, { ACL: { "role:Masters": { read: true } } });
  equal(await titles({ score: 30 }, ada.headers), ["Go"]);
  equal(await titles({ score: 30 }, bob.headers), []);
  equal(await errorCode("DELETE", `/classes/Game/${go.objectId}`, undefined, ada.headers), 101);
  await call("POST", "/logout", {}, bob.headers);
  equal(await errorCode("GET", "/users/me", undefined, bob.headers), 209);
}

async function schemas() {
  const fields = { kind: { __op: "Delete" }, rank: { type: "Number" } };
  await call("PUT", "/schemas/Game", { fields, indexes: { by_score: { score: 1 } } });
  const schema = await call("GET", "/schemas/Game");
  equal([schema.fields.kind, schema.fields.rank], [undefined, { type: "Number" }]);
  equal(schema.indexes.by_score, { score: 1 });
  await call("DELETE", "/purge/Game");
  await call("DELETE", "/schemas/Game");
  const { results } = await call("GET", "/schemas");
  equal(results.map((each) => each.className).sort(), ["_Role", "_Session", "_User"]);
}

async function main() {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const { port } = probe.address();
  await once(probe.close(), "close");
  serverURL = `http://127.0.0.1:${port}/parse`;
  const server = await ParseServer.startApp({
    appId: "games",
    masterKey,
    maintenanceKey: randomUUID(),
    databaseURI: process.env.DATABASE_URL,
    host: "127.0.0.1",
    port,
    mountPath: "/parse",
    serverURL,
    logLevel: "error",
  });

  const [ada, bob] = [await signUp("ada"), await signUp("bob")];
  equal(await errorCode("POST", "/users", { username: "ADA", password: "other" }, {}), 202);
  const [chess, go] = await createGames(ada);
  await queries(ada);
  await updates(chess);
  await permissions(ada, bob, go);
  await call("PUT", "/config", { params: { motto: "Play" } });
  equal((await call("GET", "/config")).params, { motto: "Play" });
  await schemas();
  await server.handleShutdown();
}

main();
