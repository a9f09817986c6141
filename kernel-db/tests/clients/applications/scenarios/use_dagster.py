"""Dagster materialises partitioned assets, and reads its runs, events and concurrency slots."""

import json
import os
from pathlib import Path

import dagster as dg
from support import equal, sqlalchemy_url

config = {
    "storage": {"postgres": {"postgres_url": sqlalchemy_url("psycopg2")}},
    "telemetry": {"enabled": False},
}
Path("dagster.yaml").write_text(json.dumps(config))
os.environ["DAGSTER_HOME"] = os.getcwd()
sizes = dg.DynamicPartitionsDefinition(name="sizes")


@dg.asset(partitions_def=sizes)
def numbers(context):
    return list(range(int(context.partition_key)))


@dg.asset(partitions_def=sizes)
def mean(numbers):
    return sum(numbers) / len(numbers)


with dg.DagsterInstance.get() as instance:
    instance.upgrade()
    instance.add_dynamic_partitions("sizes", ["0", "3", "5"])
    empty, three, five = (
        dg.materialize([numbers, mean], instance=instance, partition_key=key, raise_on_error=False)
        for key in instance.get_dynamic_partitions("sizes")
    )
    equal(five.output_for_node("mean"), 2)
    equal(
        instance.get_run_ids(dg.RunsFilter(statuses=[dg.DagsterRunStatus.FAILURE])), [empty.run_id]
    )
    equal(instance.get_run_ids(dg.RunsFilter(tags={"dagster/partition": "3"})), [three.run_id])
    equal(instance.get_run_stats(three.run_id).steps_succeeded, 2)
    equal(instance.get_materialized_partitions(mean.key), {"3", "5"})
    equal(instance.get_latest_materialization_event(mean.key).run_id, five.run_id)
    statuses = instance.get_status_by_partition(mean.key, ["0", "3"], sizes)
    equal([statuses[key].value for key in "03"], ["FAILED", "MATERIALIZED"])

    events = instance.event_log_storage
    events.set_concurrency_slots("pool", 1)
    assert events.claim_concurrency_slot("pool", three.run_id, "mean").is_claimed
    assert not events.claim_concurrency_slot("pool", five.run_id, "mean").is_claimed
    events.free_concurrency_slots_for_run(three.run_id)
    assert events.claim_concurrency_slot("pool", five.run_id, "mean").is_claimed

    instance.wipe_assets([mean.key])
    equal(instance.get_asset_keys(), [numbers.key])
    instance.delete_run(empty.run_id)
    equal(instance.get_runs_count(), 2)
