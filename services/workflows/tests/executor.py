"""The application of the failover test. It starts workflows until the file `stop` exists.

Each execution of a step appends `WORKFLOW STEP TOKEN EXECUTOR` to the file `steps`, and returns
its random token. The file `started` lists the workflows whose start was acknowledged.

usage: python executor.py STEP_SECONDS
"""

import os
import sys
import threading
import time
import traceback
import uuid

from dbos import DBOS, DBOSPortableJSONSerializer, SetWorkflowID, SQLAlchemyDatasource
from dbos import run_dbos_database_migrations as migrate
from sqlalchemy import text

URL = os.environ["DBOS_SYSTEM_DATABASE_URL"]
INSTANCE = os.environ["DBOS_INSTANCE"]
STEP_S = float(sys.argv[1])
POLL_S = 2 * STEP_S

migrate(URL)
serializer = DBOSPortableJSONSerializer()
DBOS(config={"name": "flow", "system_database_url": URL, "serializer": serializer})
database = SQLAlchemyDatasource.create(URL)


def append(name, line):
    with open(name, "a") as file:
        file.write(f"{line}\n")


@DBOS.step()
def step(number, is_held):
    token = uuid.uuid4().hex
    append("steps", f"{DBOS.workflow_id} {number} {token} {DBOS.executor_id}")
    time.sleep(STEP_S)
    while is_held and not os.path.exists("stop"):
        time.sleep(0.1)
    return token


@database.transaction
def effect():
    insert = text("INSERT INTO effect (workflow_id) VALUES (:id)")
    database.sql_session().execute(insert, {"id": DBOS.workflow_id})


@DBOS.workflow()
def flow(is_held):
    first = step(0, False)
    effect()
    return [first, step(1, is_held), step(2, False)]


def feed(start):
    try:
        while not os.path.exists("stop"):
            handle = start()
            append("started", handle.workflow_id)
            handle.get_result(polling_interval_sec=POLL_S)
    except Exception:
        append("errors", traceback.format_exc())


DBOS.launch()
queue = DBOS.register_queue("flows", global_concurrency=8, polling_interval_sec=POLL_S)
# This workflow is unfinished whenever its executor is killed.
with SetWorkflowID(f"held-{INSTANCE}"):
    DBOS.start_workflow(flow, True)
with open(f"{INSTANCE}.pid", "w") as file:
    file.write(str(os.getpid()))
for start in (lambda: DBOS.start_workflow(flow, False), lambda: queue.enqueue(flow, False)):
    threading.Thread(target=feed, args=[start], daemon=True).start()
threading.Event().wait()
