"""Starts one workflow, which writes its version once the file `go` exists."""

import os
import sys
import time
from pathlib import Path

from dbos import DBOS, SetWorkflowID

version, url = sys.argv[1], os.environ["DBOS_SYSTEM_DATABASE_URL"]
config = {"application_version": version, "run_admin_server": False}
DBOS(config={"name": "app", "system_database_url": url, **config})


@DBOS.workflow()
def work(name):
    Path(f"{name}.began").touch()
    while not Path("go").exists():
        time.sleep(0.1)
    Path(f"{name}.done").write_text(f"{name} on {version}\n")


DBOS.launch()
with SetWorkflowID(version):
    DBOS.start_workflow(work, version)
time.sleep(600)
