#!/usr/bin/env python3
"""Prints docs/third-party-notices.txt: the licences and notices of all code in the programs.

It follows the dependencies of `dbos` and `dbos-history` in their lock files, for Linux, and copies
the licence files that the crates ship. A text that several crates share is printed once.

usage: notices.py > docs/third-party-notices.txt
"""

import json
import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = ["services/dbos", "services/history"]
PLATFORMS = ["x86_64-unknown-linux-gnu", "aarch64-unknown-linux-gnu"]
VENDORED = ROOT / "services/dashboard/web/vendor/licences.txt"

NOTICE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
# These folders of a crate are not compiled into a program.
UNUSED_FOLDERS = {"assets", "contrib", "examples", "programs", "tests"}
# RocksDB and Zstandard offer the GPL as an alternative. The programs use the other licence.
GPL_TITLE = re.compile(r"\s*GNU (AFFERO )?GENERAL PUBLIC LICENSE")

HEADER = """\
Third-party notices

The programs dbos and dbos-history contain the code listed here, and the Rust standard library
(MIT OR Apache-2.0, copyright The Rust Project Developers). The source of each crate is at
https://crates.io/crates/NAME. Where a crate offers a choice of licences, all its permissive
ones are reproduced.

scripts/build/notices.py generates this file from Cargo.lock and services/history/Cargo.lock.
"""


@dataclass(frozen=True, order=True)
class Crate:
    name: str
    version: str
    licence: str
    repository: str
    folder: Path


def dependencies(program: str) -> set[Crate]:
    """The crates of the registry that a program links, directly or not."""
    command = [os.environ.get("CARGO", "cargo"), "metadata", "--format-version=1", "--locked"]
    command += [f"--filter-platform={platform}" for platform in PLATFORMS]
    output = subprocess.run(command, cwd=ROOT / program, check=True, stdout=subprocess.PIPE)
    metadata = json.loads(output.stdout)
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    # A procedural macro runs in the compiler, and is not linked.
    macros = {
        package["id"]
        for package in metadata["packages"]
        if any("proc-macro" in target["kind"] for target in package["targets"])
    }
    reached, waiting = set(), [metadata["resolve"]["root"]]
    while waiting:
        package = waiting.pop()
        if package not in reached and package not in macros:
            reached.add(package)
            for edge in nodes[package]["deps"]:
                if any(kind["kind"] is None for kind in edge["dep_kinds"]):
                    waiting.append(edge["pkg"])
    return {
        Crate(
            package["name"],
            package["version"],
            package["license"] or "",
            package["repository"] or "",
            Path(package["manifest_path"]).parent,
        )
        for package in metadata["packages"]
        if package["id"] in reached and package["source"]
    }


def read(path: Path) -> str:
    lines = path.read_text(encoding="utf-8-sig", errors="replace").splitlines()
    return "\n".join(line.rstrip() for line in lines).strip("\n")


def shipped_texts(crate: Crate) -> dict[str, str]:
    """The crate's licence and notice files by path, with those of the C code that it bundles."""
    texts = {}
    for folder, subfolders, files in os.walk(crate.folder):
        subfolders[:] = set(subfolders) - UNUSED_FOLDERS
        for path in (Path(folder, name) for name in files if NOTICE_FILE.match(name)):
            if path.suffix != ".rs" and not GPL_TITLE.match(text := read(path)):
                texts[str(path.relative_to(crate.folder))] = text
    return texts


def substitute_texts(crate: Crate, shipped: dict[Crate, dict[str, str]]) -> dict[str, str]:
    """For a crate that ships no licence: that of a crate of its repository, or Apache-2.0."""
    for other, texts in shipped.items():
        if texts and crate.repository and other.repository == crate.repository:
            return {f"{name} of {other.name}": text for name, text in texts.items()}
    if "Apache-2.0" in crate.licence and " AND " not in crate.licence:
        return {"Apache-2.0": read(ROOT / "LICENSE")}
    sys.exit(f"notices: {crate.name} {crate.version} ships no text of its licence {crate.licence}")


def main() -> None:
    crates = sorted(set().union(*map(dependencies, PROGRAMS)))
    shipped = {crate: shipped_texts(crate) for crate in crates}
    # Texts that differ only in white space count as one.
    sections: dict[str, tuple[str, list[str]]] = {}
    for crate in crates:
        for name, text in sorted((shipped[crate] or substitute_texts(crate, shipped)).items()):
            _, users = sections.setdefault("".join(text.split()), (text, []))
            users.append(f"{crate.name} {crate.version} ({crate.licence}): {name}")
    vendored = (read(VENDORED), ["The JavaScript libraries of the dashboard"])
    parts = [HEADER]
    for text, users in [vendored, *sections.values()]:
        parts += ["=" * 100, *users, "-" * 100, text, ""]
    sys.stdout.buffer.write("\n".join(parts).encode())


if __name__ == "__main__":
    main()
