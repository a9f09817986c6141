"""A forked child opens its own connection or gets an error, and never disturbs its parent."""

import multiprocessing
import pickle
import subprocess
import sys

import fsspec
import psycopg
import pytest

from dbos_cluster import Error, InTransaction, connect


def in_child(action):
    """The result or the exception of `action` in a forked process."""
    context = multiprocessing.get_context("fork")
    reader, writer = context.Pipe()

    def run():
        try:
            writer.send(action())
        except Exception as error:
            writer.send(error)

    child = context.Process(target=run)
    child.start()
    writer.close()
    outcome = reader.recv()
    child.join()
    return outcome


def test_children_and_their_parent_read_at_once(cluster, name):
    fs = fsspec.filesystem("dbos")
    contents = {f"/{name}/{n}": str(n).encode() * 10 for n in range(4)}
    fs.pipe(contents)

    def read():
        for path, content in list(contents.items()) * 5:
            assert fs.cat_file(path) == content

    children = [multiprocessing.get_context("fork").Process(target=read) for _ in range(3)]
    for child in children:
        child.start()
    read()
    for child in children:
        child.join()
        assert child.exitcode == 0


def test_every_handle_works_in_a_child_which_closes_only_its_own_connection(cluster, name):
    raw = cluster.connection
    queue = cluster.queue(name).create()
    queue.send("first")
    message = queue.receive()[0]
    job = cluster.jobs.submit(["echo", "hi"])
    cluster.files().pipe(name, b"content")
    file = cluster.files().open(name)
    assert in_child(lambda: (message.ack(), job.result(), file.read())) == (
        None,
        b"hi\n",
        b"content",
    )
    assert isinstance(in_child(lambda: raw.execute("SELECT 1")), psycopg.OperationalError)
    assert in_child(cluster.close) is None
    assert in_child(raw.close) is None
    assert queue.purge() == 0
    assert cluster.connection is raw


def test_a_child_and_a_copy_keep_the_role_and_the_branch(cluster, name):
    cluster.connection.execute(f"CREATE ROLE {name}")
    with connect() as other:
        other.connection.execute(f"SET ROLE {name}")
        for session in (other.session, pickle.loads(pickle.dumps(other)).session):
            assert in_child(lambda s=session: s.value("SELECT current_user::text")) == name
    branch = cluster.branches.create(name)
    with cluster.in_branch(name) as inside:
        fs = inside.files()
        assert in_child(lambda: fs.pipe(name, b"private")) is None
        assert pickle.loads(pickle.dumps(fs)).cat(name) == b"private"
    assert not cluster.files().exists(name)
    branch.drop()


def test_a_copy_of_the_callers_connection_keeps_the_settings_that_policies_read(cluster, name):
    with psycopg.connect(cluster.session.conninfo, autocommit=True) as own:
        own.execute(f"CREATE TABLE {name} (shop text)")
        own.execute(f"CREATE POLICY p ON {name} USING (shop = current_setting('app.shop', true))")
        own.execute("SET app.shop = 7")
        copy = pickle.loads(pickle.dumps(connect(own)))
        assert copy.session.value("SELECT current_setting('app.shop', true)") == "7"


def test_every_new_connection_keeps_the_settings(cluster):
    names = ["search_path", "dbos.purpose", "app.tenant", "app.user", "lock_timeout"]
    query = "SELECT ARRAY(SELECT current_setting(name) FROM unnest($1::text[]) name)"
    expected = ["a, public", "ads", "7", "ann", "0"]
    with connect() as other:
        raw = other.connection
        raw.execute("SET search_path = a, public; SET app.tenant = 7")
        raw.execute("SELECT set_config(%s, %s, false)", ["app.user", "ann"])
        with other.transaction():
            raw.execute("SET dbos.purpose = ads")
            raw.execute("SET LOCAL lock_timeout = 5")
        assert in_child(lambda: other.session.value(query, names)) == expected
        assert pickle.loads(pickle.dumps(other)).session.value(query, names) == expected
        cluster.connection.execute("SELECT pg_terminate_backend(%s)", [raw.info.backend_pid])
        with pytest.raises(psycopg.OperationalError):
            while True:
                raw.execute("SELECT 1")
        assert other.session.value(query, names) == expected


def test_what_a_child_cannot_share_is_refused(cluster, name):
    fs = cluster.files()
    with cluster.transaction():
        assert isinstance(in_child(cluster.jobs.list), InTransaction)
        with pytest.raises(InTransaction):
            pickle.dumps(fs)
    with fs.transaction:
        assert isinstance(in_child(lambda: fs.pipe(name, b"lost")), InTransaction)
    with fs.open(name, "wb") as file:
        assert isinstance(in_child(lambda: file.write(b"lost")), Error)
    with psycopg.connect(cluster.session.conninfo, autocommit=True) as connection:
        assert isinstance(in_child(connect(connection).jobs.list), Error)


LEAVING = """
import os, sys, warnings, psycopg, pytest, dbos_cluster
# The fork happens while the executor's threads run, of which Python warns.
warnings.filterwarnings("ignore", "This process .* is multi-threaded", DeprecationWarning)
name = sys.argv[1]
cluster = dbos_cluster.connect()
lent = dbos_cluster.connect(psycopg.connect(cluster.session.conninfo, autocommit=True))
fs = dbos_cluster.connect().files()
with cluster, cluster.executor(1) as executor, cluster.transaction(), lent.transaction():
    cluster.queue(name).send("own")
    lent.files().pipe(f"{name}-lent", b"lent")
    with fs.open(f"{name}/new", "wb") as new, fs.open(f"{name}/log", "ab") as log:
        new.write(b"once")
        log.write(b"once")
        if os.fork() == 0:
            with pytest.raises(dbos_cluster.Error, match="forked"):
                executor.submit(abs, 1)
            sys.exit()
        assert os.wait()[1] == 0
        assert not fs.exists(f"{name}/new")
    assert executor.submit(abs, -1).result() == 1
"""


def test_a_child_that_leaves_its_parents_blocks_ends_none_of_them(cluster, name):
    queue = cluster.queue(name).create()
    fs = cluster.files()
    fs.mkdir(name)
    ended = subprocess.run([sys.executable, "-c", LEAVING, name], capture_output=True)
    assert (ended.returncode, ended.stderr) == (0, b"")
    assert fs.cat(f"{name}/new") == fs.cat(f"{name}/log") == b"once"
    assert fs.cat(f"{name}-lent") == b"lent"
    assert queue.purge() == 1
