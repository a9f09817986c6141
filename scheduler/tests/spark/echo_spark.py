"""Runs one task through a gate, prints what it was given, and exits with a code.

usage: echo_spark.py GATE CODE [TEXT...]
"""

import json
import os
import sys
from pathlib import Path

from pyspark import SparkContext  # type: ignore[import-not-found, unused-ignore]

import gate


def executor_name(gate_directory: str) -> str:
    gate.pass_gate(Path(gate_directory))
    return os.environ["DBOS_INSTANCE"]


def main(gate_directory: str, code: str, *texts: str) -> None:
    context = SparkContext()
    (executor,) = context.parallelize([gate_directory], 1).map(executor_name).collect()
    setting = context.getConf().get("spark.test.text")
    print(json.dumps({"executor": executor, "setting": setting, "arguments": texts}))
    sys.exit(int(code))


if __name__ == "__main__":
    main(*sys.argv[1:])
