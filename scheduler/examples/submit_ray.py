"""Runs a Ray application, with the nodes that execute its tasks on the workers."""

import importlib.util
import os
import secrets
import sys

import launcher


def submit() -> int:
    options = launcher.argument_parser(__doc__).parse_args()
    if importlib.util.find_spec("ray") is None:
        raise launcher.LaunchError(
            f"Ray is missing: {sys.executable} has no package ray. "
            "`make setup-spark` installs it for target/spark/bin/python"
        )
    # A Ray cluster of several nodes cannot be kept to the loopback address, so it needs a token.
    os.environ["RAY_AUTH_MODE"] = "token"
    os.environ["RAY_AUTH_TOKEN"] = secrets.token_hex(32)

    run = launcher.Run("ray", options)
    head = [options.address, str(run.master_port)]
    node = ["bash", str(launcher.HERE / "ray_node.sh"), sys.executable, *head]
    return run.execute(
        master=[*node, "master"],
        executor=[*node, "executor", str(options.memory_mib << 20)],
        driver=[*node, "driver", *options.application],
    )


if __name__ == "__main__":
    launcher.main(submit)
