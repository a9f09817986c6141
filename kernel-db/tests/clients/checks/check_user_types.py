"""Composite types, domains and aggregates through psycopg, psql and pg_dump."""

import psycopg
from check_pg_dump import copy_plain, schema
from harness import Case, main, psql, query
from psycopg.types.composite import CompositeInfo, register_composite

SCHEMA = """
CREATE DOMAIN year AS int DEFAULT 2000 NOT NULL CHECK (VALUE > 1900);
CREATE TYPE work AS (title text, pages int);
CREATE TABLE book (id int PRIMARY KEY, made year, main work, others work[]);
CREATE TABLE archive (old book);
CREATE FUNCTION books(y year) RETURNS SETOF book LANGUAGE sql
    AS 'SELECT * FROM public.book WHERE made = y';
CREATE FUNCTION glue(text, text) RETURNS text LANGUAGE sql AS 'SELECT concat($1, $2)';
CREATE AGGREGATE all_of(text) (SFUNC = glue, STYPE = text, INITCOND = '>');
COMMENT ON DOMAIN year IS 'a year';
INSERT INTO book VALUES (1, DEFAULT, ('a "b"', NULL), ARRAY[('c', 2)::work]);
INSERT INTO archive SELECT b FROM book b;
"""


class UserTypes(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.oracle = cls.new_database(oracle=True)
        for url in [cls.url, cls.oracle]:
            query(url, SCHEMA)

    def test_a_dump_is_postgresqls_and_restores(self):
        self.assertEqual(schema(self.url), schema(self.oracle))
        copy = self.new_database()
        copy_plain(self.url, copy)
        for sql in [
            "SELECT to_json(old) FROM archive",
            "SELECT all_of((main).title) FROM books(2000)",
        ]:
            self.assertEqual(query(copy, sql), query(self.oracle, sql))

    def test_psql_describes_them(self):
        for command in [r"\dD", r"\dT", r"\da", r"\d work", r"\d book", r"\df"]:
            self.assertEqual(
                psql(self.url, "-c", command).stdout, psql(self.oracle, "-c", command).stdout
            )

    def test_values_survive_in_text_and_binary(self):
        with psycopg.connect(self.url) as db:
            info = CompositeInfo.fetch(db, "work")
            register_composite(info, db)
            value = info.python_type("x, (y)", None)
            for mark, binary in [("%t", False), ("%b", True)]:
                sql = f"UPDATE book SET main = {mark}, others = {mark} RETURNING main, others, made"
                row = db.execute(sql, [value, [value, None]], binary=binary).fetchone()
                self.assertEqual(row, (value, [value, None], 2000))
            with db.cursor().copy("COPY archive TO STDOUT (FORMAT binary)") as out:
                data = b"".join(out)
            with db.cursor().copy("COPY archive FROM STDIN (FORMAT binary)") as into:
                into.write(data)
            self.assertEqual(
                db.execute("SELECT count(*) FROM archive GROUP BY old").fetchall(), [(2,)]
            )
            with self.assertRaises(psycopg.errors.CheckViolation) as caught:
                db.execute("UPDATE book SET made = %s", [1])
            self.assertEqual(caught.exception.diag.constraint_name, "year_check")
            db.rollback()


if __name__ == "__main__":
    main()
