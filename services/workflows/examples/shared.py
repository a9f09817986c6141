"""The setup that both examples need."""

import os
import sys

from dbos import DBOS, DBOSPortableJSONSerializer, SQLAlchemyDatasource
from dbos import run_dbos_database_migrations as migrate
from sqlalchemy import text

# Any number that the application uses for no other advisory lock.
CREATE_TABLE_LOCK = 1


def configure(name: str, create_table: str) -> SQLAlchemyDatasource:
    """Configures the library, creates the application's table, and returns its datasource.

    `dbos service create` sets the URL. The library reads the executor id by itself.
    """
    url = os.environ.get("DBOS_SYSTEM_DATABASE_URL")
    if not url:
        sys.exit("set DBOS_SYSTEM_DATABASE_URL, or start this program with `dbos service create`")
    # This creates the database, which must exist before the datasource connects to it.
    migrate(url)
    # With JSON instead of pickle, `dbos workflow show` can print arguments and results.
    DBOS(
        config={
            "name": name,
            "system_database_url": url,
            "serializer": DBOSPortableJSONSerializer(),
        }
    )
    database = SQLAlchemyDatasource.create(url)
    with database.engine.begin() as connection:
        # Replicas start at the same time.
        connection.execute(text("SELECT pg_advisory_xact_lock(:key)"), {"key": CREATE_TABLE_LOCK})
        connection.execute(text(create_table))
    return database
