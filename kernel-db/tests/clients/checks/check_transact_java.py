"""DBOS Transact for Java. TRANSACT_PROGRAMS names the folder of scripts/build/transact.sh."""

import os
from urllib.parse import urlsplit

from harness import HERE, Case, main, run


class TransactJava(Case):
    def report(self, url):
        parts = urlsplit(url)
        address = f"jdbc:postgresql://{parts.hostname}:{parts.port}{parts.path}"
        libraries = f"{os.environ['TRANSACT_PROGRAMS']}/java/lib/*"
        program = ["java", "-cp", libraries, HERE / "Transact.java"]
        done = run(*program, address, parts.username, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        # The library only logs the failures of its background statements.
        self.assertNotIn("PSQLException", done.stderr)
        return done.stdout

    def test_the_results_are_those_on_postgresql(self):
        expected = self.report(self.new_database(oracle=True))
        self.assertIn("duplicate of: q-delayed\n", expected)
        self.assertIn("debounced: 4\n", expected)
        self.assertIn("collected: []\n", expected)
        self.assertEqual(self.report(self.absent_database()), expected)


if __name__ == "__main__":
    main()
