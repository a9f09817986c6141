"""A Prefect server migrates, records flow and task runs, schedules a deployment, and reports."""

import os
from datetime import UTC, datetime, timedelta

from support import equal, free_port, json_api, server, sqlalchemy_url, wait_for

port = free_port()
os.environ.update(
    PREFECT_API_URL=f"http://127.0.0.1:{port}/api",
    PREFECT_SERVER_DATABASE_CONNECTION_URL=sqlalchemy_url("asyncpg"),
    PREFECT_SERVER_DATABASE_TIMEOUT="600",
    PREFECT_SERVER_DATABASE_CONNECTION_TIMEOUT="600",
    PREFECT_SERVER_ANALYTICS_ENABLED="false",
    PREFECT_CLOUD_ENABLE_ORCHESTRATION_TELEMETRY="false",
    PREFECT_SERVER_UI_ENABLED="false",
)
api = json_api(port, "/api")


def run_flows():
    # Prefect reads its settings when it is imported.
    from prefect import flow, task
    from prefect.concurrency.sync import concurrency

    @task(tags=["math"])
    def inverse(number):
        return 12 // number

    @flow(log_prints=True)
    def inverses(numbers):
        print("dividing")
        with concurrency("divider", strict=True):
            return sum(inverse(number) for number in numbers)

    api("POST", "/v2/concurrency_limits/", {"name": "divider", "limit": 1})
    equal(inverses([1, 2, 3]), 22)
    assert inverses([0], return_state=True).is_failed()


def read_reports():
    completed = {"tags": {"all_": ["math"]}, "state": {"type": {"any_": ["COMPLETED"]}}}
    wait_for(lambda: api("POST", "/task_runs/count", {"task_runs": completed}) == 3)
    wait_for(lambda: "dividing" in [log["message"] for log in api("POST", "/logs/filter", {})])
    now, hour = datetime.now(UTC), timedelta(hours=1)
    window = {"history_start": str(now - hour), "history_end": str(now + hour)}
    history = api("POST", "/flow_runs/history", {**window, "history_interval_seconds": 7200})
    counts = {state["state_type"]: state["count_runs"] for state in history[0]["states"]}
    equal(counts, {"COMPLETED": 1, "FAILED": 1})
    failures = {"filter": {"event": {"prefix": ["prefect.flow-run.Failed"]}}}
    wait_for(lambda: api("POST", "/events/filter", failures)["total"] == 1)
    equal(sum(day["count"] for day in api("POST", "/events/count-by/day", failures)), 1)


def schedule():
    [flow] = api("POST", "/flows/filter", {"flows": {"name": {"like_": "VERS"}}})
    api("POST", "/work_pools/", {"name": "pool", "type": "process", "concurrency_limit": 2})
    deployment = {"name": "daily", "flow_id": flow["id"], "work_pool_name": "pool"}
    api("POST", "/deployments/", {**deployment, "schedules": [{"schedule": {"interval": 86400}}]})
    equal(len(wait_for(lambda: api("POST", "/work_pools/pool/get_scheduled_flow_runs", {}))), 2)
    api("DELETE", f"/flows/{flow['id']}")
    equal(api("POST", "/flow_runs/count", {}), 0)


with server("prefect", "server", "start", "--host", "127.0.0.1", "--port", str(port), port=port):
    run_flows()
    read_reports()
    schedule()
