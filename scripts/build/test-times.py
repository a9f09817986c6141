#!/usr/bin/env python3
"""Prints the time of each step of `make test`, and its slowest tests.

The folder has the steps that step.sh has recorded, and the JUnit reports of nextest and pytest.

usage: test-times.py FOLDER
"""

import sys
from pathlib import Path
from xml.etree import ElementTree

SLOWEST = 10


def steps(folder: Path) -> list[tuple[float, str]]:
    lines = (folder / "steps.tsv").read_text().splitlines()
    return [(float(seconds), name) for seconds, name in (line.split("\t") for line in lines)]


def tests(folder: Path) -> list[tuple[float, str]]:
    return [
        (float(case.get("time", "0")), f"{case.get('classname')} {case.get('name')}")
        for report in folder.glob("*.xml")
        for case in ElementTree.parse(report).iter("testcase")
    ]


def show(title: str, rows: list[tuple[float, str]]) -> None:
    print(f"\n== {title}")
    for seconds, name in rows:
        print(f"{seconds:7.0f} s  {name}")


def main() -> None:
    folder = Path(sys.argv[1])
    # `cargo test` reports no times, so a machine without nextest lists only Python's tests.
    show("The slowest tests", sorted(tests(folder), reverse=True)[:SLOWEST])
    timed = steps(folder)
    show("The steps", [*timed, (sum(seconds for seconds, _ in timed), "Total")])


if __name__ == "__main__":
    main()
