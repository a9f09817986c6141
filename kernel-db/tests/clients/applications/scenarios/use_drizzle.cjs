// Drizzle generates and applies a migration, runs relational queries, and pushes a schema change.

const { deepStrictEqual: equal, match, rejects } = require("node:assert");
const { execFileSync } = require("node:child_process");
const { arrayContains, sql, sum, TransactionRollbackError } = require("drizzle-orm");
const { drizzle } = require("drizzle-orm/node-postgres");
const { migrate } = require("drizzle-orm/node-postgres/migrator");
const schema = require("./drizzle_schema.cjs");

const { books, writers } = schema;
const url = process.env.DATABASE_URL;

function kit(...words) {
  const options = ["--dialect=postgresql", `--schema=${require.resolve("./drizzle_schema.cjs")}`];
  return execFileSync("drizzle-kit", [...words, ...options], { encoding: "utf8" });
}

async function main() {
  const db = drizzle(url, { schema });
  kit("generate");
  await migrate(db, { migrationsFolder: "drizzle" });
  match(kit("push", "--verbose", `--url=${url}`), /No changes detected/);

  const [ada] = await db
    .insert(writers)
    .values([{ name: "Ada" }, { name: "Alan" }])
    .returning();
  await db.insert(books).values([
    { writer: ada.id, title: "Notes", price: "12.5", tags: ["math"] },
    { writer: ada.id, title: "Letters", price: "7.5" },
  ]);
  const nested = await db.query.writers.findMany({
    columns: { name: true },
    orderBy: writers.name,
    with: { books: { columns: { title: true, state: true }, orderBy: books.price, limit: 1 } },
  });
  equal(nested, [
    { name: "Ada", books: [{ title: "Letters", state: "draft" }] },
    { name: "Alan", books: [] },
  ]);
  const found = await db.query.books.findFirst({
    where: arrayContains(books.tags, ["math"]),
    with: { author: true },
  });
  equal(found.author, ada);

  await db.transaction(async (tx) => {
    const upserted = await tx
      .insert(books)
      .values([
        { title: "Notes", price: "3" },
        { title: "Poems", price: "4" },
      ])
      .onConflictDoUpdate({ target: books.title, set: { price: sql`excluded.price` } })
      .returning({ inserted: sql`xmax = 0` });
    equal(upserted, [{ inserted: false }, { inserted: true }]);
    await rejects(
      tx.transaction((inner) => inner.delete(writers).then(() => inner.rollback())),
      TransactionRollbackError,
    );
  });
  equal(await db.select({ total: sum(books.price) }).from(books), [{ total: "14.50" }]);

  process.env.WITH_COPIES = "1";
  match(kit("push", `--url=${url}`), /Changes applied/);
  equal(await db.$count(books, sql`copies = 1`), 3);
  await db.$client.end();
}

main();
