"""Holds an application's tasks, so that a test can act in the middle of the application."""

import os
import time
from pathlib import Path


def pass_gate(gate: Path) -> None:
    """Leaves a file that names this task of the scheduler, and waits until the gate is open."""
    (gate / f"task-{os.environ['DBOS_JOB_ID']}-{os.environ['DBOS_ATTEMPT']}").touch()
    while not (gate / "open").exists():
        time.sleep(0.1)
