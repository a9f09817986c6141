"""A queue that runs at most three exports at a time, however many processes serve it.

Each export stores when it ran in `export`, so a query can check the limit.

usage: DBOS_SYSTEM_DATABASE_URL=postgresql://dbos@127.0.0.1:5440/exports_dbos_sys python exports.py
"""

import threading
import time

from dbos import DBOS, SetWorkflowID
from sqlalchemy import text

from shared import configure

EXPORTS = 18
CONCURRENCY = 3
RENDER_S = 1.5

database = configure(
    "exports",
    """CREATE TABLE IF NOT EXISTS export (
        row_id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
        export_id int NOT NULL,
        started_s float8 NOT NULL,
        ended_s float8 NOT NULL)""",
)


@DBOS.step()
def render(export_id: int) -> list[float]:
    """Stands for slow work outside the database. If the process dies here, the step runs again."""
    started_s = time.time()
    print(f"export {export_id}: rendering", flush=True)
    time.sleep(RENDER_S)
    return [started_s, time.time()]


@database.transaction
def publish(export_id: int, started_s: float, ended_s: float) -> None:
    database.sql_session().execute(
        text("INSERT INTO export (export_id, started_s, ended_s) VALUES (:id, :started, :ended)"),
        {"id": export_id, "started": started_s, "ended": ended_s},
    )


@DBOS.workflow()
def export(export_id: int) -> None:
    started_s, ended_s = render(export_id)
    publish(export_id, started_s, ended_s)


def main() -> None:
    DBOS.launch()
    queue = DBOS.register_queue("exports", global_concurrency=CONCURRENCY, polling_interval_sec=0.2)
    for export_id in range(1, EXPORTS + 1):
        # Every replica enqueues the same ids, and each id runs once.
        with SetWorkflowID(f"export-{export_id}"):
            queue.enqueue(export, export_id)
    threading.Event().wait()


if __name__ == "__main__":
    main()
