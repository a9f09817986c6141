"""`dbos`, Slurm's commands and the package find the same cluster."""

import json
import os
import re
import shlex
import subprocess
import sys

import pytest

from dbos_cluster import connect

# Each client prints the name of the held job, which tells the clusters apart.
QUERY = "SELECT name FROM sched.job WHERE name LIKE 'in-%'"
PROGRAM = f"import dbos_cluster; print(dbos_cluster.connect().session.value({QUERY!r}))"
CLIENTS = f"""
dbos sql --csv -c {shlex.quote(QUERY)} | tail -1
squeue -h -o %j | grep in-
{sys.executable} -c {shlex.quote(PROGRAM)}
"""


@pytest.fixture(scope="module")
def lab(cluster, start_cluster, dbos):
    """The URL of a second cluster."""
    start_cluster("lab", "--nodes=1")
    jobs = [
        connect(name=name).jobs.submit(["true"], name=f"in-{name}", hold=True)
        for name in ("default", "lab")
    ]
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", json.loads(dbos("slurm", "env", "--json"))["folder"], os.pathsep)
        yield json.loads(dbos("cluster", "status", "--name=lab", "--json"))["nodes"][0]["url"]
    for job in jobs:
        job.cancel()


def found(prefix):
    """The cluster that all clients find, if `prefix` starts their shell."""
    script = f"{prefix} sh -c {shlex.quote(CLIENTS)}"
    names = subprocess.check_output(["sh", "-c", script], text=True).split()
    assert names == names[:1] * 3
    return names[0].removeprefix("in-")


def test_outside_a_task_the_first_variable_decides(lab):
    port = connect(lab).connection.info.port
    assert found("DBOS_CLUSTER_URL=") == "default"
    assert found(f"DBOS_CLUSTER_URL={lab},{lab}") == "lab"
    assert found(f"DBOS_CLUSTER_URL='host=127.0.0.1,127.0.0.1 port={port} user=dbos'") == "lab"
    assert found("DBOS_CLUSTER_URL=default DBOS_TASK_CLUSTER=lab") == "default"
    assert found('eval "$(dbos slurm env --name lab)"; env -u XDG_DATA_HOME') == "lab"


def test_a_task_finds_its_cluster_whatever_it_inherits(lab, tmp_path):
    assert found("DBOS_CLUSTER_URL=default dbos run --name lab --") == "lab"
    assert found(f"DBOS_CLUSTER_URL={lab} dbos run --name default --") == "default"
    assert found("dbos run --name lab -- env -u XDG_DATA_HOME") == "lab"
    assert found(f"XDG_DATA_HOME={tmp_path} dbos run --target {lab} --") == "lab"
    assert found("dbos run --name lab --env DBOS_CLUSTER_URL=default --") == "default"


@pytest.mark.parametrize("client", CLIENTS.strip().splitlines())
def test_the_removed_variable_stops_a_client_with_a_hint_that_works(lab, client):
    script = f"export DBOS_SLURM_TARGET=lab; {client}"
    refused = subprocess.run(["sh", "-c", script], capture_output=True, text=True)
    assert refused.stdout == ""
    hint = re.findall(r"`(export .*?)`", refused.stderr)[-1]
    assert found(f"export DBOS_SLURM_TARGET=lab; {hint};") == "lab"


def test_slurm_env_replaces_the_removed_variable(lab):
    old = "export DBOS_SLURM_TARGET=lab;"
    assert found(f'{old} eval "$(dbos slurm env)";') == "lab"
    assert found(f'{old} eval "$(dbos slurm env --name default)";') == "default"
    assert found("DBOS_SLURM_TARGET=") == "default"


def test_a_task_with_the_removed_variable_keeps_its_cluster(lab):
    # In the stored job, and in the environment that the task's process starts with.
    assert found("dbos run --name lab --env DBOS_SLURM_TARGET=default --") == "default"
    assert found("dbos run --name lab -- env DBOS_SLURM_TARGET=default") == "default"


def test_a_task_finds_the_cluster_of_a_worker_with_a_url(lab):
    command = ["dbos", "worker", "--target", lab, "--label", "remote", "--cpus", "1"]
    with subprocess.Popen(command) as worker:
        try:
            assert found("dbos run --name lab --constraint remote --") == "lab"
        finally:
            worker.terminate()
