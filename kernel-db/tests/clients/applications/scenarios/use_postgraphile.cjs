// PostGraphile derives a GraphQL API from a schema, and serves it with logins and row security.

const { deepStrictEqual: equal, match } = require("node:assert");
const { randomUUID } = require("node:crypto");
const { once } = require("node:events");
const { readFileSync } = require("node:fs");
const { createServer } = require("node:http");
const { Pool } = require("pg");
const { postgraphile } = require("postgraphile");

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
// Roles belong to the whole server.
const database = new URL(process.env.DATABASE_URL).pathname.slice(1);
const [visitor, member] = [`${database}_visitor`, `${database}_member`];
const server = createServer();

async function request(query, token) {
  const response = await fetch(`http://127.0.0.1:${server.address().port}/graphql`, {
    method: "POST",
    headers: {
      "Content-Type": "application/json",
      ...(token && { Authorization: `Bearer ${token}` }),
    },
    body: JSON.stringify({ query }),
  });
  return response.json();
}

// The value of the only field of a query that must succeed.
async function ask(query, token) {
  const { data, errors } = await request(query, token);
  equal(errors, undefined);
  return Object.values(data)[0];
}

async function refused(query, token, message) {
  match((await request(query, token)).errors[0].message, message);
}

async function describe() {
  const person = await ask('{ __type(name: "Person") { description fields { name } } }');
  equal(person.description, "A user of the forum.");
  equal(
    person.fields.map((field) => field.name),
    ["nodeId", "id", "handle", "biography", "karma", "postsByAuthorId", "latestPost"],
  );
  equal(await ask('{ __type(name: "Topic") { enumValues { name } } }'), {
    enumValues: [{ name: "DISCUSSION" }, { name: "HELP" }, { name: "SHOWCASE" }],
  });
}

async function signUp(handle) {
  const input = `input: { handle: "${handle}", password: "secret of ${handle}" }`;
  const registered = await ask(`mutation { register(${input}) { person { handle karma } } }`);
  equal(registered, { person: { handle, karma: "0" } });
  return (await ask(`mutation { authenticate(${input}) { token } }`)).token;
}

const createPost = (fields) =>
  `mutation { createPost(input: { post: { ${fields} } }) { post { id } } }`;

async function write(ada, bob) {
  const first = `authorId: 1, headline: "Gears jam", topic: HELP, tags: ["oil", "a,b"],
    extra: { votes: [1, 2] }, bounty: "12.5"`;
  equal(await ask(createPost(first), ada), { post: { id: 1 } });
  await ask(createPost('authorId: 1, headline: "New gears", topic: SHOWCASE'), ada);
  await ask(createPost('authorId: 2, headline: "Paper", topic: HELP'), bob);
  await refused(createPost('authorId: 1, headline: "Forged"'), bob, /row-level security/);
  await refused(createPost('authorId: 1, headline: "Unsigned"'), null, /permission denied/);

  const edit = `mutation { updatePostById(input: { id: 3, postPatch: { headline: "More paper" } }) {
    post { headline edits } personByAuthorId { handle } } }`;
  await refused(edit, ada, /No values were updated/);
  equal(await ask(edit, bob), {
    post: { headline: "More paper", edits: 1 },
    personByAuthorId: { handle: "bob" },
  });

  const patch = (fields) => `mutation {
    updatePersonByHandle(input: { handle: "bob", personPatch: { ${fields} } }) {
      person { biography } } }`;
  equal(await ask(patch('biography: "Printer"'), bob), { person: { biography: "Printer" } });
  await refused(patch('biography: "Forger"'), null, /permission denied/);
  await refused(patch('karma: "100"'), bob, /permission denied/);
}

async function read() {
  const fields = "topic tags extra bounty createdAt summary(length: 3) personByAuthorId { handle }";
  equal(await ask(`{ postById(id: 1) { ${fields} } }`), {
    topic: "HELP",
    tags: ["oil", "a,b"],
    extra: { votes: [1, 2] },
    bounty: "12.50",
    createdAt: "2024-01-02T03:04:05+00:00",
    summary: "Gea...",
    personByAuthorId: { handle: "ada" },
  });
  const people = await ask(`{ allPeople(orderBy: HANDLE_DESC) { nodes {
    handle latestPost { id } postsByAuthorId(condition: { topic: HELP }) { totalCount } } } }`);
  equal(people.nodes, [
    { handle: "bob", latestPost: { id: 3 }, postsByAuthorId: { totalCount: 1 } },
    { handle: "ada", latestPost: { id: 2 }, postsByAuthorId: { totalCount: 1 } },
  ]);

  const page = (range) =>
    ask(`{ allPosts(orderBy: HEADLINE_ASC, ${range}) {
      nodes { id } pageInfo { endCursor hasNextPage hasPreviousPage } } }`);
  const start = await page("first: 2");
  equal([start.nodes, start.pageInfo.hasNextPage], [[{ id: 1 }, { id: 3 }], true]);
  const { nodes, pageInfo } = await page(`first: 2, after: "${start.pageInfo.endCursor}"`);
  equal([nodes, pageInfo.hasNextPage, pageInfo.hasPreviousPage], [[{ id: 2 }], false, true]);
  equal((await page("last: 2")).nodes, [{ id: 3 }, { id: 2 }]);

  const found = await ask(`{ searchPosts(search: "GEARS", first: 1, offset: 1) {
    totalCount edges { cursor node { id } } } }`);
  equal([found.totalCount, found.edges.map((edge) => edge.node.id)], [2, [2]]);
  equal((await ask("{ allTopicSizes(orderBy: TOPIC_ASC) { nodes { topic size } } }")).nodes, [
    { topic: "HELP", size: 2 },
    { topic: "SHOWCASE", size: 1 },
  ]);
}

async function serve() {
  const schema = readFileSync(require.resolve("./postgraphile_schema.sql"), "utf8");
  await pool.query(schema.replaceAll(":visitor", visitor).replaceAll(":member", member));
  const handler = postgraphile(pool, "forum", {
    dynamicJson: true,
    disableQueryLog: true,
    ignoreRBAC: false,
    jwtSecret: randomUUID(),
    jwtPgTypeIdentifier: "forum.token",
    pgDefaultRole: visitor,
    retryOnInitFail: (error) => {
      console.error(error);
      return false;
    },
  });
  await once(server.on("request", handler).listen(0, "127.0.0.1"), "listening");

  await describe();
  const [ada, bob] = [await signUp("ada"), await signUp("bob")];
  const wrong = 'mutation { authenticate(input: { handle: "ada", password: "x" }) { token } }';
  equal(await ask(wrong), { token: null });
  equal(await ask("{ currentPerson { handle } }", bob), { handle: "bob" });
  equal(await ask("{ currentPerson { handle } }"), null);
  await write(ada, bob);
  await read();
  const remove = "mutation { deletePostById(input: { id: 2 }) { post { headline } } }";
  equal(await ask(remove, ada), { post: { headline: "New gears" } });
  equal(await ask("{ allPosts { totalCount } }"), { totalCount: 2 });
}

async function main() {
  await pool.query(`CREATE ROLE ${visitor}; CREATE ROLE ${member}`);
  try {
    await serve();
  } finally {
    server.close();
    await pool.query("DROP SCHEMA IF EXISTS forum, forum_private CASCADE");
    await pool.query(`DROP ROLE ${visitor}, ${member}`);
    await pool.end();
  }
}

main();
