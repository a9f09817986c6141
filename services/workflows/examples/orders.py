"""An order workflow that survives kill -9 between its steps.

Each step inserts a row into `order_effect`. No constraint prevents a duplicate: the library commits
the row together with the record of the step, and skips recorded steps after a restart.

usage: DBOS_SYSTEM_DATABASE_URL=postgresql://dbos@127.0.0.1:5440/orders_dbos_sys python orders.py
"""

import threading

from dbos import DBOS, SetWorkflowID
from sqlalchemy import text

from shared import configure

ORDERS = 5
PAUSE_S = 4

database = configure(
    "orders",
    """CREATE TABLE IF NOT EXISTS order_effect (
        effect_id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
        order_id int NOT NULL,
        effect text NOT NULL)""",
)


def record(order_id: int, effect: str) -> str:
    session = database.sql_session()
    # Provenance then names the workflow in the events of this transaction.
    session.execute(text("SELECT set_config('dbos.workflow', :id, true)"), {"id": DBOS.workflow_id})
    session.execute(
        text("INSERT INTO order_effect (order_id, effect) VALUES (:order_id, :effect)"),
        {"order_id": order_id, "effect": effect},
    )
    print(f"order {order_id}: {effect}", flush=True)
    return effect


@database.transaction
def reserve_stock(order_id: int) -> str:
    return record(order_id, "reserved")


@database.transaction
def charge_card(order_id: int) -> str:
    return record(order_id, "charged")


@database.transaction
def ship(order_id: int) -> str:
    return record(order_id, "shipped")


@DBOS.workflow()
def process_order(order_id: int) -> str:
    reserve_stock(order_id)
    # The wake-up time is recorded too, so a restart does not prolong the pause.
    DBOS.sleep(PAUSE_S)
    charge_card(order_id)
    DBOS.sleep(PAUSE_S)
    return ship(order_id)


def main() -> None:
    # Launching resumes the workflows that this executor left unfinished.
    DBOS.launch()
    for order_id in range(1, ORDERS + 1):
        # A workflow id is an idempotency key: a restart places no order twice.
        with SetWorkflowID(f"order-{order_id}"):
            DBOS.start_workflow(process_order, order_id)
    threading.Event().wait()


if __name__ == "__main__":
    main()
