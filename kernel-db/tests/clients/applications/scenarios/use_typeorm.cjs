// TypeORM synchronises a schema, finds no difference from it, stores and queries, and alters it.

const { deepStrictEqual: equal, rejects } = require("node:assert");
const { ArrayContains, DataSource, EntitySchema, ILike, JsonContains } = require("typeorm");

const writer = {
  name: "writer",
  columns: {
    id: { type: "uuid", primary: true, generated: "uuid" },
    email: { type: "citext", unique: true, comment: "The login" },
    created: { type: "timestamptz", createDate: true },
  },
  relations: {
    books: { type: "one-to-many", target: "book", inverseSide: "writer", cascade: true },
  },
};
const book = {
  name: "book",
  columns: {
    id: { type: "int", primary: true, generated: true },
    title: { type: "varchar", length: 80, unique: true },
    state: { type: "enum", enum: ["draft", "sold"], default: "draft" },
    price: { type: "numeric", precision: 8, scale: 2, default: 0 },
    tags: { type: "text", array: true, default: [] },
    details: { type: "jsonb", default: {} },
    deleted: { type: "timestamp", deleteDate: true, nullable: true },
  },
  relations: { writer: { type: "many-to-one", target: "writer", onDelete: "CASCADE" } },
  indices: [{ columns: ["price"], where: "deleted IS NULL" }],
  checks: [{ expression: "price >= 0" }],
};

async function synchronise() {
  const entities = [writer, book].map((options) => new EntitySchema(options));
  const url = process.env.DATABASE_URL;
  const source = await new DataSource({
    type: "postgres",
    url,
    entities,
    synchronize: true,
  }).initialize();
  equal((await source.driver.createSchemaBuilder().log()).upQueries, []);
  return source;
}

async function storeAndQuery(source) {
  const [writers, books] = ["writer", "book"].map((name) => source.getRepository(name));
  const titles = async (where) =>
    (await books.find({ where, order: { title: "ASC" } })).map((b) => b.title);
  const notes = { title: "Notes", price: 12.5, tags: ["math"], details: { pages: 65 } };
  await writers.save({ email: "Ada@example.com", books: [notes, { title: "Letters" }] });
  await rejects(writers.insert({ email: "ADA@example.com" }), { code: "23505" });
  const [[ada], count] = await writers.findAndCount({ relations: { books: true }, take: 1 });
  equal([ada.id.length, ada.books.length, count], [36, 2, 1]);
  equal(await titles({ tags: ArrayContains(["math"]), details: JsonContains({ pages: 65 }) }), [
    "Notes",
  ]);
  equal(await titles({ title: ILike("let%"), writer: { email: "ada@example.com" } }), ["Letters"]);

  await books.upsert(
    [
      { title: "Notes", price: 3 },
      { title: "Poems", price: 4 },
    ],
    ["title"],
  );
  await source.transaction("SERIALIZABLE", async (manager) => {
    const { id } = await manager.findOne("book", {
      where: { title: "Notes" },
      lock: { mode: "pessimistic_write" },
    });
    await rejects(
      manager.transaction((inner) => inner.update("book", id, { price: -1 })),
      { code: "23514" },
    );
    await manager.increment("book", { id }, "price", 2);
  });
  equal(await books.sum("price"), 9);
  await books.softDelete({ title: "Letters" });
  equal(await titles({}), ["Notes", "Poems"]);
  await writers.delete(ada.id);
}

async function main() {
  const first = await synchronise();
  await storeAndQuery(first);
  await first.destroy();

  book.columns.state.enum = ["draft", "lent"];
  book.columns.price.precision = 10;
  book.columns.copies = { type: "int", default: 1 };
  const second = await synchronise();
  const rows = await second.manager.find("book");
  equal(
    rows.map((b) => [b.title, b.state, b.price, b.copies]),
    [["Poems", "draft", "4.00", 1]],
  );
  await second.dropDatabase();
  equal(await second.query("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"), []);
  await second.destroy();
}

main();
