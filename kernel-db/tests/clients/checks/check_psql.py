"""psql: scripts, \\copy and the \\d family."""

import tempfile
from pathlib import Path

from harness import SHOP, Case, load_shop, main, psql, query

# Each command must print what it prints on PostgreSQL.
DESCRIBE = r"""
\d
\dt
\dt audit.*
\di
\dv
\ds
\dn
\df
\df audit.*
\dfn audit.*
\dft
\dF cust*
\dO cust*
\dconfig+ enable_memoize
\dT
\dT+ mood
\d customer
\d purchase
\d "Line Item"
\d audit.event
\d+ customer
\d+ purchase
\d spending
\d+ spending
\d purchase_open
\d customer_lower_name
\d customer_pkey
\d customer_id_seq
\d purchase_id_seq
\d audit.ticket
\sf with_tax
\sf audit.purchases_of
\sv audit.big_spender
\dm
\dD
\dE
\dy
\dp customer
\dd
\du dbos
"""


class Describe(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.oracle = cls.new_database(oracle=True)
        load_shop(cls.url)
        load_shop(cls.oracle)

    def test_commands_print_what_they_print_on_postgresql(self):
        for command in DESCRIBE.strip().splitlines():
            with self.subTest(command):
                expected = psql(self.oracle, "-c", command, check=False)
                actual = psql(self.url, "-c", command, check=False)
                self.assertNotIn("ERROR", expected.stderr)
                self.assertEqual(actual.stderr + actual.stdout, expected.stderr + expected.stdout)

    def test_listings_show_sizes_and_comments(self):
        self.assertRegex(
            query(self.url, r"\dt+ customer"), r"\|[1-9]\d* (bytes|kB)\|People who buy$"
        )
        self.assertRegex(query(self.url, r"\di+ purchase_open"), r"\|btree\|[1-9]\d* (bytes|kB)\|$")
        self.assertRegex(query(self.url, r"\dn+ audit"), r"Who did what$")
        self.assertRegex(query(self.url, r"\df+ with_tax"), r"\|immutable\|.*\|Adds tax$")
        name = query(self.url, "SELECT current_database()")
        self.assertRegex(
            query(self.url, rf"\l+ {name}"), rf"^{name}\|dbos\|UTF8\|.*\d (bytes|kB|MB)"
        )


class Scripts(Case):
    def test_a_script_in_one_transaction_commits(self):
        url = self.new_database()
        psql(url, "-q", "-1", "-v", "ON_ERROR_STOP=1", "-f", SHOP)
        self.assertEqual(query(url, "SELECT * FROM audit.big_spender"), "Ada")

    def test_a_failed_script_in_one_transaction_leaves_nothing(self):
        script = "CREATE TABLE half (k int PRIMARY KEY);\nINSERT INTO half VALUES (1), (1);\n"
        done = psql(self.url, "-1", "-v", "ON_ERROR_STOP=1", "-f", "-", stdin=script, check=False)
        self.assertEqual(done.returncode, 3)
        self.assertIn('violates unique constraint "half_pkey"', done.stderr)
        self.assertEqual(query(self.url, "SELECT to_regclass('half') IS NULL"), "t")

    def test_an_error_points_at_its_cause(self):
        done = psql(self.url, "-c", "SELECT 1 FROM nowhere", check=False)
        self.assertIn("LINE 1: SELECT 1 FROM nowhere\n" + " " * 22 + "^", done.stderr)

    def test_copy_reads_and_writes_csv_files(self):
        text = 'k,note,day\n1,"a,b",2024-02-29\n2,"two\nlines",\n3,"",1999-12-31\n'
        query(self.url, "CREATE TABLE note (k int PRIMARY KEY, note text, day date)")
        with tempfile.TemporaryDirectory() as folder:
            source, target = Path(folder, "in.csv"), Path(folder, "out.csv")
            source.write_text(text)
            loaded = psql(self.url, "-c", rf"\copy note FROM '{source}' CSV HEADER")
            self.assertEqual(loaded.stdout, "COPY 3\n")
            psql(self.url, "-c", rf"\copy (SELECT * FROM note ORDER BY k) TO '{target}' CSV HEADER")
            self.assertEqual(target.read_text(), text)

    def test_a_failed_copy_names_the_line_and_loads_nothing(self):
        query(self.url, "CREATE TABLE number (k int PRIMARY KEY)")
        done = psql(self.url, "-c", r"\copy number FROM pstdin", stdin="1\nx\n", check=False)
        self.assertIn("COPY number, line 2, column k", done.stderr)
        self.assertEqual(query(self.url, "SELECT count(*) FROM number"), "0")

    def test_fetch_count_reads_through_a_cursor(self):
        sql = "SELECT generate_series(1, 5)"
        done = psql(self.url, "-At", "-v", "FETCH_COUNT=2", "-c", sql)
        self.assertEqual(done.stdout.split(), ["1", "2", "3", "4", "5"])


if __name__ == "__main__":
    main()
