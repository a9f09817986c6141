"""What the examples for Spark and Ray promise. Each scenario leaves the cluster idle."""

import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from testbed import (
    EXAMPLES,
    HERE,
    ROOT,
    Testbed,
    check_totals,
    dbos,
    jdbc_url,
    run_processes,
    sql,
    submit_command,
    wait_for,
)

GUIDE = ROOT / "docs/guides/spark.md"
SALES = EXAMPLES / "spark_sales.py"
MIB = 1 << 20


def guide_blocks(language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", GUIDE.read_text(), re.MULTILINE | re.DOTALL)


def service_of(log: str) -> str:
    return str(re.findall(r"the executors are the service (\S+)", log)[-1])


def sales_directory(bed: Testbed) -> Path:
    """The guide's Parquet files. They are created here if the guide has not run."""
    directory = bed.mount / "sales"
    if not directory.exists():
        bed.run("sales", submit_command("spark", SALES, directory, jdbc_url(), "first_total"), 0)
    return directory


def new_gate(bed: Testbed, name: str) -> Path:
    gate = bed.directory / f"gate {name}"
    gate.mkdir()
    return gate


def gated_spark(bed: Testbed, gate: Path, table: str, *options: str) -> list[str]:
    arguments = [gate, sales_directory(bed), jdbc_url(), table]
    return submit_command("spark", *options, HERE / "gated_spark.py", *map(str, arguments))


def await_tasks(gate: Path, count: int, launcher: subprocess.Popen[bytes]) -> None:
    """Waits until so many executors have a task at the gate."""

    def arrived() -> bool:
        assert launcher.poll() is None, f"the launcher ended before the {gate.name}"
        return len(list(gate.glob("task-*"))) >= count

    wait_for(f"{count} executors at the {gate.name}", arrived)


def kill_executor_worker(workers: dict[int, subprocess.Popen[bytes]], service: str) -> int:
    """Kills the worker of the first executor. Its runner then kills the task."""
    (row,) = sql(f"SELECT worker_id FROM sched.endpoint WHERE instance = '{service}-0'")
    workers[row["worker_id"]].kill()
    return int(row["worker_id"])


def bad_input_is_named(bed: Testbed) -> None:
    def refused(command: list[str], code: int, message: str, **variables: str) -> None:
        output = bed.run("refused", command, code, **variables)
        assert message in output and "Traceback" not in output, output

    empty = bed.directory / "empty"
    empty.mkdir()
    no_driver = bed.directory / "spark without driver"
    (no_driver / "bin").mkdir(parents=True)
    (no_driver / "bin/spark-submit").touch()
    spark = submit_command("spark", SALES)
    ray = submit_command("ray", SALES)

    refused(spark, 1, "Java is missing", JAVA_HOME="", PATH=str(empty))
    refused(spark, 1, f"Java is missing: JAVA_HOME is {empty}", JAVA_HOME=str(empty))
    refused(spark, 1, f"Spark is missing: SPARK_HOME is {empty}", SPARK_HOME=str(empty))
    refused(spark, 1, "the JDBC driver is missing", SPARK_HOME=str(no_driver))
    # With -S, Python sees no installed package.
    refused([sys.executable, "-S", *spark[1:]], 1, "Spark is missing")
    refused([sys.executable, "-S", *ray[1:]], 1, "Ray is missing")
    refused(ray, 1, "dbos is missing", PATH=str(empty))
    refused(spark, 1, "nowhere", DBOS_CLUSTER_URL="nowhere")
    refused(submit_command("spark", "absent.py"), 1, "absent.py is not a file")
    refused(submit_command("spark", "--cpus=9999", SALES), 1, "no worker has room")
    refused(submit_command("spark", "--executors=0", SALES), 2, "not a positive whole number")
    refused(submit_command("spark", "--memory=much", SALES), 2, "not a size")
    refused(submit_command("spark", "--memory=1G", SALES), 2, "at least 2048M")
    refused(submit_command("spark", "--conf=x", SALES), 2, "not KEY=VALUE")
    refused(submit_command("spark", "--executors=1001", SALES), 1, "from 0 to 1000 replicas")


def the_guide_prints_what_it_shows(bed: Testbed) -> None:
    (bed.directory / "scheduler").symlink_to(ROOT / "scheduler")
    (bed.directory / "target").mkdir()
    (bed.directory / "target/spark").symlink_to(sys.prefix)
    examples = list(zip(guide_blocks("sh"), guide_blocks("text"), strict=True))
    assert len(examples) == 2
    for script, shown in examples:
        output = bed.run("guide", ["bash", "-e", "-o", "pipefail", "-c", script], 0)
        printed = iter(output.splitlines())
        for line in shown.splitlines():
            pattern = ".*".join(map(re.escape, line.split("...")))
            assert any(re.fullmatch(pattern, text) for text in printed), f"{line}:\n{output}"
    check_totals("shop_total")


def check_spark_listens_only_at(addresses: set[str]) -> None:
    sockets = subprocess.check_output(["ss", "-Hltunp"], text=True).splitlines()
    endpoints = [line.split()[4] for line in sockets if '"java"' in line]
    hosts = {endpoint.rpartition(":")[0].strip("[]") for endpoint in endpoints}
    assert {host.removeprefix("::ffff:") for host in hosts} == addresses, endpoints


def check_spark_needs_its_secret(service: str) -> None:
    logs = subprocess.run(["dbos", "service", "logs", service], capture_output=True, text=True)
    log = logs.stdout + logs.stderr
    assert "authentication enabled" in log and "authentication disabled" not in log, log
    pages = re.findall(r"started at http://(\S+)", log)
    assert pages, log
    for address in pages:
        connection = http.client.HTTPConnection(address)
        connection.request("GET", "/")
        assert connection.getresponse().status == http.HTTPStatus.FORBIDDEN, address


def spark_survives_a_killed_worker_and_its_use_shows_in_sql(bed: Testbed) -> None:
    attempts_query, samples_query = guide_blocks("sql")
    gate = new_gate(bed, "spark worker")
    command = gated_spark(bed, gate, "survivor_total")
    with bed.separate_workers(3) as workers:
        launcher = bed.start("survivor", command)
        await_tasks(gate, 2, launcher)
        service = service_of(bed.log("survivor"))
        hosts = {row["host"] for row in sql("SELECT host FROM sched.endpoint")}
        assert len(hosts) == 2
        check_spark_listens_only_at(hosts | {"127.0.0.1"})
        check_spark_needs_its_secret(service)

        def sampled() -> set[str]:
            rows = sql(samples_query)
            return {row["name"] for row in rows if row["cpus"] > 0 and row["bytes"] > 300 * MIB}

        wait_for("usage samples", lambda: sampled() >= {f"{service}-0", f"{service}-1"})
        killed = kill_executor_worker(workers, service)
        # The survivor's task still waits, so only the replacement can arrive.
        await_tasks(gate, 3, launcher)
        (gate / "open").touch()
        bed.finish("survivor", launcher, 0)

    check_totals("survivor_total")
    attempts = [row for row in sql(attempts_query) if row["name"].startswith(service)]
    assert [(row["name"], row["attempt"], row["cause"]) for row in attempts] == [
        (f"{service}-0", 1, "worker_lost"),
        (f"{service}-0", 2, "cancelled"),
        (f"{service}-1", 1, "cancelled"),
    ], attempts
    lost, *ended = attempts
    assert lost["worker_id"] == killed and lost["cpu_s"] is None, lost
    for row in ended:
        assert row["worker_id"] != killed, row
        assert row["cpu_s"] > 1 and 100 * MIB < row["peak_memory"] < 2048 * MIB, row


def two_runs_keep_their_arguments_and_exit_codes(bed: Testbed) -> None:
    application = bed.directory / 'it\'s an "application".py'
    shutil.copy(HERE / "echo_spark.py", application)
    texts = ["two words", 'it\'s "$HOME"', "", "--", "--cpus", "*"]
    gate = new_gate(bed, "two runs")
    launchers = {}
    for code in (0, 7):
        options = ["--executors=1", f"--conf=spark.test.text={texts[1]}"]
        command = submit_command("spark", *options, application, gate, str(code), *texts)
        launchers[code] = bed.start(f"code-{code}", command, PYTHONPATH=str(HERE))
    await_tasks(gate, 2, launchers[0])
    (gate / "open").touch()
    for code, launcher in launchers.items():
        output = bed.finish(f"code-{code}", launcher, code)
        report = {"executor": f"{service_of(output)}-0", "setting": texts[1], "arguments": texts}
        assert json.dumps(report) in output, output


def an_interrupted_launcher_cleans_up(bed: Testbed) -> None:
    gate = new_gate(bed, "interrupted")
    command = submit_command("spark", "--executors=1", HERE / "echo_spark.py", gate, "0")
    launcher = bed.start("interrupted", command, PYTHONPATH=str(HERE))
    await_tasks(gate, 1, launcher)
    os.killpg(launcher.pid, signal.SIGINT)
    bed.finish("interrupted", launcher, 130)


def a_killed_launcher_leaves_nothing(bed: Testbed) -> None:
    applications = {"spark": ["echo_spark.py", "0"], "ray": ["gated_ray.py"]}
    for framework, (application, *arguments) in applications.items():
        gate = new_gate(bed, f"killed {framework}")
        command = submit_command(framework, "--executors=1", HERE / application, gate, *arguments)
        launcher = bed.start("killed", command, PYTHONPATH=str(HERE))
        await_tasks(gate, 1, launcher)
        assert run_processes() and sql("SELECT name FROM sched.service")
        os.killpg(launcher.pid, signal.SIGKILL)
        launcher.wait()
        wait_for("the cleanup", lambda: not bed.leftovers())


def a_launcher_in_a_gang_starts_again_after_its_worker_is_killed(bed: Testbed) -> None:
    gate = new_gate(bed, "gang")
    gang = ["dbos", "run", "--gang=1", "--allow-inexact-output", "--job-name=launcher", "--"]
    command = [*gang, *gated_spark(bed, gate, "gang_total", "--executors=1")]
    with bed.separate_workers(3) as workers:
        client = bed.start("gang", command)
        await_tasks(gate, 1, client)
        (row,) = sql("SELECT job_id, worker_id FROM sched.running WHERE NOT is_service")
        workers[row["worker_id"]].kill()
        await_tasks(gate, 2, client)
        (gate / "open").touch()
        bed.finish("gang", client, 0)
    check_totals("gang_total")
    attempts = sql(f"SELECT cause FROM sched.attempt WHERE job_id = {row['job_id']} ORDER BY 1")
    assert attempts == [{"cause": "exit"}, {"cause": "worker_lost"}], attempts


def java_missing_on_the_workers_ends_the_run(bed: Testbed) -> None:
    java = shutil.which("java")
    assert java is not None
    home = bed.directory / "java-home"
    (home / "bin").mkdir(parents=True)
    (home / "bin/java").symlink_to(java)
    # A job holds the only processor, while the master and the driver start with Java.
    dbos("job", "drain", "node-1")
    busy = bed.start("busy-worker", ["dbos", "worker", "--cpus=1", "--worker-name=busy"])
    blocker = dbos("job", "submit", "--", "sleep", "infinity").strip()
    wait_for("the blocker", lambda: sql("SELECT 1 FROM sched.running"))
    gate = new_gate(bed, "no java")
    command = submit_command("spark", "--executors=1", HERE / "echo_spark.py", gate, "0")
    launcher = bed.start("no-java", command, JAVA_HOME=str(home), PYTHONPATH=str(HERE))
    wait_for("the driver", lambda: "Running Spark version" in bed.log("no-java"))
    (home / "bin/java").unlink()
    dbos("job", "cancel", blocker)
    output = bed.finish("no-java", launcher, 1)
    assert "the executors keep failing" in output, output
    assert f"{home}/bin/java: No such file" in output, output
    busy.terminate()
    busy.wait()
    dbos("job", "drain", "node-1", "--undo")


def a_failed_master_ends_the_run(bed: Testbed) -> None:
    command = submit_command("spark", SALES)
    output = bed.run("master", command, 1, SPARK_MASTER_OPTS="-javaagent:absent.jar")
    assert "the master ended with code 1" in output and "absent.jar" in output, output


def ray_survives_a_killed_worker_and_needs_its_token(bed: Testbed) -> None:
    gate = new_gate(bed, "ray worker")
    with bed.separate_workers(3) as workers:
        launcher = bed.start("ray", submit_command("ray", HERE / "gated_ray.py", gate))
        await_tasks(gate, 2, launcher)
        login = json.loads((gate / "login").read_text())
        health = [sys.executable, "-m", "ray.scripts.scripts", "health-check"]
        health.append(f"--address={login['RAY_ADDRESS']}")
        bed.run("token", health, 0, RAY_AUTH_MODE="token", **login)
        output = bed.run("no-token", health, 1)
        assert "token" in output.lower(), output

        service = service_of(bed.log("ray"))
        kill_executor_worker(workers, service)
        await_tasks(gate, 3, launcher)
        (gate / "open").touch()
        assert "sum 285\n" in bed.finish("ray", launcher, 0)
    samples = sql(guide_blocks("sql")[1].replace("spark-%", f"{service}-%"))
    sampled = {row["name"] for row in samples if row["cpus"] > 0 and row["bytes"] > 50 * MIB}
    assert sampled == {f"{service}-0", f"{service}-1"}, samples


SCENARIOS = [
    bad_input_is_named,
    the_guide_prints_what_it_shows,
    spark_survives_a_killed_worker_and_its_use_shows_in_sql,
    ray_survives_a_killed_worker_and_needs_its_token,
    two_runs_keep_their_arguments_and_exit_codes,
    an_interrupted_launcher_cleans_up,
    a_killed_launcher_leaves_nothing,
    a_launcher_in_a_gang_starts_again_after_its_worker_is_killed,
    java_missing_on_the_workers_ends_the_run,
    a_failed_master_ends_the_run,
]
