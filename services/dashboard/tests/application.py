"""Leaves three workflows of DBOS Transact: one succeeded, one failed and one waiting.

usage: application.py URL TEXT
"""

import sys

from dbos import DBOS, DBOSPortableJSONSerializer, SetEnqueueOptions, SetWorkflowID

url, text = sys.argv[1:]
DBOS(
    config={
        "name": "shop",
        "log_level": "CRITICAL",
        "system_database_url": url,
        "serializer": DBOSPortableJSONSerializer(),
    }
)


@DBOS.step(name=text)
def reserve(item):
    return item


@DBOS.step()
def charge(item, declined):
    if declined:
        raise ValueError(item)
    return "charged"


@DBOS.workflow(name=text)
def order(item, declined):
    reserve(item)
    return charge(item, declined)


DBOS.launch()
with SetWorkflowID("paid"):
    order(text, False)
with SetWorkflowID(text):
    try:
        order(text, True)
    except ValueError:
        pass
DBOS.register_queue("orders")
with SetWorkflowID("waiting"), SetEnqueueOptions(delay_seconds=86400):
    DBOS.enqueue_workflow("orders", order, text, False)
DBOS.destroy()
