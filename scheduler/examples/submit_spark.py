"""Runs a PySpark application in Spark's standalone mode, with its executors on the workers."""

import argparse
import importlib.util
import os
import secrets
import shutil
import sys
from pathlib import Path

import launcher
from launcher import LaunchError


def require_java() -> None:
    """Looks where Spark's scripts do."""
    if home := os.environ.get("JAVA_HOME"):
        if shutil.which(Path(home, "bin/java")) is None:
            raise LaunchError(f"Java is missing: JAVA_HOME is {home}, which has no bin/java")
    elif shutil.which("java") is None:
        raise LaunchError("Java is missing: install Java 25, and put it in PATH or set JAVA_HOME")


def find_spark() -> Path:
    if home := os.environ.get("SPARK_HOME"):
        if not Path(home, "bin/spark-submit").is_file():
            raise LaunchError(f"Spark is missing: SPARK_HOME is {home}, without bin/spark-submit")
        return Path(home).absolute()
    package = importlib.util.find_spec("pyspark")
    if package is None or package.origin is None:
        raise LaunchError(
            f"Spark is missing: {sys.executable} has no pyspark, and SPARK_HOME is not set. "
            "`make setup-spark` installs it for target/spark/bin/python"
        )
    return Path(package.origin).parent


def require_jdbc_driver(spark_home: Path) -> None:
    jars = spark_home / "jars"
    if not any(jars.glob("postgresql*.jar")):
        raise LaunchError(f"the JDBC driver is missing: copy pgjdbc's postgresql-*.jar to {jars}")


def setting(text: str) -> str:
    if "=" not in text:
        raise argparse.ArgumentTypeError(f"{text!r} is not KEY=VALUE")
    return text


def submit() -> int:
    parser = launcher.argument_parser(__doc__)
    parser.add_argument(
        "--conf",
        type=setting,
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="a setting of Spark; may be repeated",
    )
    options = parser.parse_args()
    require_java()
    spark_home = find_spark()
    require_jdbc_driver(spark_home)
    os.environ["SPARK_HOME"] = str(spark_home)
    os.environ.setdefault("PYSPARK_PYTHON", sys.executable)
    # Whoever may talk to the master can run programs on the workers.
    os.environ["SPARK_RUN_SECRET"] = secrets.token_hex(32)

    run = launcher.Run("spark", options)
    node = ["bash", str(launcher.HERE / "spark_node.sh")]
    master_url = f"spark://{options.address}:{run.master_port}"
    settings = [
        # The other half is for the JVM itself, for Spark's worker and for the Python processes.
        f"spark.executor.memory={options.memory_mib // 2}m",
        # An executor runs in the scratch directory, so a killed one leaves no libraries in /tmp.
        "spark.executor.defaultJavaOptions=-Djava.io.tmpdir=.",
        *options.conf,
    ]
    flags = [f"--conf={text}" for text in settings]
    return run.execute(
        master=[*node, "master", str(run.master_port)],
        executor=[*node, "executor", master_url, f"{options.memory_mib}M"],
        driver=[*node, "driver", f"--master={master_url}", *flags, *options.application],
    )


if __name__ == "__main__":
    launcher.main(submit)
