"""Runs examples on a temporary cluster, kills processes, and checks every step's effect.

usage: python demo.py DBOS_BINARY [go|java|typescript FOLDER]

By default it runs both Python examples. With a language it runs that language's checkout example,
which `scripts/build/transact.sh FOLDER` has built.
"""

import json
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
PATIENCE_S = 300
# As in the examples.
ORDERS, EXPORTS, CONCURRENCY = 5, 18, 3
LANGUAGES = ("go", "java", "typescript")

EFFECTS = """SELECT order_id, count(*) FILTER (WHERE effect = 'reserved') AS reserved,
    count(*) FILTER (WHERE effect = 'charged') AS charged,
    count(*) FILTER (WHERE effect = 'shipped') AS shipped
FROM order_effect GROUP BY order_id ORDER BY order_id"""
OVERLAP = """SELECT count(*) AS published, count(DISTINCT export_id) AS exports,
    max((SELECT count(*) FROM export b
         WHERE b.started_s <= a.started_s AND a.started_s < b.ended_s)) AS most_at_once
FROM export a"""


class DemoError(Exception):
    """The demo cannot continue, or a check has failed."""


class Cluster:
    """Runs `dbos` commands in a data directory of their own."""

    def __init__(self, binary: Path, home: Path) -> None:
        self.binary = binary
        self.home = home
        # The services must not inherit the URL of another database.
        ours = ("DBOS_SYSTEM_DATABASE_URL", "DBOS_DATABASE_URL", "DBOS__VMID")
        self.environment = {name: value for name, value in os.environ.items() if name not in ours}
        self.environment.update(XDG_DATA_HOME=str(home), PYTHONDONTWRITEBYTECODE="1")

    def attempt(self, *args: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.binary), *args]
        return subprocess.run(command, env=self.environment, capture_output=True, text=True)

    def run(self, *args: str) -> str:
        ended = self.attempt(*args)
        if ended.returncode != 0:
            raise DemoError(f"dbos {shlex.join(args)} failed:\n{ended.stderr}")
        return ended.stdout

    def show(self, *args: str) -> None:
        line = " ".join(f'"{word}"' if " " in word else word for word in args)
        print(f"\n$ dbos {line}\n{self.run(*args)}", end="", flush=True)

    def rows(self, *args: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.run(*args, "--json").splitlines()]

    def deploy(self, name: str, program: list[str], *options: str) -> None:
        # The shell leaves the process id where `kill` finds it.
        line = 'echo $$ > "$DBOS_INSTANCE.pid" && exec "$@"'
        create = ["service", "create", name, "--cwd", str(self.home), *options]
        print(self.run(*create, "--", "sh", "-c", line, "sh", *program), end="", flush=True)

    def kill(self, instance: str) -> None:
        pid = int((self.home / f"{instance}.pid").read_text())
        os.kill(pid, signal.SIGKILL)
        say(f"Killed {instance} (process {pid}) with SIGKILL. The scheduler restarts it.")

    def count(self, service: str, *args: str) -> int:
        """The number of rows that a command prints; 0 while its database or table is missing."""
        return len(self.attempt(*args, "-d", f"{service}_dbos_sys", "--json").stdout.splitlines())

    def succeeded(self, service: str) -> int:
        return self.count(service, "workflow", "list", "--status", "SUCCESS")

    def wait(self, service: str, what: str, condition: Callable[[], bool]) -> None:
        print(f"Waiting until {what} ...", flush=True)
        deadline = time.monotonic() + PATIENCE_S
        while not condition():
            if time.monotonic() > deadline:
                raise DemoError(f"timed out\n{self.attempt('service', 'logs', service).stdout}")
            time.sleep(0.2)


def say(message: str) -> None:
    print(f"\n== {message}", flush=True)


def kill_leader(cluster: Cluster) -> int:
    """Kills the first node that leads a partition. Replica 0 is connected to node 1."""
    node = int(cluster.rows("sql", "-c", "SELECT min(leader) AS n FROM dbos.partitions")[0]["n"])
    cluster.run("cluster", "kill", str(node))
    say(f"Killed node {node}, a leader. The other two nodes take over.")
    return node


