"""A Python application for check_commands.py. It runs one JSON command per line of its input.

usage: python app.py URL SCHEMA
"""

import json
import sys

from dbos import DBOS, SetEnqueueOptions, SetWorkflowAttributes, SetWorkflowID


@DBOS.step()
def double(number):
    return 2 * number


@DBOS.workflow(name="child")
def child():
    return DBOS.recv("go", timeout_seconds=600)


@DBOS.workflow(name="sample")
def sample(number, waits):
    double(number)
    for value in (1, 2):
        DBOS.set_event("progress", value)
        DBOS.write_stream("log", value)
    if waits:
        with SetWorkflowID(f"{DBOS.workflow_id}-child"):
            DBOS.start_workflow(child)
        DBOS.recv("go", timeout_seconds=600)
    return double(number + 1)


def run(workflow_id):
    with SetWorkflowID(workflow_id), SetWorkflowAttributes({"customer": 7}):
        DBOS.enqueue_workflow("served", sample, 20, False).get_result(polling_interval_sec=0.05)


def start(workflow_id):
    with SetWorkflowID(workflow_id):
        DBOS.start_workflow(sample, 20, True)


def park(workflow_id):
    with SetWorkflowID(workflow_id), SetEnqueueOptions(priority=5, deduplication_id=workflow_id):
        DBOS.enqueue_workflow("parked", sample, 20, False)


def fork(workflow_id, new_id, step, queue):
    with SetWorkflowID(new_id):
        DBOS.fork_workflow(workflow_id, step, queue_name=queue)


COMMANDS = {
    "run": run,
    "start": start,
    "park": park,
    "fork": fork,
    "cancel": lambda workflow_id: DBOS.cancel_workflow(workflow_id, cancel_children=True),
    "resume": lambda workflow_id, queue: DBOS.resume_workflow(workflow_id, queue_name=queue),
    "send": lambda workflow_id: DBOS.send(workflow_id, "now", "go"),
}

url, schema = sys.argv[1:]
DBOS(config={"name": "sample", "system_database_url": url, "dbos_system_schema": schema})
DBOS.listen_queues(["served"])
DBOS.launch()
DBOS.register_queue("served", polling_interval_sec=0.25)
DBOS.register_queue("parked")
for line in sys.stdin:
    name, *arguments = json.loads(line)
    COMMANDS[name](*arguments)
    print("done", flush=True)
