"""The executor: results, errors, deaths and cleaning up."""

import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import BrokenExecutor
from functools import partial

import psycopg
import pytest

from dbos_cluster import Error, TaskDied, TooLarge, connect
from dbos_cluster.executor import channel, pickles, spool


def queues(cluster):
    query = "SELECT queue FROM mq.queues WHERE queue LIKE 'python.%' ORDER BY 1"
    return [row[0] for row in cluster.connection.execute(query)]


def spooled(cluster, depth=2):
    """The executors' folders, or the files in them."""
    return cluster.files().glob(spool.ROOT + depth * "/*")


@pytest.fixture(autouse=True)
def nothing_is_left(cluster):
    yield
    assert queues(cluster) == []
    assert spooled(cluster, depth=1) == []


@pytest.fixture
def executor(cluster):
    executor = cluster.executor(1)
    yield executor
    executor.terminate()


def test_map_keeps_the_order_and_prints_go_to_the_log(cluster):
    with cluster.executor(2) as executor:
        results = list(executor.map(lambda n: print("noise") or (n, os.getpid()), range(300)))
    assert [n for n, _ in results] == list(range(300))
    assert len({pid for _, pid in results}) <= 2
    executor.job.wait(60)
    assert len(executor.job.output()) == 300 * len("noise\n")


def test_exceptions_carry_the_remote_traceback(executor):
    def fail(make_argument):
        raise KeyError(make_argument())

    for argument, kind in (
        (str, KeyError),
        (threading.Lock, Error),
        (partial(bytes, 2**21), KeyError),
    ):
        error = executor.submit(fail, argument).exception()
        assert type(error) is kind
        assert "in fail" in str(error.__cause__)
    assert isinstance(executor.submit(sys.exit, 3).exception(), SystemExit)
    assert isinstance(executor.submit(threading.Lock).exception(), TypeError)


def test_large_calls_and_results_travel_as_files(cluster, executor):
    sizes = [999_000] * 4 + [spool.BODY_BYTES_MAX, 2 * spool.STEP_BYTES + 1]
    large = [os.urandom(size) for size in sizes]
    assert list(executor.map(bytes, large)) == large
    assert executor.submit(bytes, 2**21).result() == bytes(2**21)

    def modes_during_call(_):
        fs = connect().files()
        return [fs.tree.lookup(path).mode & 0o777 for path in fs.find(spool.ROOT)]

    assert executor.submit(modes_during_call, large[-1]).result() == [0o600]
    assert spooled(cluster) == []


def test_a_changed_file_is_not_unpickled(cluster, executor, tmp_path, eventually):
    def wait():
        while not (tmp_path / "go").exists():
            time.sleep(0.05)

    executor.submit(wait)
    future = executor.submit(len, bytes(2**21))
    eventually(lambda: spooled(cluster))
    cluster.files().pipe(spooled(cluster)[0], pickles.dump((abs, (1,), {})))
    (tmp_path / "go").touch()
    with pytest.raises(Error, match="has changed"):
        future.result()


def test_a_full_quota_fails_only_the_large_calls(cluster, executor):
    tree = cluster.files().tree
    tree.rows("SELECT fs.set_quota($1, $2, $3)", 2**20)
    try:
        with pytest.raises(TooLarge, match="(?s)call has .* quota"):
            executor.submit(len, bytes(2**22)).result()
        with pytest.raises(TooLarge, match="(?s)result has .* quota"):
            executor.submit(bytes, 2**22).result()
        assert executor.submit(abs, -1).result() == 1
    finally:
        tree.rows("SELECT fs.set_quota($1, $2, NULL)")


def test_the_next_executor_removes_the_files_of_a_crashed_one(cluster, executor, eventually):
    script = (
        "import time, dbos_cluster; e = dbos_cluster.connect().executor(1);"
        "e.submit(lambda _: time.sleep(600), bytes(2**21)); print(e.job.id, flush=True); input()"
    )
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    own_queues = queues(cluster)
    with subprocess.Popen([sys.executable, "-c", script], **pipes) as submitter:
        job = cluster.jobs.get(int(submitter.stdout.readline()))
        eventually(lambda: spooled(cluster))
        submitter.kill()
    spool.Spool(cluster.session, 0, executor.job.id).remove_abandoned()
    assert len(spooled(cluster)) == 1, "its job still runs"
    job.cancel()
    job.wait(60)
    executor.shutdown()
    assert spooled(cluster) == []
    for name in set(queues(cluster)) - set(own_queues):
        cluster.queue(name).drop(force=True)


def test_calls_see_folders_that_join_the_path_later(executor, tmp_path, monkeypatch, name):
    assert executor.submit(abs, -1).result() == 1
    (tmp_path / f"{name}.py").write_text("def answer(): return 42")
    monkeypatch.syspath_prepend(tmp_path)
    assert executor.submit(__import__(name).answer).result() == 42


