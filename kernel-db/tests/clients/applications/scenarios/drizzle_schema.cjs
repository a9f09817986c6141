// The schema of use_drizzle.cjs. With WITH_COPIES in the environment, it has one more column.

const { relations } = require("drizzle-orm");
const pg = require("drizzle-orm/pg-core");

const state = pg.pgEnum("state", ["draft", "sold"]);
const writers = pg.pgTable("writers", {
  id: pg.uuid().primaryKey().defaultRandom(),
  name: pg.varchar({ length: 80 }).notNull().unique(),
  created: pg.timestamp({ withTimezone: true }).defaultNow(),
});
const books = pg.pgTable(
  "books",
  {
    id: pg.integer().primaryKey().generatedAlwaysAsIdentity(),
    writer: pg.uuid().references(() => writers.id, { onDelete: "cascade" }),
    title: pg.text().notNull(),
    state: state().default("draft"),
    price: pg.numeric({ precision: 8, scale: 2 }),
    tags: pg.text().array(),
    ...(process.env.WITH_COPIES && { copies: pg.integer().default(1) }),
  },
  (table) => [pg.uniqueIndex().on(table.title), pg.index().using("gin", table.tags)],
);

module.exports = {
  state,
  writers,
  books,
  ofWriters: relations(writers, ({ many }) => ({ books: many(books) })),
  ofBooks: relations(books, ({ one }) => ({
    author: one(writers, { fields: [books.writer], references: [writers.id] }),
  })),
};
