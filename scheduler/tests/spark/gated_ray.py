"""Sums squares in tasks that wait at a gate, and saves what a client needs to connect.

usage: gated_ray.py GATE
"""

import json
import os
import sys
from pathlib import Path

import ray  # type: ignore[import-not-found, unused-ignore]

import gate


def square(gate_directory: Path, number: int) -> int:
    gate.pass_gate(gate_directory)
    return number * number


def main(gate_directory: Path) -> None:
    login = {name: os.environ[name] for name in ("RAY_ADDRESS", "RAY_AUTH_TOKEN")}
    (gate_directory / "login").write_text(json.dumps(login))
    ray.init()
    task = ray.remote(square)
    squares = [task.remote(gate_directory, number) for number in range(10)]
    print(f"sum {sum(ray.get(squares))}")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
