"""Finds the connection string of a cluster."""

import json
import os
import re
import shutil
import subprocess

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from .errors import Error

LOGIN_VARIABLE = "DBOS_TASK_URL"
REMOVED_VARIABLE = "DBOS_SLURM_TARGET"
URL_VARIABLE = "DBOS_CLUSTER_URL"
# Each holds a connection string or the name of a local cluster, as in cluster/src/target.rs.
VARIABLES = (LOGIN_VARIABLE, REMOVED_VARIABLE, URL_VARIABLE, "DBOS_TASK_CLUSTER")
# Tasks and background processes follow the removed variable, as in text/src/removed_variable.rs.
UNATTENDED = ("DBOS_ATTEMPT", "DBOS_DAEMON")


def refuse_removed_variable() -> None:
    """A program that ignored the variable would reach another cluster unnoticed."""
    if os.environ.get(REMOVED_VARIABLE) and not any(map(os.environ.get, UNATTENDED)):
        raise Error(
            f"{REMOVED_VARIABLE} is set, but {URL_VARIABLE} has replaced it; run "
            f'`export {URL_VARIABLE}="${REMOVED_VARIABLE}"; unset {REMOVED_VARIABLE}`, '
            "and rename the variable where you set it"
        )


def default_conninfo() -> str:
    """The cluster of the first variable that is set, or else the local cluster `default`."""
    # A task without a login has its URL only for other programs.
    if (url := os.environ.get(LOGIN_VARIABLE)) and os.environ.get("DBOS_TASK_USER") != "":
        return make_conninfo(url, password=os.environ.get("DBOS_TASK_PASSWORD"))
    value = next(filter(None, map(os.environ.get, VARIABLES[1:])), "default")
    return joined(value) if "://" in value or "=" in value else local_conninfo(value)


def joined(target: str) -> str:
    """Turns URLs with commas between them, which `dbos` accepts, into libpq's list of hosts."""
    urls = re.split(r",\s*(?=postgres(?:ql)?://)", target)
    if len(urls) == 1:
        return target
    addresses = [conninfo_to_dict(url) for url in urls]
    return make_conninfo(
        urls[0],
        host=",".join(str(address.get("host", "")) for address in addresses),
        port=",".join(str(address.get("port", "")) for address in addresses),
    )


def local_conninfo(name: str) -> str:
    """Lists all nodes of a local cluster, so that libpq skips those that are down."""
    command = [_program(), "cluster", "status", f"--name={name}", "--json"]
    status = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    if not status.stdout.startswith("{"):
        raise Error(status.stderr.strip() or f"{command[0]} did not report on cluster {name}")
    nodes = json.loads(status.stdout)["nodes"]
    if not any(node["pid"] for node in nodes):
        raise Error(f"cluster {name} is stopped; start it with `dbos up --name {name}`")
    return make_conninfo(joined(",".join(node["url"] for node in nodes)), connect_timeout=10)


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
