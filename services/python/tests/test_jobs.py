"""Jobs, and what they inherit."""

import os
import re
from datetime import datetime, timedelta

import psycopg
import pytest

from dbos_cluster import JobFailed, inherit


def test_an_array_inherits_the_directory_and_the_environment(cluster, monkeypatch, tmp_path):
    monkeypatch.setenv("WORD", "é")
    monkeypatch.chdir(tmp_path)
    job = cluster.jobs.submit(
        ["sh", "-c", "echo $WORD $DBOS_TASK_INDEX; pwd"], array=range(1, 5, 2)
    )
    assert cluster.jobs.submit(["echo", tmp_path], after=[job]).result() == f"{tmp_path}\n".encode()
    assert job.output(task=3).decode() == f"é 3\n{tmp_path}\n"
    assert job.describe()["counts"]["succeeded"] == 2
    assert job.id in [row["job_id"] for row in cluster.jobs.list("succeeded")]


def test_a_failure_names_its_cause_and_can_be_retried(cluster, tmp_path):
    job = cluster.jobs.submit(["cat", "input"], cwd=tmp_path)
    with pytest.raises(JobFailed, match="(?s)exit_code 1.*input"):
        job.result()
    (tmp_path / "input").write_text("there")
    job.retry()
    assert job.result() == b"there"


def test_a_waiting_job_times_out_and_is_cancelled(cluster):
    job = cluster.jobs.submit(["true"], at=datetime.now() + timedelta(hours=1))
    with pytest.raises(TimeoutError):
        job.wait(0.1)
    assert job.why()
    job.cancel()
    assert job.wait() == "cancelled"


def test_bad_input_is_refused(cluster):
    with pytest.raises(TypeError, match="list of words"):
        cluster.jobs.submit("echo hi")
    with pytest.raises(psycopg.errors.InvalidParameterValue, match="colour"):
        cluster.jobs.submit(["true"], colour="red")
    with pytest.raises(psycopg.errors.NoDataFound):
        cluster.jobs.get(10**12).wait()


def test_controls_hold_modify_cancel_tasks_and_release(cluster):
    job = cluster.jobs.submit(["printenv", "DBOS_TASK_INDEX"], array=range(6), hold=True)
    job.modify(name="renamed", priority=-1, time_limit_s=60)
    job.cancel_tasks(range(0, 6, 2))
    job.cancel_tasks([5])
    with pytest.raises(TimeoutError):
        job.wait(0.5)
    assert (job.describe()["name"], job.describe()["priority"]) == ("renamed", -1)
    job.release()
    job.wait(60)
    assert sorted(job.output().split()) == [b"1", b"3"]


def test_controls_hold_a_submitted_job(cluster):
    first = cluster.jobs.submit(["true"], hold=True)
    second = cluster.jobs.submit(["true"], after=[first])
    second.hold()
    first.release()
    first.wait(60)
    with pytest.raises(TimeoutError):
        second.wait(0.5)
    second.release()
    assert second.wait(60) == "succeeded"


def test_a_sandbox_that_lacks_a_named_directory_fails_the_task(cluster, tmp_path):
    assert cluster.jobs.submit(["true"], sandbox=True).wait(60) == "succeeded"
    assert cluster.jobs.submit(["true"], sandbox=True, cwd=tmp_path).wait(60) == "failed"


def test_a_task_does_not_pass_on_its_own_variables(monkeypatch):
    own = ["DBOS_JOB_ID", "DBOS_TASK_PASSWORD", "DBOS_INSTANCE", "DBOS__VMID", "SLURM_JOB_ID"]
    own += ["DBOS_GANG_RANK", "RANK", "PMI_FD"]
    options = r"-c dbos.job=0/1 -c a=b\ c --dbos.branch=x"
    variables = dict.fromkeys(own, "1") | {"PGOPTIONS": options, "A": "1", "B": "\udcff"}
    with monkeypatch.context() as patch, pytest.warns(match="not UTF-8"):
        patch.setattr(os, "environ", variables)
        assert inherit.environment() == {"PGOPTIONS": r"-c a=b\ c", "A": "1"}


@pytest.mark.parametrize(
    "constant", ["WORKER_VARIABLES", "SLURM_NAMES", "SUBMISSION_VARIABLES", "PARALLEL_NAMES"]
)
def test_the_dropped_variables_are_those_of_the_command_line(root, constant):
    source = "".join(path.read_text() for path in (root / "scheduler/src").rglob("*.rs"))
    items = re.search(rf"const {constant}:.*?=(.*?)\];", source, re.DOTALL)[1]
    assert set(getattr(inherit, constant)) == set(re.findall(r'"(\w+)"', items))


def test_a_result_is_the_whole_output_of_one_attempt(cluster):
    second = ["sh", "-c", "echo $DBOS_ATTEMPT; [ $DBOS_ATTEMPT = 2 ]"]
    assert cluster.jobs.submit(second, retries=1).result() == b"2\n"
    with pytest.raises(JobFailed, match="truncated"):
        cluster.jobs.submit(["head", "-c", "18000000", "/dev/zero"]).result()


def test_a_job_records_only_the_mounts_of_its_cluster(monkeypatch, tmp_path):
    lines = [f"5 2 0:4 / /{name} rw - fuse.dbfs.{name}.dbos.ann..%2F dbfs rw" for name in "ab"]
    (table := tmp_path / "mountinfo").write_text("\n".join(lines))
    monkeypatch.setattr(inherit, "MOUNT_TABLE", table)
    assert inherit.mounts("0.4.0 4 b 1=127.0.0.1:5440") == {"DBOS_TASK_MOUNTS": lines[1]}
    assert inherit.mounts(None) == {}
