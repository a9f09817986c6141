// Sequelize creates a schema, stores and queries with findOrCreate, and alters the schema.

const { deepStrictEqual: equal, rejects } = require("node:assert");
const { DataTypes, Op, Sequelize, UniqueConstraintError } = require("sequelize");

const sequelize = new Sequelize(process.env.DATABASE_URL, { logging: false });
const Writer = sequelize.define("Writer", {
  email: { type: DataTypes.STRING, unique: true, allowNull: false },
  name: { type: DataTypes.TEXT, comment: "As printed" },
});

function defineBook(changes) {
  const columns = {
    title: { type: DataTypes.STRING(80), unique: true },
    state: { type: DataTypes.ENUM("draft", "sold"), defaultValue: "draft" },
    price: DataTypes.DECIMAL(8, 2),
    tags: DataTypes.ARRAY(DataTypes.TEXT),
    details: DataTypes.JSONB,
    ...changes,
  };
  const indexes = [{ fields: ["details"], using: "gin", operator: "jsonb_path_ops" }];
  const Book = sequelize.define("Book", columns, { paranoid: true, indexes });
  Writer.hasMany(Book, { onDelete: "CASCADE" });
  return Book;
}

async function findOrCreate() {
  const request = { where: { email: "ada@example.com" }, defaults: { name: 'Ada "A", (L)' } };
  const results = await Promise.all([1, 2, 3].map(() => Writer.findOrCreate(request)));
  equal(results.map(([, created]) => created).sort(), [false, false, true]);
  equal(
    results.map(([writer]) => writer.name),
    Array(3).fill(request.defaults.name),
  );
  await rejects(
    Writer.findOrCreate({ where: { name: "Alan" }, defaults: request.where }),
    UniqueConstraintError,
  );
  return results[0][0];
}

async function main() {
  let Book = defineBook({});
  await sequelize.sync();
  const ada = await findOrCreate();
  const defaults = { WriterId: ada.id, price: 12.5, tags: ["math"], details: { pages: 65 } };
  const [notes] = await Book.findOrCreate({ where: { title: "Notes" }, defaults });
  equal(
    [notes.state, notes.price, notes.tags, notes.details],
    ["draft", "12.50", ["math"], { pages: 65 }],
  );
  await Book.bulkCreate(
    [
      { title: "Notes", price: 3 },
      { title: "Poems", price: 4 },
    ],
    { updateOnDuplicate: ["price"] },
  );
  await Book.upsert({ title: "Poems", price: 5 });
  await sequelize.transaction(async (transaction) => {
    const locked = await Book.findByPk(notes.id, { transaction, lock: true, skipLocked: true });
    await locked.increment("price", { transaction });
  });
  equal(await Book.sum("price"), 9);
  const where = { tags: { [Op.overlap]: ["math"] }, "details.pages": { [Op.gt]: 60 } };
  const { count, rows } = await Writer.findAndCountAll({
    include: { model: Book, where },
    limit: 1,
  });
  equal([count, rows[0].Books.map((book) => book.title)], [1, ["Notes"]]);
  await Book.destroy({ where: { title: "Poems" } });

  Book = defineBook({
    state: { type: DataTypes.ENUM("draft", "lent", "sold"), defaultValue: "lent" },
    price: DataTypes.DECIMAL(10, 3),
    copies: { type: DataTypes.INTEGER, defaultValue: 1, allowNull: false },
  });
  await sequelize.sync({ alter: true });
  equal(
    (await Book.findAll()).map((b) => [b.title, b.price, b.copies]),
    [["Notes", "4.000", 1]],
  );
  const schema = sequelize.getQueryInterface();
  const { state } = await schema.describeTable("Books");
  equal([state.defaultValue, state.special.sort()], ["lent", ["draft", "lent", "sold"]]);
  equal((await schema.describeTable("Writers")).name.comment, "As printed");
  await ada.destroy();
  equal(await Book.count(), 0);
  await sequelize.drop({});
  equal(await schema.showAllTables(), []);
  await sequelize.close();
}

main();
