"""Ordinary roles on a secure cluster."""

import os
import pwd

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from dbos_cluster import connect


@pytest.fixture(scope="module")
def login(start_cluster, dbos):
    start_cluster("secure", "--nodes=1", "--secure")
    with connect(name="secure") as admin:
        for role in ("ann", "bob"):
            admin.connection.execute(f"CREATE USER {role} PASSWORD 'secret-of-{role}'")
    dbos("job", "run-as", "--name=secure", "ann", pwd.getpwuid(os.getuid()).pw_name)
    address = make_conninfo(admin.session.conninfo, sslcert="", sslkey="")
    return lambda role: connect(make_conninfo(address, user=role, password=f"secret-of-{role}"))


def test_calls_act_as_their_owner_and_other_roles_cannot_send_any(login):
    ann, bob = login("ann"), login("bob")
    with ann.executor(1) as executor:
        executor.submit(lambda: connect().files().pipe("/from-task", b"hi")).result()
        assert "secret-of-ann" not in executor.submit(lambda: str(os.environ)).result()
        assert executor.submit(bytes, bytes(2**21)).result() == bytes(2**21)
        queues = ann.connection.execute("SELECT queue FROM mq.queues").fetchall()
        assert len(queues) == 2
        for (queue,) in queues:
            with pytest.raises(psycopg.errors.NoDataFound):
                bob.queue(queue).send("call")
    assert ann.files().cat("/from-task") == b"hi"
    assert ann.connection.execute("SELECT queue FROM mq.queues").fetchall() == []


def test_a_job_does_not_inherit_its_owners_password(login, monkeypatch):
    ann = login("ann")
    monkeypatch.setenv("PGPASSWORD", "secret-of-ann")
    monkeypatch.setenv("A", "postgres://ann:secret-of-ann@h/d")
    monkeypatch.setenv("B", "postgres://h/d?password=secret%2dof-ann&user=ann")
    monkeypatch.setenv("C", "postgres://ann:other@h/d")
    job = ann.jobs.submit(["sh", "-c", "echo ${PGPASSWORD-none} $A $B $C"])
    expected = b"none postgres://ann@h/d postgres://h/d?user=ann postgres://ann:other@h/d\n"
    assert job.result() == expected


def test_commands_in_a_task_use_its_login(login):
    command = ["dbos", "sql", "--csv", "-c", "SELECT current_user"]
    job = login("ann").jobs.submit(command, env={"PGPASSWORD": "inherited"})
    assert job.result() == b"current_user\nann\n"


def test_the_administrator_runs_calls_with_its_certificate(login):
    with connect(name="secure").executor(1) as executor:
        user = executor.submit(lambda: connect().session.value("SELECT current_user::text"))
        assert user.result() == "dbos"


def test_files_are_private_until_shared(login, dbos):
    ann, bob = login("ann"), login("bob")
    ann.files().pipe_file("/notes", b"mine", parallel=True)
    with pytest.raises(FileNotFoundError):
        bob.files("ann").cat("/notes")
    ann.connection.execute("SELECT fs.share('ann', 'bob', 'read')")
    assert bob.files("ann").cat("/notes") == b"mine"
    with pytest.raises(PermissionError):
        bob.files("ann").pipe("/notes", b"his")
    ann.files().rm("/notes")
    dbos("fs", "check", "--name=secure")


def test_an_executor_keeps_the_current_role(login):
    with connect(name="secure") as admin:
        admin.connection.execute("SET ROLE ann")
        with admin.executor(1) as executor:
            assert executor.submit(lambda: connect().files().tree.user).result() == "ann"
