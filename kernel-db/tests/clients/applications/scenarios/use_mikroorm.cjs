// MikroORM creates a schema, finds no difference from it, flushes and searches, and alters it.

const { deepStrictEqual: equal, rejects } = require("node:assert");
const { EntitySchema, MikroORM, OptimisticLockError } = require("@mikro-orm/postgresql");

async function synchronise(changes) {
  const id = { type: "number", primary: true };
  const writer = new EntitySchema({
    name: "Writer",
    properties: {
      id,
      name: { type: "string", unique: true, comment: "As printed" },
      books: { kind: "m:n", entity: "Book" },
    },
  });
  const book = new EntitySchema({
    name: "Book",
    properties: {
      id,
      title: { type: "string" },
      state: { enum: true, items: ["draft", "sold"], default: "draft" },
      tags: { type: "string[]", nullable: true },
      details: { type: "json", nullable: true },
      version: { type: "number", version: true },
      ...changes,
    },
    indexes: [{ properties: ["title"], type: "fulltext" }],
  });
  const orm = await MikroORM.init({
    clientUrl: process.env.DATABASE_URL,
    entities: [writer, book],
  });
  await orm.schema.updateSchema();
  equal(await orm.schema.getUpdateSchemaSQL({ wrap: false }), "");
  return orm;
}

async function storeAndQuery(orm) {
  const titles = async (where) =>
    (await orm.em.fork().find("Book", where)).map((b) => b.title).sort();
  const em = orm.em.fork();
  const notes = em.create("Book", {
    title: "Engine notes",
    tags: ["math"],
    details: { pages: 65 },
  });
  const letters = em.create("Book", { title: "Letters" });
  em.create("Writer", { name: "Ada", books: [notes, letters] });
  await em.flush();
  equal(await titles({ title: { $fulltext: "engine" } }), ["Engine notes"]);
  equal(await titles({ tags: { $contains: ["math"] }, details: { pages: { $gt: 60 } } }), [
    "Engine notes",
  ]);

  const other = orm.em.fork();
  const stale = await other.findOne("Book", notes.id);
  notes.state = letters.state = "sold";
  await em.flush();
  equal(await titles({ state: "sold", version: 2 }), ["Engine notes", "Letters"]);
  stale.title = "Lost update";
  await rejects(other.flush(), OptimisticLockError);

  await orm.em.fork().upsertMany("Writer", [{ name: "Ada" }, { name: "Alan" }]);
  const page = { populate: ["books"], orderBy: { name: "asc" }, limit: 1 };
  const [[ada], count] = await orm.em.fork().findAndCount("Writer", {}, page);
  equal([ada.books.length, count], [2, 2]);
}

async function main() {
  const first = await synchronise({});
  await storeAndQuery(first);
  await first.close();
  const second = await synchronise({
    state: { enum: true, items: ["draft", "lent", "sold"], default: "lent" },
    copies: { type: "number", default: 1 },
  });
  equal(await second.em.fork().nativeUpdate("Book", { copies: 1 }, { state: "lent" }), 2);
  await second.schema.clearDatabase();
  equal(await second.em.fork().count("Book"), 0);
  await second.schema.dropSchema();
  await second.close();
}

main();
