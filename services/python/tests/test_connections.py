"""Ways to connect, the caller's transaction, branches and snapshots."""

import os

import fsspec
import psycopg
import pytest

from dbos_cluster import Error, InTransaction, connect


def test_a_local_cluster_is_found_behind_the_script_of_transact(cluster, tmp_path, monkeypatch):
    (tmp_path / "dbos").write_text("#!/usr/bin/python3\nraise SystemExit(1)")
    (tmp_path / "dbos").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    assert connect(name="default").connection.info.port == cluster.connection.info.port
    with pytest.raises(Error, match="absent"):
        connect(name="absent")


@pytest.mark.parametrize("commit", [True, False])
def test_all_services_follow_the_callers_transaction(cluster, name, commit):
    queue = cluster.queue(name).create()
    with psycopg.connect(cluster.session.conninfo, cursor_factory=psycopg.ClientCursor) as own:
        with connect(own) as inside:
            inside.jobs.submit(["true"], name=name)
            inside.queue(name).send("hello")
            with pytest.raises(FileNotFoundError):
                inside.files().cat(f"/{name}/a")
            inside.files().pipe(f"/{name}/a", b"data")
            assert inside.files().cat(f"/{name}/a") == b"data"
        assert not cluster.files().exists(name)
        if not commit:
            own.rollback()
    assert cluster.files().exists(f"/{name}/a") == commit
    assert bool(queue.receive()) == commit
    assert (name in [job["name"] for job in cluster.jobs.list()]) == commit


@pytest.mark.parametrize("autocommit", [True, False])
def test_files_need_no_search_path_and_leave_it_alone(cluster, name, autocommit):
    cluster.connection.execute(f"CREATE SCHEMA {name}; CREATE TABLE {name}.directory ()")
    with psycopg.connect(cluster.session.conninfo, autocommit=autocommit) as own:
        own.execute(f"SET search_path = {name}")
        own.commit()
        fs = connect(own).files()
        fs.pipe(f"/{name}/a", b"data")
        assert fs.cat(f"/{name}/a") == b"data"
        assert own.execute("SHOW search_path").fetchone() == (name,)
        own.rollback()
    assert cluster.files().exists(f"/{name}/a") == autocommit


def test_waits_are_refused_in_a_transaction_which_then_commits(cluster, name):
    queue = cluster.queue(name).create()
    queue.send("a")
    with cluster.transaction():
        job = cluster.jobs.submit(["echo", "hi"])
        for refused in (
            job.wait,
            lambda: queue.receive(wait_s=1),
            lambda: cluster.executor(1),
            lambda: cluster.snapshots.create(name),
        ):
            with pytest.raises(InTransaction):
                refused()
        queue.receive()[0].ack()
    assert job.result() == b"hi\n"
    assert queue.purge() == 0


def test_a_branch_is_private_until_its_merge(cluster, name, dbos):
    cluster.connection.execute(f"CREATE TABLE {name} (k int PRIMARY KEY)")
    queue = cluster.queue(name).create()
    cluster.files().pipe(name, b"old")
    branch = cluster.branches.create(name, expires_s=600)
    with cluster.in_branch(name) as inside:
        inside.connection.execute(f"INSERT INTO {name} VALUES (1)")
        inside.files().pipe(name, b"new")
        inside.queue(name).send("merged")
    assert cluster.files().cat(name) == b"old"
    assert [row["new_row"] for row in branch.diff(name)] == [{"k": 1}]
    assert any(name in row["table_name"] for row in branch.tables())
    assert f"/{name}" in [row["path"] for row in branch.files()]
    assert len(branch.effects()) == 1
    with cluster.transaction():
        assert branch.merge() > 0
    assert cluster.files().cat(name) == b"new"
    assert queue.receive(wait_s=10)[0].payload == b"merged"
    dbos("fs", "check")


def test_a_branch_shows_its_conflicts_and_its_new_tables(cluster, name):
    cluster.connection.execute(f"CREATE TABLE {name} (k int PRIMARY KEY, v text)")
    branch = cluster.branches.create(name)
    with cluster.in_branch(name) as inside:
        inside.connection.execute(f"INSERT INTO {name} VALUES (1, 'branch')")
        inside.connection.execute(f"CREATE TABLE {name}_new AS SELECT 7 AS k")
    assert [row["new_row"] for row in branch.diff(f"{name}_new")] == [{"k": 7}]
    assert branch.conflicts() == []
    cluster.connection.execute(f"INSERT INTO {name} VALUES (1, 'trunk')")
    [conflict] = branch.conflicts()
    sides = [conflict[f"{side}_row"] for side in ("base", "branch", "trunk")]
    assert sides == [None, {"k": 1, "v": "branch"}, {"k": 1, "v": "trunk"}]
    branch.drop()


def test_a_snapshot_keeps_old_files(cluster, name):
    cluster.files().pipe(name, b"old")
    stamp = cluster.snapshots.create(name, expires_s=600)
    cluster.files().pipe(name, b"new")
    assert [row["stamp"] for row in cluster.snapshots.list()] == [stamp]
    with cluster.as_of(name) as past:
        assert past.files().cat(name) == b"old"
    branch = cluster.branches.create(name, snapshot=name)
    assert fsspec.filesystem("dbos", branch=name).cat(name) == b"old"
    branch.drop()
    cluster.snapshots.drop(name)
    assert name not in [row["name"] for row in cluster.branches.list() + cluster.snapshots.list()]
