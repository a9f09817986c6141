"""A migration that runs in a branch and is merged leaves what it leaves on the trunk.

PostgreSQL has no branches, so this check runs only on a node.
"""

import re
import sys
import tempfile
from pathlib import Path

import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from check_sqlalchemy import ENVIRONMENT, Author, Base, changed_model
from harness import HERE, Case, main, query, run

DJANGO = """
import sys
from check_django import configure, manage

configure(sys.argv[1])
manage("migrate", *sys.argv[2:])
"""
TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:[\d.]+\+00")


def dump(url):
    """The schema and the rows, without their order, their times and the sequences' positions."""
    lines = TIME.sub("TIME", run("pg_dump", "--inserts", url).stdout).splitlines()
    ignored = ("SELECT pg_catalog.setval", "\\restrict", "\\unrestrict")
    return sorted(line for line in lines if not line.startswith(ignored))


class Migrations(Case):
    def setUp(self):
        self.direct = self.new_database()
        self.merged = self.new_database()

    def compare(self, migrate):
        """`migrate` gets a URL and the options of its connections."""
        migrate(self.direct, "")
        before = dump(self.merged)
        query(self.merged, "SELECT dbos_create_branch('migration')")
        migrate(self.merged, "-c dbos.branch=migration")
        self.assertEqual(dump(self.merged), before)
        query(self.merged, "SELECT dbos_merge_branch('migration')")
        self.assertNotEqual(dump(self.merged), before)
        self.assertEqual(dump(self.merged), dump(self.direct))

    def test_django(self):
        for target in [["shop", "0001"], [], ["shop", "zero"]]:

            def migrate(url, options, target=target):
                environment = {"PGOPTIONS": options, "PYTHONPATH": str(HERE)}
                run(sys.executable, "-c", DJANGO, url, *target, **environment)

            self.compare(migrate)
        site = "INSERT INTO django_site (domain, name) VALUES ('a', 'a') RETURNING id > 1"
        self.assertEqual(query(self.merged, site), "t")

    def test_alembic(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        config = Config(folder / "alembic.ini")
        config.set_main_option("script_location", str(folder / "migrations"))
        command.init(config, str(folder / "migrations"))
        (folder / "migrations" / "env.py").write_text(ENVIRONMENT)

        def connect(url, options):
            url = url.replace("postgresql:", "postgresql+psycopg:")
            engine = sa.create_engine(url, connect_args={"options": options}, poolclass=sa.NullPool)
            config.attributes["engine"] = engine
            return engine

        def upgrade(url, options):
            engine = connect(url, options)
            command.upgrade(config, "head")
            with engine.begin() as connection:
                count = connection.scalar(sa.text("SELECT count(*) FROM author"))
                connection.execute(sa.insert(Author).values(id=count + 1, name=f"n{count}"))

        def downgrade(url, options):
            connect(url, options)
            command.downgrade(config, "-1")

        for metadata in [Base.metadata, changed_model()]:
            config.attributes["metadata"] = metadata
            connect(self.direct, "")
            command.revision(config, autogenerate=True)
            self.compare(upgrade)
        self.compare(downgrade)


if __name__ == "__main__":
    main()