def orders(cluster: Cluster, workflows: int, program: list[str], *options: str) -> None:
    """Runs an application that handles all orders with that number of workflows."""

    def has_effect(effect: str, times: int = 1) -> bool:
        query = f"SELECT 1 FROM order_effect WHERE effect = '{effect}'"
        return cluster.count("orders", "sql", "-c", query) >= times

    say(f"{Path(program[-1]).name}: {ORDERS} orders, each reserved, charged and shipped")
    cluster.deploy("orders", program, *options)
    cluster.wait("orders", "stock is reserved", lambda: has_effect("reserved"))
    cluster.kill("orders-0")
    cluster.show("workflow", "list")
    cluster.wait("orders", "a card is charged", lambda: has_effect("charged"))
    if program[0] == "java":
        # This library fails a transaction step that loses its connection. After two shipments, the
        # next two payments wait for the bank, and no such step is running.
        cluster.wait("orders", "two orders are shipped", lambda: has_effect("shipped", 2))
    node = kill_leader(cluster)
    cluster.wait("orders", "all are shipped", lambda: cluster.succeeded("orders") == workflows)
    cluster.show("workflow", "steps", "order-1")
    query = ("sql", "-d", "orders_dbos_sys", "-c", EFFECTS)
    cluster.show(*query)
    once = {"reserved": 1, "charged": 1, "shipped": 1}
    if cluster.rows(*query) != [{"order_id": n, **once} for n in range(1, ORDERS + 1)]:
        raise DemoError("an effect of an order is missing or duplicated")
    cluster.run("cluster", "restart", str(node))


def checkout(cluster: Cluster, language: str, folder: Path) -> None:
    options = []
    if language == "go":
        program = [str(folder / "checkout")]
    elif language == "java":
        program = ["java", "-cp", f"{folder}:{folder}/lib/*", "Checkout"]
    else:
        program = ["node", str(folder / "checkout.js")]
        # This driver knows only one node. If that node dies, the scheduler restarts the instance.
        check = (
            f'{shlex.quote(str(cluster.binary))} sql --target "$DBOS_DATABASE_URL" -c "SELECT 1"'
        )
        options = ["--health-grace", "10s", "--health-cmd", check]
    # Each order has a second workflow for its payment.
    orders(cluster, 2 * ORDERS, program, *options)
    for number in range(1, ORDERS + 1):
        [order] = cluster.rows("workflow", "show", f"order-{number}")
        [payment] = cluster.rows("workflow", "show", f"payment-{number}")
        if not order["output"] or order["output"] != payment["output"]:
            raise DemoError(f"order {number} did not get the receipt of its payment")


def exports(cluster: Cluster) -> None:
    say(f"exports.py: {EXPORTS} exports on two replicas, at most {CONCURRENCY} at a time")
    cluster.deploy("exports", [sys.executable, str(HERE / "exports.py")], "--replicas", "2")
    cluster.wait("exports", "an export is done", lambda: cluster.succeeded("exports") > 0)
    cluster.kill("exports-0")
    cluster.wait("exports", "all are done", lambda: cluster.succeeded("exports") == EXPORTS)
    query = ("sql", "-d", "exports_dbos_sys", "-c", OVERLAP)
    cluster.show(*query)
    [found] = cluster.rows(*query)
    if (found["published"], found["exports"]) != (EXPORTS, EXPORTS):
        raise DemoError("an export is missing or duplicated")
    if found["most_at_once"] > CONCURRENCY:
        raise DemoError("the queue exceeded its limit")


def main() -> None:
    has_language = len(sys.argv) == 4 and sys.argv[2] in LANGUAGES
    if not (len(sys.argv) == 2 or has_language) or not os.access(sys.argv[1], os.X_OK):
        sys.exit("usage: python demo.py DBOS_BINARY [go|java|typescript FOLDER]")
    if has_language and not Path(sys.argv[3], sys.argv[2]).is_dir():
        sys.exit(f"demo: first run scripts/build/transact.sh {sys.argv[3]} {sys.argv[2]}")
    # Like Ctrl-C, these signals unwind the stack, which removes the cluster.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="dbos-workflows-") as home:
        cluster = Cluster(Path(sys.argv[1]).resolve(), Path(home))
        try:
            say("Starting a temporary cluster of three nodes")
            cluster.run("up")
            if has_language:
                checkout(cluster, sys.argv[2], Path(sys.argv[3], sys.argv[2]).resolve())
            else:
                orders(cluster, ORDERS, [sys.executable, str(HERE / "orders.py")])
                exports(cluster)
            say("Every workflow completed, and each step's effect is there once.")
        except DemoError as error:
            sys.exit(f"demo: {error}")
        except KeyboardInterrupt:
            sys.exit(130)
        finally:
            cluster.attempt("cluster", "destroy", "--all", "--yes")


if __name__ == "__main__":
    main()
