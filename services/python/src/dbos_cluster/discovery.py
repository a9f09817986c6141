"""Finds the connection string of a cluster."""

import json
import os
import shutil
import subprocess

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from .errors import Error

URL_VARIABLE = "DBOS_CLUSTER_URL"


def default_conninfo() -> str:
    """The task's login, or else `DBOS_CLUSTER_URL`, or else the task's cluster or `default`."""
    if url := os.environ.get("DBOS_TASK_URL"):
        return make_conninfo(url, password=os.environ.get("DBOS_TASK_PASSWORD"))
    name = os.environ.get("DBOS_TASK_CLUSTER", "default")
    return os.environ.get(URL_VARIABLE) or local_conninfo(name)


def local_conninfo(name: str) -> str:
    """Lists all nodes of a local cluster, so that libpq skips those that are down."""
    command = [_program(), "cluster", "status", f"--name={name}", "--json"]
    status = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    if not status.stdout.startswith("{"):
        raise Error(status.stderr.strip() or f"{command[0]} did not report on cluster {name}")
    nodes = json.loads(status.stdout)["nodes"]
    if not any(node["pid"] for node in nodes):
        raise Error(f"cluster {name} is stopped; start it with `dbos up --name {name}`")
    addresses = [conninfo_to_dict(node["url"]) for node in nodes]
    return make_conninfo(
        nodes[0]["url"],
        host=",".join(str(address["host"]) for address in addresses),
        port=",".join(str(address["port"]) for address in addresses),
        connect_timeout=10,
    )


def _program() -> str:
    for folder in os.get_exec_path():
        for name in ("dbosctl", "dbos"):
            path = shutil.which(name, path=folder)
            if path and not _is_transact(path):
                return path
    raise Error("the program dbos is not in PATH; add it, or connect with a postgres:// URL")


def _is_transact(path: str) -> bool:
    """DBOS Transact installs a script that is also called `dbos`."""
    with open(path, "rb") as file:
        head = file.read(512)
    return head.startswith(b"#!") and (b"python" in head or b"node" in head)
