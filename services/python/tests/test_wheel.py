"""The package as a user installs it."""

import re
import subprocess
import sys

import pytest


def test_the_package_has_the_version_of_the_program(root, dbos):
    version = dbos("--version").split()[1].decode()
    assert f'version = "{version}"' in (root / "services/python/pyproject.toml").read_text()


@pytest.mark.long
def test_the_wheel_runs_the_guides_example_in_a_new_environment(cluster, root, tmp_path):
    def run(*command):
        return subprocess.check_output(command, cwd=tmp_path, text=True)

    wheel = run(root / "scripts/package/wheel.sh", sys.executable, tmp_path).strip()
    run(sys.executable, "-m", "venv", "venv")
    run("venv/bin/pip", "install", "-c", root / "kernel-db/tests/clients/requirements.txt", wheel)
    assert list(tmp_path.glob("venv/lib/*/site-packages/dbos_cluster/py.typed"))
    guide = (root / "docs/guides/python.md").read_text()
    script, shown = re.findall(r"```(?:sh|text)\n(.*?)```", guide, re.DOTALL)[:2]
    assert run("bash", "-ec", script) == shown
