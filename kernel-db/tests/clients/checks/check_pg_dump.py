"""pg_dump and pg_restore, from the server under test to PostgreSQL and back."""

import tempfile
from pathlib import Path

from harness import Case, load_shop, main, psql, query, run

CONTENTS = [
    "SELECT * FROM customer ORDER BY id",
    "SELECT * FROM purchase ORDER BY id",
    'SELECT * FROM "Line Item" ORDER BY 1, 2',
    "SELECT * FROM audit.event ORDER BY ticket",
    "SELECT * FROM spending ORDER BY name",
    "SELECT * FROM audit.big_spender",
    "SELECT with_tax(amount) FROM audit.purchases_of(1) ORDER BY purchase",
    "SELECT last_value, is_called FROM customer_id_seq",
    "SELECT last_value, is_called FROM purchase_id_seq",
    "SELECT last_value, is_called FROM audit.ticket",
]

SELECTIONS = [
    "--table=customer",
    "--table=audit.* --exclude-table=*.event",
    "--table=(spending|purchase) --exclude-table-data=p*",
    "--schema=a* --strict-names",
    "--exclude-schema=audit",
]


def schema(url, *options):
    """The statements of a dump, without comments and psql's random \\restrict keys."""
    lines = run("pg_dump", "--schema-only", *options, url).stdout.splitlines()
    return "\n".join(line for line in lines if line and not line.startswith(("--", "\\")))


def copy_plain(source, target, *options):
    dump = run("pg_dump", *options, source).stdout
    psql(target, "-q", "-v", "ON_ERROR_STOP=1", "-f", "-", stdin=dump)


def copy_custom(source, target, *options):
    with tempfile.TemporaryDirectory() as folder:
        archive = Path(folder, "dump")
        run("pg_dump", "--format=custom", "--file", archive, source)
        run("pg_restore", *options, "--dbname", target, archive)


class Dump(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.oracle = cls.new_database(oracle=True)
        load_shop(cls.url)
        load_shop(cls.oracle)

    def assert_restored(self, url):
        for sql in CONTENTS:
            self.assertEqual(query(url, sql), query(self.oracle, sql), sql)
        self.assertEqual(schema(url), schema(self.oracle))
        insert = "INSERT INTO purchase (customer_id, total) VALUES ({}, 1) RETURNING id > 40"
        self.assertEqual(query(url, insert.format(1)), "t")
        orphan = psql(url, "-c", insert.format(99), check=False)
        self.assertIn("purchase_customer_id_fkey", orphan.stderr)

    def test_the_schema_is_dumped_as_postgresql_dumps_it(self):
        self.assertIn("CREATE VIEW audit.big_spender", schema(self.oracle))
        self.assertEqual(schema(self.url), schema(self.oracle))

    def test_patterns_select_what_they_select_on_postgresql(self):
        for selection in SELECTIONS:
            with self.subTest(selection):
                options = selection.split()
                self.assertEqual(schema(self.url, *options), schema(self.oracle, *options))

    def test_a_plain_dump_loads_in_postgresql(self):
        target = self.new_database(oracle=True)
        copy_plain(self.url, target)
        self.assert_restored(target)

    def test_a_custom_dump_loads_in_postgresql(self):
        target = self.new_database(oracle=True)
        copy_custom(self.url, target)
        self.assert_restored(target)

    def test_a_plain_dump_of_postgresql_loads(self):
        target = self.new_database()
        copy_plain(self.oracle, target)
        self.assert_restored(target)

    def test_a_custom_dump_of_postgresql_loads(self):
        target = self.new_database()
        copy_custom(self.oracle, target)
        self.assert_restored(target)

    def test_a_dump_with_inserts_loads(self):
        target = self.new_database()
        copy_plain(self.url, target, "--column-inserts")
        self.assert_restored(target)

    def test_a_restore_replaces_existing_objects_in_one_transaction(self):
        target = self.new_database()
        load_shop(target)
        query(target, "UPDATE customer SET active = false")
        copy_custom(self.oracle, target, "--clean", "--if-exists", "--single-transaction")
        self.assert_restored(target)


if __name__ == "__main__":
    main()
