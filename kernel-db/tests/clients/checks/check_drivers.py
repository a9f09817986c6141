"""psycopg 2, asyncpg and pg8000."""

import io
import json
import unittest
from urllib.parse import urlsplit

import asyncpg
import pg8000.dbapi
import psycopg2
import psycopg2.errors
import psycopg2.extras
import samples
from harness import Case, main


class Psycopg2(Case):
    def setUp(self):
        self.db = psycopg2.connect(self.url)
        self.addCleanup(self.db.close)
        self.cursor = self.db.cursor()

    def test_values_survive(self):
        psycopg2.extras.register_uuid()
        self.cursor.execute(samples.create_table("sample"))
        self.cursor.execute(samples.insert("sample"), samples.VALUES)
        self.cursor.execute("SELECT * FROM sample")
        row = [bytes(v) if isinstance(v, memoryview) else v for v in self.cursor.fetchone()]
        self.assertEqual(row, samples.VALUES)
        self.assertEqual(self.cursor.description[6][4:6], (20, 4))

    def test_batches_copy_and_named_cursors(self):
        self.cursor.execute("CREATE TABLE batch (k int PRIMARY KEY, v jsonb)")
        rows = [(k, psycopg2.extras.Json({"k": k})) for k in range(3)]
        psycopg2.extras.execute_values(self.cursor, "INSERT INTO batch VALUES %s", rows)
        self.cursor.copy_from(io.StringIO("3\t\\N\n"), "batch")
        with self.db.cursor("reader") as named:
            named.execute("SELECT v FROM batch WHERE k IN %s ORDER BY k", [(2, 3)])
            self.assertEqual(list(named), [({"k": 2},), (None,)])

    def test_an_error_aborts_the_transaction(self):
        self.assertRaises(psycopg2.errors.DivisionByZero, self.cursor.execute, "SELECT 1 / 0")
        self.assertRaises(psycopg2.errors.InFailedSqlTransaction, self.cursor.execute, "SELECT 1")
        self.db.rollback()
        self.cursor.execute("SHOW transaction_isolation")
        self.assertEqual(self.cursor.fetchone(), ("read committed",))


class Asyncpg(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.db = await asyncpg.connect(self.url)
        self.addAsyncCleanup(self.db.close)

    async def test_values_survive(self):
        await self.db.execute(samples.create_table("sample"))
        await self.db.execute(samples.insert("sample", "${}"), *samples.VALUES)
        await self.db.copy_records_to_table("sample", records=[samples.VALUES])
        rows = await self.db.fetch("SELECT * FROM sample")
        self.assertEqual([list(row) for row in rows], [samples.VALUES] * 2)

    async def test_enums_and_their_arrays_are_introspected(self):
        await self.db.execute("CREATE TYPE size AS ENUM ('s', 'm')")
        self.assertEqual(await self.db.fetchval("SELECT $1::size[]", ["m", "s"]), ["m", "s"])

    async def test_a_json_codec(self):
        codec = {"encoder": json.dumps, "decoder": json.loads, "schema": "pg_catalog"}
        await self.db.set_type_codec("jsonb", **codec)
        found = await self.db.fetchval("SELECT $1::jsonb -> 'a'", samples.DOCUMENT)
        self.assertEqual(found, samples.DOCUMENT["a"])

    async def test_a_cursor_in_a_transaction(self):
        async with self.db.transaction():
            await self.db.execute("CREATE TABLE number (k int PRIMARY KEY)")
            await self.db.executemany("INSERT INTO number VALUES ($1)", [(k,) for k in range(120)])
            found = [row["k"] async for row in self.db.cursor("SELECT k FROM number ORDER BY k")]
        self.assertEqual(found, list(range(120)))

    async def test_a_pool_resets_its_connections(self):
        async with asyncpg.create_pool(self.url, min_size=1, max_size=1) as pool:
            await pool.execute("SET application_name = 'first user'")
            self.assertEqual(await pool.fetchval("SHOW application_name"), "")


class Pg8000(Case):
    def setUp(self):
        url = urlsplit(self.url)
        self.db = pg8000.dbapi.connect(url.username, url.hostname, url.path[1:], url.port)
        self.addCleanup(self.db.close)
        self.cursor = self.db.cursor()

    def test_values_survive(self):
        self.cursor.execute(samples.create_table("sample"))
        self.cursor.execute(samples.insert("sample"), samples.VALUES)
        self.db.commit()
        self.cursor.execute("SELECT * FROM sample")
        self.assertEqual(self.cursor.fetchone(), samples.VALUES)

    def test_copy_and_rollback(self):
        self.cursor.execute("CREATE TABLE copied (k int PRIMARY KEY)")
        self.db.commit()
        self.cursor.execute("COPY copied FROM STDIN", stream=io.StringIO("1\n2\n"))
        self.assertEqual(self.cursor.rowcount, 2)
        self.db.rollback()
        self.cursor.execute("SELECT count(*) FROM copied")
        self.assertEqual(self.cursor.fetchone(), [0])


if __name__ == "__main__":
    main()
