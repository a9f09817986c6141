"""DBOS Transact for Python, given only a URL.

The library creates its database and runs its migrations.
"""

import threading
import time

import sqlalchemy
from dbos import (
    DBOS,
    Debouncer,
    SendMessage,
    SetEnqueueOptions,
    SetWorkflowAttributes,
    SetWorkflowID,
    SetWorkflowTimeout,
    SQLAlchemyDatasource,
    error,
)
from harness import Case, main, query

# Without a notification, a waiting workflow would read its messages again only after 60 s.
PATIENCE_S = 45
POLL_S = 0.05

executed = []
gates = {}


def wait_until(condition):
    deadline = time.monotonic() + PATIENCE_S
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"{condition} did not become true")
        time.sleep(POLL_S)
    return value


def result(handle):
    wait_until(lambda: handle.get_status().status not in ("DELAYED", "ENQUEUED", "PENDING"))
    return handle.get_result(polling_interval_sec=POLL_S)


def step_names(workflow_id):
    return [step["function_name"] for step in DBOS.list_workflow_steps(workflow_id)]


@DBOS.step()
def record(label):
    executed.append(label)
    return label


@DBOS.step()
def hold(gate):
    executed.append(gate)
    assert gates.setdefault(gate, threading.Event()).wait(PATIENCE_S)


def release(gate):
    gates.setdefault(gate, threading.Event()).set()


@DBOS.workflow()
def echo(label):
    return record(label)


@DBOS.workflow()
def two_steps(first, second):
    return record(first) + record(second)


@DBOS.workflow()
def parent(label):
    return echo(label).upper()


@DBOS.workflow()
def gated(gate):
    hold(gate)
    return record(f"after {gate}")


@DBOS.workflow()
def receiver(count):
    messages = [DBOS.recv("topic", timeout_seconds=600) for _ in range(count)]
    DBOS.set_event("received", messages)
    return messages


@DBOS.workflow()
def producer():
    for value in range(3):
        DBOS.write_stream("numbers", value)
    DBOS.close_stream("numbers")


@DBOS.workflow()
def sleeper(seconds):
    DBOS.sleep(seconds)


@DBOS.workflow()
def endless():
    while True:
        DBOS.sleep(POLL_S)


@DBOS.workflow()
def scheduled(when, context):
    return context


@DBOS.workflow()
def patched():
    return record("new code") if DBOS.patch("change") else record("old code")


