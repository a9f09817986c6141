"""psycopg 3."""

import enum
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import samples
from harness import TIMEOUT_S, Case, main
from psycopg import errors
from psycopg.types import TypeInfo
from psycopg.types.enum import EnumInfo, register_enum
from psycopg.types.json import Json, Jsonb


class Connected(Case):
    def connect(self, **options):
        connection = psycopg.connect(self.url, **options)
        self.addCleanup(connection.close)
        return connection

    def setUp(self):
        self.db = self.connect()

    def value(self, sql, *parameters):
        return self.db.execute(sql, parameters).fetchone()[0]


class Statements(Connected):
    def test_values_survive_in_text_and_binary(self):
        self.db.execute(samples.create_table("sample"))
        for placeholder in ["%s", "%t", "%b"]:
            self.db.execute(samples.insert("sample", placeholder), samples.VALUES)
        for binary in [False, True]:
            rows = self.db.execute("SELECT * FROM sample", binary=binary).fetchall()
            self.assertEqual(rows, [tuple(samples.VALUES)] * 3)

    def test_json(self):
        self.db.execute("CREATE TABLE document (a json, b jsonb)")
        values = [Json(samples.DOCUMENT), Jsonb(samples.DOCUMENT)]
        self.db.execute("INSERT INTO document VALUES (%s, %s)", values)
        sql = "SELECT a, b -> 'b' FROM document WHERE b @> %s"
        row = self.db.execute(sql, [Jsonb({"a": [1]})], binary=True).fetchone()
        self.assertEqual(row, (samples.DOCUMENT, {"c": "Å"}))

    def test_ddl_is_part_of_the_transaction(self):
        other = self.connect(autocommit=True)
        visible = "SELECT count(*) FROM information_schema.tables WHERE table_name = 'draft'"
        self.db.execute("CREATE TABLE draft (k int PRIMARY KEY)")
        self.assertEqual(self.value(visible), 1)
        self.assertEqual(other.execute(visible).fetchone(), (0,))
        self.db.rollback()
        self.assertEqual(self.value(visible), 0)
        self.db.execute("CREATE TABLE draft (k int PRIMARY KEY)")
        self.db.commit()
        self.assertEqual(other.execute(visible).fetchone(), (1,))

    def test_a_nested_transaction_fails_alone(self):
        self.db.execute("CREATE TABLE once (k int PRIMARY KEY)")
        self.db.execute("INSERT INTO once VALUES (1)")
        with self.assertRaises(errors.UniqueViolation) as caught, self.db.transaction():
            self.db.execute("INSERT INTO once VALUES (2), (1)")
        self.assertEqual(caught.exception.diag.constraint_name, "once_pkey")
        self.assertEqual(self.value("SELECT array_agg(k) FROM once"), [1])

    def test_executemany_and_prepared_statements(self):
        self.db.execute("CREATE TABLE square (k int PRIMARY KEY, v bigint)")
        rows = [(k, k * k) for k in range(20)]
        self.db.cursor().executemany("INSERT INTO square VALUES (%s, %s)", rows)
        self.db.commit()
        for k, square in rows:
            self.assertEqual(self.value("SELECT v FROM square WHERE k = %s", k), square)
        self.assertEqual(self.value("SELECT sum(v) FROM square WHERE k = ANY(%s)", [2, 3]), 13)

    def test_copy_in_text_and_binary(self):
        self.db.execute("CREATE TABLE copied (k int PRIMARY KEY, v text)")
        rows = [(1, "a\tb"), (2, None)]
        cursor = self.db.cursor()
        for options in ["", "(FORMAT BINARY)"]:
            cursor.execute("TRUNCATE copied")
            with cursor.copy(f"COPY copied FROM STDIN {options}") as copy:
                copy.set_types(["int4", "text"])
                for row in rows:
                    copy.write_row(row)
            with cursor.copy(f"COPY copied TO STDOUT {options}") as copy:
                copy.set_types(["int4", "text"])
                self.assertEqual(sorted(copy.rows()), rows)

    def test_a_server_side_cursor(self):
        with self.db.cursor("numbers") as cursor:
            cursor.execute("SELECT n FROM generate_series(1, %s) n", [250])
            self.assertEqual(cursor.fetchmany(2), [(1,), (2,)])
            self.assertEqual(sum(n for (n,) in cursor), sum(range(3, 251)))

    def test_types_are_found_in_the_catalogue(self):
        info = TypeInfo.fetch(self.db, "jsonb")
        self.assertEqual((info.oid, info.array_oid), (3802, 3807))
        self.assertIsNone(TypeInfo.fetch(self.db, "hstore"))
        colour = enum.Enum("colour", ["red", "green"])
        self.db.execute("CREATE TYPE colour AS ENUM ('red', 'green')")
        register_enum(EnumInfo.fetch(self.db, "colour"), self.db, colour)
        self.assertEqual(self.value("SELECT %s::colour", colour.green), colour.green)

    def test_a_read_only_connection_cannot_write(self):
        self.db.read_only = True
        with self.assertRaises(errors.ReadOnlySqlTransaction):
            self.db.execute("CREATE TABLE refused (k int)")


class Activity(Connected):
    def setUp(self):
        self.db = self.connect(autocommit=True)
        self.other = self.connect(application_name="other")
        self.pid = self.other.info.backend_pid

    def wait_for(self, expected, sql):
        deadline = time.monotonic() + TIMEOUT_S / 10
        while (rows := self.db.execute(sql, [self.pid]).fetchall()) != expected:
            self.assertLess(time.monotonic(), deadline, f"{sql}: {rows}")
            time.sleep(0.02)

    def test_a_statement_is_listed_and_cancelled(self):
        activity = "SELECT application_name, state, query FROM pg_stat_activity WHERE pid = %s"
        with ThreadPoolExecutor() as pool:
            sleeping = pool.submit(self.other.execute, "SELECT pg_sleep(60)")
            self.wait_for([("other", "active", "SELECT pg_sleep(60)")], activity)
            self.assertTrue(self.value("SELECT pg_cancel_backend(%s)", self.pid))
            self.assertRaises(errors.QueryCanceled, sleeping.result)

    def test_terminating_a_connection_releases_its_locks(self):
        self.db.execute("CREATE TABLE held (k int PRIMARY KEY); INSERT INTO held VALUES (1)")
        self.other.execute("DELETE FROM held")
        self.wait_for(
            [("idle in transaction",)], "SELECT state FROM pg_stat_activity WHERE pid = %s"
        )
        locks = (
            "SELECT DISTINCT granted FROM pg_locks WHERE pid = %s AND relation = 'held'::regclass"
        )
        self.wait_for([(True,)], locks)
        self.assertTrue(self.value("SELECT pg_terminate_backend(%s)", self.pid))
        self.wait_for([], "SELECT 1 FROM pg_stat_activity WHERE pid = %s")
        self.assertRaises(errors.AdminShutdown, self.other.execute, "SELECT 1")
        self.assertEqual(self.value("DELETE FROM held RETURNING k"), 1)


if __name__ == "__main__":
    main()
