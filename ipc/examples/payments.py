"""Applies each payment of a queue exactly once, with a plain PostgreSQL driver.

One transaction acknowledges the message, updates a balance and publishes the result. If the lease
has passed to another consumer, the acknowledgement fails and the transaction changes nothing.

    pip install 'psycopg[binary]'
    python payments.py postgres://dbos@127.0.0.1:5440/dbos &
    dbos queue send payments '{"account": 7, "amount": 250}'
    dbos topic subscribe 'payments.*' --from-start
"""

import json
import sys
import time

import psycopg

NO_LEASE = "MQ001"
SETUP = "CREATE TABLE IF NOT EXISTS balance (account int8 PRIMARY KEY, amount int8 NOT NULL)"
CREDIT = """
    INSERT INTO balance (account, amount) VALUES (%s, %s)
    ON CONFLICT (account) DO UPDATE SET amount = balance.amount + EXCLUDED.amount
    RETURNING amount
"""


def apply(connection: psycopg.Connection, message_id: int, receipt: str, payload: bytes) -> None:
    payment = json.loads(payload)
    account, amount = int(payment["account"]), int(payment["amount"])
    with connection.transaction():
        connection.execute("SELECT mq.ack(%s)", [receipt])
        [(balance,)] = connection.execute(CREDIT, [account, amount]).fetchall()
        result = {"payment": message_id, "account": account, "balance": balance}
        connection.execute("SELECT mq.publish('payments.done', %s)", [json.dumps(result).encode()])


def serve(connection: psycopg.Connection) -> None:
    # The queue's counters change all the time, so SERIALIZABLE would often have to retry.
    connection.isolation_level = psycopg.IsolationLevel.READ_COMMITTED
    while True:
        # The receive commits by itself. A payment that crashes its consumers is therefore counted,
        # and ends as a dead letter.
        receive = "SELECT id, receipt, payload FROM mq.receive('payments', 1, 10)"
        for message_id, receipt, payload in connection.execute(receive).fetchall():
            try:
                apply(connection, message_id, receipt, payload)
            except (ValueError, KeyError, TypeError, OverflowError, psycopg.DataError) as error:
                reject = "SELECT mq.reject(%s, %s, in_dead => true)"
                connection.execute(reject, [receipt, f"not a payment: {error!r}"])


def main(url: str) -> None:
    is_ready = False
    while True:
        try:
            with psycopg.connect(url, autocommit=True) as connection:
                if not is_ready:
                    connection.execute(SETUP)
                    connection.execute("SELECT mq.create_queue('payments')")
                    is_ready = True
                serve(connection)
        except psycopg.Error as error:
            if not isinstance(error, psycopg.OperationalError) and error.sqlstate != NO_LEASE:
                raise
            # Whether or not the commit happened, the message and its effects stay together.
            print(f"trying again: {error}", file=sys.stderr)
            time.sleep(0.2)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: payments.py POSTGRES_URL")
    main(sys.argv[1])
