"""SQLAlchemy, and Alembic and pandas on top of it."""

import tempfile
from decimal import Decimal
from pathlib import Path

import pandas
import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from harness import Case, load_shop, main
from sqlalchemy import orm
from sqlalchemy.dialects import postgresql


class Base(orm.DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "author"
    __table_args__ = {"comment": "Writers"}
    id = sa.Column(sa.Integer, primary_key=True)
    name = sa.Column(sa.String(30), nullable=False, unique=True, comment="In full")
    kind = sa.Column(sa.Enum("poet", "novelist", name="kind"), server_default="poet")
    facts = sa.Column(postgresql.JSONB)
    joined = sa.Column(sa.DateTime(timezone=True), server_default=sa.func.now())
    books = orm.relationship("Book", cascade="all, delete", passive_deletes=True)


class Book(Base):
    __tablename__ = "book"
    __table_args__ = (
        sa.CheckConstraint("price > 0", name="positive_price"),
        sa.Index("cheap_book", "title", postgresql_where=sa.text("price < 5")),
    )
    id = sa.Column(sa.BigInteger, sa.Identity(), primary_key=True)
    author_id = sa.Column(sa.ForeignKey("author.id", ondelete="CASCADE"), index=True)
    title = sa.Column(sa.Text)
    price = sa.Column(sa.Numeric(6, 2))
    tags = sa.Column(postgresql.ARRAY(sa.Text))


class Engines(Case):
    def engine(self, url=None):
        engine = sa.create_engine(url or self.url)
        self.addCleanup(engine.dispose)
        return engine


def reflect(engine, schema):
    """All that the inspector reports about a schema, as text."""
    inspector = sa.inspect(engine)
    found = {}
    for kind in ["table_names", "view_names", "sequence_names", "enums"]:
        found[kind] = sorted(map(repr, getattr(inspector, f"get_{kind}")(schema)))
    for kind in [
        "columns",
        "pk_constraint",
        "foreign_keys",
        "indexes",
        "unique_constraints",
        "check_constraints",
        "table_comment",
    ]:
        tables = getattr(inspector, f"get_multi_{kind}")(schema, kind=sa.engine.ObjectKind.ANY)
        found.update({f"{kind} of {table}": repr(value) for table, value in tables.items()})
    return found


class Sqlalchemy(Engines):
    def test_create_all_the_orm_and_drop_all(self):
        engine = self.engine()
        Base.metadata.create_all(engine)
        Base.metadata.create_all(engine)
        with orm.Session(engine) as session:
            books = [Book(title=f"b{n}", price=Decimal(n), tags=["x"]) for n in [1, 2, 3]]
            session.add_all([Author(name="A", facts={"age": 36}, books=books), Author(name="B")])
            session.commit()
            self.assertEqual(len({book.id for book in books}), 3)
            totals = sa.select(Author.name, Author.kind, sa.func.sum(Book.price)).join(Book)
            totals = totals.where(Author.facts["age"].as_integer() > 30).group_by(Author.id)
            self.assertEqual(session.execute(totals).all(), [("A", "poet", Decimal("6.00"))])
            upsert = postgresql.insert(Author).values(name="B")
            upsert = upsert.on_conflict_do_update(
                index_elements=["name"], set_={"kind": "novelist"}
            )
            self.assertEqual(session.scalar(upsert.returning(Author.kind)), "novelist")
            session.execute(sa.delete(Author).where(Author.name == "A"))
            self.assertEqual(session.query(Book).count(), 0)
        Base.metadata.drop_all(engine)
        self.assertEqual(sa.inspect(engine).get_table_names(), [])

    def test_reflection_finds_what_it_finds_on_postgresql(self):
        urls = [self.new_database(), self.new_database(oracle=True)]
        for url in urls:
            load_shop(url)
        engine, oracle = map(self.engine, urls)
        self.assertEqual(
            sa.inspect(engine).get_schema_names(), sa.inspect(oracle).get_schema_names()
        )
        for schema in [None, "audit"]:
            self.assertEqual(reflect(engine, schema), reflect(oracle, schema))
        purchase = sa.Table("purchase", sa.MetaData(), autoload_with=engine)
        self.assertEqual([key.target_fullname for key in purchase.foreign_keys], ["customer.id"])


ENVIRONMENT = """
from alembic import context

with context.config.attributes["engine"].connect() as connection:
    context.configure(connection, target_metadata=context.config.attributes["metadata"])
    with context.begin_transaction():
        context.run_migrations()
"""


def changed_model():
    metadata = sa.MetaData()
    author = Author.__table__.to_metadata(metadata)
    book = Book.__table__.to_metadata(metadata)
    author.append_column(sa.Column("rank", sa.Integer, nullable=False, server_default="7"))
    author.c.name.type = sa.String(80)
    book.c.title.nullable = False
    book.append_constraint(sa.UniqueConstraint("author_id", "title", name="one_title"))
    return metadata


class Alembic(Engines):
    def test_generated_migrations_run_up_and_down(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        engine = self.engine()
        config = Config(folder / "alembic.ini", attributes={"engine": engine})
        config.set_main_option("script_location", str(folder / "migrations"))
        command.init(config, str(folder / "migrations"))
        (folder / "migrations" / "env.py").write_text(ENVIRONMENT)
        for number, metadata in enumerate([Base.metadata, changed_model()]):
            config.attributes["metadata"] = metadata
            command.revision(config, autogenerate=True)
            command.upgrade(config, "head")
            # Raises if autogenerate finds a difference.
            command.check(config)
            with engine.begin() as connection:
                connection.execute(sa.insert(Author).values(name=f"n{number}"))
        with engine.connect() as connection:
            self.assertEqual(connection.scalars(sa.text("SELECT rank FROM author")).all(), [7, 7])
        command.downgrade(config, "-1")
        self.assertNotIn("rank", [c["name"] for c in sa.inspect(engine).get_columns("author")])
        command.downgrade(config, "base")
        self.assertEqual(sa.inspect(engine).get_table_names(), ["alembic_version"])


class Pandas(Engines):
    def test_a_frame_survives(self):
        engine = self.engine()
        times = pandas.to_datetime(["2024-01-01 10:00", "2024-01-02 11:30", None]).as_unit("us")
        columns = {"n": [1, 2, 3], "x": [0.5, None, 2.0], "s": ["a", "Å", None], "at": times}
        frame = pandas.DataFrame({**columns, "ok": [True, False, True]})
        frame.head(1).to_sql("frame", engine)
        frame.head(2).to_sql("frame", engine, if_exists="replace")
        frame.tail(1).to_sql("frame", engine, if_exists="append", method="multi")
        table = pandas.read_sql("frame", engine).sort_values("index", ignore_index=True)
        pandas.testing.assert_frame_equal(table.drop(columns="index"), frame, check_dtype=False)
        totals = pandas.read_sql(
            "SELECT ok, sum(x) FROM frame GROUP BY ok ORDER BY ok DESC", engine
        )
        self.assertEqual(totals["sum"][0], 2.5)


if __name__ == "__main__":
    main()