class Transact(Case):
    @classmethod
    def setUpClass(cls):
        cls.url = cls.absent_database()
        DBOS(config={"name": "check", "system_database_url": cls.url})
        cls.addClassCleanup(DBOS.destroy)
        cls.datasource = SQLAlchemyDatasource.create(cls.new_database())
        DBOS.launch()

        def queue(name, **limits):
            return DBOS.register_queue(name, polling_interval_sec=POLL_S, **limits)

        cls.plain = queue("plain")
        cls.serial = queue("serial", global_concurrency=1)
        cls.limited = queue("limited", limiter={"limit": 2, "period": 0.5})
        cls.partitioned = queue("partitioned", partition_concurrency=1)

    def setUp(self):
        executed.clear()

    def test_a_repeated_workflow_returns_its_recorded_result(self):
        for _ in range(2):
            with SetWorkflowID("once"):
                self.assertEqual(two_steps("a", "b"), "ab")
        self.assertEqual(executed, ["a", "b"])
        self.assertEqual(step_names("once"), ["record", "record"])

    def test_a_transaction_commits_once_or_rolls_back(self):
        def run(sql):
            return self.datasource.sql_session().execute(sqlalchemy.text(sql))

        @self.datasource.transaction()
        def insert(item):
            run(f"INSERT INTO stock VALUES ({item})")
            if item < 0:
                raise ValueError("negative")

        @DBOS.workflow()
        def restock(item):
            insert(item)

        with self.datasource.engine.begin() as connection:
            connection.exec_driver_sql("CREATE TABLE stock (item int)")
        for _ in range(2):
            with SetWorkflowID("restock"):
                restock(1)
        self.assertRaisesRegex(ValueError, "negative", restock, -1)
        with self.datasource.engine.begin() as connection:
            self.assertEqual(connection.exec_driver_sql("SELECT item FROM stock").all(), [(1,)])

    def test_a_child_is_listed_under_its_parent(self):
        with SetWorkflowID("parent"):
            self.assertEqual(parent("child"), "CHILD")
        children = DBOS.list_workflows(parent_workflow_id="parent")
        self.assertEqual([child.output for child in children], ["child"])

    def test_workflows_are_found_by_their_attributes(self):
        for customer in ("ann", "bob"):
            with SetWorkflowAttributes({"customer": customer, "tier": 1}):
                echo(customer)
        found = DBOS.list_workflows(attributes={"customer": "bob"})
        self.assertEqual([workflow.output for workflow in found], ["bob"])

    def test_a_queue_obeys_its_concurrency_and_priorities(self):
        handles = [self.serial.enqueue(gated, "first")]
        wait_until(lambda: executed)
        for priority in (3, 1, 2):
            with SetEnqueueOptions(priority=priority):
                handles.append(self.serial.enqueue(echo, priority))
        result(self.plain.enqueue(echo, "other queue"))
        release("first")
        for handle in handles:
            result(handle)
        self.assertEqual(executed, ["first", "other queue", "after first", 1, 2, 3])

    def test_a_queue_obeys_its_rate_limit(self):
        handles = [self.limited.enqueue(echo, number) for number in range(3)]
        self.assertEqual([result(handle) for handle in handles], [0, 1, 2])
        starts = sorted(handle.get_status().dequeued_at for handle in handles)
        self.assertGreaterEqual(starts[2] - starts[0], 490)

    def test_a_busy_partition_delays_only_its_own_workflows(self):
        with SetEnqueueOptions(queue_partition_key="a"):
            self.partitioned.enqueue(gated, "busy")
            wait_until(lambda: executed)
            behind = self.partitioned.enqueue(echo, "behind")
        with SetEnqueueOptions(queue_partition_key="b"):
            result(self.partitioned.enqueue(echo, "beside"))
        release("busy")
        result(behind)
        self.assertEqual(executed, ["busy", "beside", "after busy", "behind"])

    def test_a_deduplication_id_is_taken_until_its_workflow_ends(self):
        with SetEnqueueOptions(deduplication_id="key"):
            first = self.plain.enqueue(gated, "unique")
            self.assertRaises(error.DBOSQueueDeduplicatedError, self.plain.enqueue, gated, "twin")
        release("unique")
        result(first)
        with SetEnqueueOptions(deduplication_id="key"):
            self.assertEqual(result(self.plain.enqueue(echo, "free")), "free")

    def test_debouncing_runs_only_the_last_call(self):
        debouncer = Debouncer.create(echo, queue=self.plain)
        first = debouncer.debounce("key", 600, "first")
        last = debouncer.debounce("key", POLL_S, "last")
        self.assertEqual((result(first), result(last)), ("last", "last"))
        self.assertEqual(executed, ["last"])

    def test_messages_arrive_in_order_and_an_event_reports_them(self):
        handle = DBOS.start_workflow(receiver, 8)
        DBOS.send_bulk([SendMessage(handle.workflow_id, number, "topic") for number in range(8)])
        self.assertEqual(DBOS.get_event(handle.workflow_id, "received", PATIENCE_S), [*range(8)])
        self.assertRaises(error.DBOSNonExistentWorkflowError, DBOS.send, "nobody", "hello")

        result(handle)
        DBOS.delete_workflow(handle.workflow_id)
        events = f"dbos.workflow_events WHERE workflow_uuid = '{handle.workflow_id}'"
        self.assertEqual(query(self.url, f"SELECT count(*) FROM {events}"), "0")

    def test_sql_enqueues_a_workflow_and_wakes_it_with_a_message(self):
        enqueue = "dbos.enqueue_workflow('receiver', 'plain', positional_args => ARRAY['1'::json])"
        workflow_id = query(self.url, f"SELECT {enqueue}")
        wait_until(lambda: "DBOS.sleep" in step_names(workflow_id))
        query(self.url, f"""SELECT dbos.send_message('{workflow_id}', '"hello"', 'topic')""")
        self.assertEqual(result(DBOS.retrieve_workflow(workflow_id)), ["hello"])

    def test_a_stream_is_read_in_order_until_it_is_closed(self):
        handle = DBOS.start_workflow(producer)
        values = DBOS.read_stream(handle.workflow_id, "numbers", timeout_seconds=PATIENCE_S)
        self.assertEqual(list(values), [0, 1, 2])

    def test_a_sleep_is_recorded(self):
        started = time.time()
        with SetWorkflowID("sleeper"):
            sleeper(0.2)
        self.assertGreaterEqual(time.time() - started, 0.19)
        self.assertEqual(step_names("sleeper"), ["DBOS.sleep"])

    def test_a_schedule_starts_its_workflow(self):
        DBOS.create_schedule(
            schedule_name="tick",
            workflow_fn=scheduled,
            schedule="* * * * * *",
            context="context",
            queue_name="plain",
        )
        self.addCleanup(DBOS.delete_schedule, "tick")
        runs = wait_until(lambda: DBOS.list_workflows(schedule_name="tick", status="SUCCESS"))
        self.assertEqual(runs[0].output, "context")

    def test_a_timeout_cancels_its_workflow(self):
        with SetWorkflowTimeout(0.1):
            handle = DBOS.start_workflow(endless)
        self.assertRaises(error.DBOSAwaitedWorkflowCancelledError, result, handle)

    def test_a_cancelled_workflow_is_resumed(self):
        with SetEnqueueOptions(delay_seconds=600):
            handle = self.plain.enqueue(echo, "resumed")
        DBOS.cancel_workflow(handle.workflow_id)
        self.assertEqual(handle.get_status().status, "CANCELLED")
        resumed = DBOS.resume_workflow(handle.workflow_id, queue_name="plain")
        self.assertEqual(result(resumed), "resumed")

    def test_a_fork_repeats_only_the_later_steps(self):
        with SetWorkflowID("original"):
            two_steps("a", "b")
        self.assertEqual(result(DBOS.fork_workflow("original", 2, queue_name="plain")), "ab")
        self.assertEqual(executed, ["a", "b", "b"])

    def test_a_workflow_of_another_version_stays_in_its_queue(self):
        latest = DBOS.get_latest_application_version()
        self.assertEqual(latest["version_name"], DBOS.application_version)
        with SetEnqueueOptions(app_version="other"):
            other = self.plain.enqueue(echo, "other")
        result(self.plain.enqueue(echo, "own"))
        self.assertEqual(other.get_status().status, "ENQUEUED")

    def test_a_patch_is_recorded(self):
        with SetWorkflowID("patched"):
            self.assertEqual(patched(), "new code")
        self.assertEqual(step_names("patched"), ["DBOS.patch-change", "record"])


if __name__ == "__main__":
    main()
