"""pgjdbc. CLASSPATH names the driver, if it is not Debian's libpostgresql-jdbc-java."""

import os
from urllib.parse import urlsplit

from harness import HERE, Case, load_shop, main, run


def report(url):
    load_shop(url)
    parts = urlsplit(url)
    address = f"jdbc:postgresql://{parts.hostname}:{parts.port}{parts.path}?user={parts.username}"
    driver = os.environ.get("CLASSPATH", "/usr/share/java/postgresql.jar")
    return run("java", "-cp", driver, HERE / "Metadata.java", address).stdout


class Jdbc(Case):
    def test_metadata_is_what_it_is_on_postgresql(self):
        expected = report(self.new_database(oracle=True))
        self.assertIn("FK_NAME=purchase_customer_id_fkey", expected)
        self.assertIn("generated a key above 40: true", expected)
        self.assertEqual(report(self.url), expected)


if __name__ == "__main__":
    main()
