"""Airflow applies all its migrations, its scheduler runs a DAG, and it cleans its tables."""

import os
import secrets
import shutil
from pathlib import Path

from support import equal, free_port, migrate, query, run, server, sqlalchemy_url, wait_for

port = free_port()
os.environ.update(
    AIRFLOW_HOME=os.getcwd(),
    AIRFLOW__DATABASE__SQL_ALCHEMY_CONN=sqlalchemy_url("psycopg2"),
    AIRFLOW__CORE__LOAD_EXAMPLES="False",
    AIRFLOW__CORE__PARALLELISM="2",
    AIRFLOW__CORE__DAGBAG_IMPORT_TIMEOUT="600",
    AIRFLOW__CORE__HOSTNAME_CALLABLE="socket.gethostname",
    AIRFLOW__CORE__EXECUTION_API_SERVER_URL=f"http://127.0.0.1:{port}/execution/",
    AIRFLOW__API_AUTH__JWT_SECRET=secrets.token_hex(32),
    AIRFLOW__WORKERS__EXECUTION_API_TIMEOUT="600",
    SCARF_ANALYTICS="false",
)
migrate("airflow", "db", "migrate", "--use-migration-files")

os.makedirs("dags", exist_ok=True)
shutil.copy(Path(__file__).with_name("airflow_dag.py"), "dags")
run("airflow", "variables", "set", "count", "3")
run("airflow", "dags", "reserialize")
run("airflow", "dags", "trigger", "squares")


def final_state():
    assert scheduler.poll() is None, "the scheduler has ended"
    return query("SELECT state FROM dag_run WHERE end_date IS NOT NULL")


api = ["api-server", "--apps", "execution", "--host", "127.0.0.1", "--port", str(port)]
with server("airflow", *api, port=port):
    with server("airflow", "scheduler", "--skip-serve-logs") as scheduler:
        equal(wait_for(final_state), ["success"])

equal(query("SELECT state, count(*) FROM task_instance GROUP BY 1"), ["success|5"])
total = "SELECT id FROM task_instance WHERE task_id = 'total'"
equal(query(f"SELECT value FROM xcom_v2 WHERE task_instance_id = ({total})"), ["14"])
equal(query("SELECT source_task_id FROM asset_event"), ["total"])
run("airflow", "db", "clean", "--yes", "--clean-before-timestamp", "2200-01-01")
equal(query("SELECT count(*) FROM task_instance"), ["0"])