def test_a_crash_fails_only_its_own_call(executor):
    crashed, later = executor.submit(os._exit, 7), executor.submit(abs, -1)
    with pytest.raises(TaskDied, match="code 7"):
        crashed.result()
    assert later.result() == 1


def test_the_call_of_a_killed_task_runs_again_up_to_a_limit(cluster, monkeypatch):
    def kill_task(last_attempt):
        if int(os.environ["DBOS_ATTEMPT"]) <= last_attempt:
            os.kill(os.getppid(), signal.SIGKILL)
        return os.environ["DBOS_ATTEMPT"]

    monkeypatch.setattr(channel, "LEASE_S", 1)
    with cluster.executor(1, retries=10) as executor:
        assert executor.submit(kill_task, 1).result() == "2"
        with pytest.raises(TaskDied, match="3 tasks died"):
            executor.submit(kill_task, 100).result()


def test_tasks_that_cannot_start_break_the_executor(cluster):
    with cluster.executor(1, python="/no/python") as executor:
        for _ in range(2):
            with pytest.raises(BrokenExecutor, match="/no/python"):
                executor.submit(abs, 1).result()
    with pytest.raises(psycopg.errors.InvalidParameterValue):
        cluster.executor(1, colour="red")


def test_cancelled_calls_never_run(executor, tmp_path, eventually):
    futures = [
        executor.submit(lambda n: time.sleep(0.3) or (tmp_path / n).touch(), n) for n in "abcdefgh"
    ]
    assert futures[-1].cancel()
    eventually(lambda: futures[0].running() or futures[0].done())
    executor.shutdown(cancel_futures=True)
    assert 0 < len(os.listdir(tmp_path)) == sum(not f.cancelled() for f in futures) < 7
    with pytest.raises(RuntimeError, match="after shutdown"):
        executor.submit(abs, 1)


@pytest.mark.parametrize("stop", [lambda e: e.terminate(), lambda e: e.job.cancel()])
def test_stopping_fails_a_running_call(executor, stop, tmp_path, eventually):
    future = executor.submit(lambda: (tmp_path / "runs").touch() or time.sleep(600))
    eventually((tmp_path / "runs").exists)
    stop(executor)
    assert isinstance(future.exception(60), BrokenExecutor)
    executor.job.wait(60)


def test_a_lone_call_costs_two_log_entries(cluster, executor):
    def entries():
        query = "SELECT sum(commit_index) FROM dbos.replicas"
        return cluster.connection.execute(query).fetchone()[0]

    executor.submit(abs, 0).result()
    calls, before, began = 200, entries(), time.monotonic()
    for number in range(calls):
        assert executor.submit(abs, -number).result() == number
    # Heartbeats, acknowledgements of results and the worker's leases follow the clock.
    assert entries() - before <= 2.1 * calls + 20 * (time.monotonic() - began)


def test_an_unsigned_call_is_not_run(cluster, executor, tmp_path):
    call = pickles.dump(((tmp_path / "ran").touch, (), {}))
    cluster.queue(queues(cluster)[0]).send(bytes(40) + call)
    assert executor.submit(os.listdir, tmp_path).result() == []


@pytest.mark.parametrize("ending", ["pass", "os._exit(0)"])
def test_a_submitter_that_never_shuts_down_leaves_nothing(cluster, ending):
    script = (
        "import os, time, dbos_cluster;"
        "e = dbos_cluster.connect().executor(1, orphan_timeout_s=3);"
        "print(e.submit(int, e.job.id).result(), flush=True);"
        "e.submit(lambda _: time.sleep(1) or bytes(2**21), bytes(2**21));"
        f"time.sleep(0.5); {ending}"
    )
    cluster.jobs.get(int(subprocess.check_output([sys.executable, "-c", script]))).wait(60)
    assert queues(cluster) == []


@pytest.mark.long
def test_a_call_that_outlasts_its_lease_runs_once(cluster):
    with cluster.executor(2, orphan_timeout_s=5) as executor:
        executor.submit(lambda: print("once") or time.sleep(channel.LEASE_S + 3)).result()
    assert executor.job.output() == b"once\n"


@pytest.mark.long
def test_map_survives_the_death_of_its_node(start_cluster, dbos):
    start_cluster("three")
    with connect(name="three").executor(2) as executor:
        results = executor.map(lambda n: time.sleep(0.01) or n, range(500))
        assert next(results) == 0
        dbos("cluster", "kill", "--name=three", "1")
        assert list(results) == list(range(1, 500))
    assert queues(connect(name="three")) == []
