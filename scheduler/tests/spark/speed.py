"""Compares the Spark example with Spark's standalone mode, started by hand on local files.

Both sides run the same application on the same Parquet files, with two executors of one core and
a heap of 1 GiB, and write to the same database. Both times include starting and stopping the master
and the workers. By hand, the workers and the driver also start as soon as the master listens.
"""

import importlib.resources
import os
import shutil
import socket
import statistics
import sys
import time
from pathlib import Path

from scenarios import SALES, sales_directory
from testbed import Testbed, check_totals, dbos, jdbc_url, run_processes, submit_command, wait_for

EXECUTORS = 2
RATIO_MAX = 1.3
# The test has its own network namespace, so Spark's default port is free.
MASTER_PORT = 7077
TABLE = "speed_total"


def by_hand(bed: Testbed, directory: Path, url: str) -> None:
    home = str(importlib.resources.files("pyspark"))
    variables = {
        "SPARK_HOME": home,
        "SPARK_LOCAL_IP": "127.0.0.1",
        "SPARK_LOCAL_HOSTNAME": "127.0.0.1",
        "SPARK_MASTER_OPTS": "-Dspark.master.rest.enabled=false",
        "PYSPARK_PYTHON": sys.executable,
    }
    spark_class = f"{home}/bin/spark-class"
    master_url = f"spark://127.0.0.1:{MASTER_PORT}"
    master = [spark_class, "org.apache.spark.deploy.master.Master", "--host", "127.0.0.1"]
    daemons = [bed.start("hand-master", master, **variables)]
    while not is_listening(MASTER_PORT):
        assert daemons[0].poll() is None, bed.log("hand-master")
        time.sleep(0.02)
    for number in range(EXECUTORS):
        worker = [spark_class, "org.apache.spark.deploy.worker.Worker", "--webui-port", "0"]
        worker += ["--cores", "1", "--memory", "2G", "--work-dir", f"work-{number}", master_url]
        daemons.append(bed.start(f"hand-worker-{number}", worker, **variables))
    driver = [f"{home}/bin/spark-submit", "--master", master_url, "--executor-memory", "1g"]
    bed.run("hand-driver", [*driver, str(SALES), str(directory), url, TABLE], 0, **variables)
    for daemon in daemons:
        daemon.terminate()
    for daemon in daemons:
        daemon.wait()


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def by_example(bed: Testbed, directory: Path, url: str) -> None:
    command = submit_command("spark", f"--executors={EXECUTORS}", SALES, directory, url, TABLE)
    bed.run("example", command, 0)


def summary(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


def compare(bed: Testbed, pairs: int) -> bool:
    """Prints the times and their ratio, and returns whether its median is within the bound."""
    assert len(os.sched_getaffinity(0)) >= EXECUTORS, "each executor needs a processor"
    url = jdbc_url()
    # Creating the files also brings Spark's libraries into the page cache.
    mounted = sales_directory(bed)
    local = Path(shutil.copytree(mounted, bed.directory / "sales"))
    sides = [(by_example, mounted), (by_hand, local)]
    times_s: dict[str, list[float]] = {"by_example": [], "by_hand": []}
    for _ in range(pairs):
        for side, directory in sides:
            start = time.monotonic()
            side(bed, directory, url)
            elapsed_s = time.monotonic() - start
            times_s[side.__name__].append(elapsed_s)
            print(f"{side.__name__}: {elapsed_s:.2f} s", flush=True)
            check_totals(TABLE)
            dbos("sql", "-c", f"DROP TABLE {TABLE}")
            wait_for("the end of Spark's processes", lambda: not run_processes())
        sides.reverse()
    example_s = times_s["by_example"]
    hand_s = times_s["by_hand"]
    ratios = [example / hand for example, hand in zip(example_s, hand_s, strict=True)]
    print(f"the example: {summary(example_s)} s")
    print(f"by hand: {summary(hand_s)} s")
    print(f"ratio, median of {pairs}: {summary(ratios)}; the bound is {RATIO_MAX}")
    return statistics.median(ratios) <= RATIO_MAX
