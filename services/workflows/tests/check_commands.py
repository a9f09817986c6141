"""`dbos workflow` against tables that a real library has migrated and filled.

The library is the oracle: it changes one of two equal workflows, the command changes the other, and
all their rows must then be equal.

usage: python check_commands.py DBOS_BINARY URL python|node|go|java [unittest arguments]

URL names any database of a server that has no workflow tables. For Go and Java, TRANSACT_PROGRAMS
names the folder that scripts/build/transact.sh has filled.
"""

import functools
import json
import os
import subprocess
import sys
import time
import unittest
from pathlib import Path

import psycopg
from psycopg.rows import dict_row

HERE = Path(__file__).resolve().parent
BINARY, SERVER_URL, LANGUAGE = sys.argv[1:4]
DATABASE = "sample_dbos_sys"
URL = f"{SERVER_URL.rsplit('/', 1)[0]}/{DATABASE}"
SCHEMA = "My Flows"
PATIENCE_S = 120
FIRST_STEP = 1 if LANGUAGE == "python" else 0
BUILT = Path(os.environ.get("TRANSACT_PROGRAMS", ""), LANGUAGE)
PROGRAMS = {
    "python": [sys.executable, HERE / "app.py"],
    "node": ["node", HERE / "app.cjs"],
    "go": [BUILT / "app"],
    "java": ["java", "-cp", f"{BUILT}:{BUILT}/lib/*", "App"],
}
TABLES = {
    "workflow_status": "1",
    "workflow_input": "1",
    "workflow_output": "1",
    "operation_outputs": "function_id",
    "workflow_events": "key",
    "workflow_events_history": "function_id",
    "streams": '"offset"',
}
OUTPUT_TABLE = "workflow_output"
if LANGUAGE == "java":
    # This library keeps a workflow's values in its status row.
    del TABLES["workflow_input"], TABLES["workflow_output"]
    OUTPUT_TABLE = "workflow_status"


def dbos(*args, url=URL):
    command = [BINARY, "workflow", "--target", url, *args]
    return subprocess.run(command, capture_output=True, text=True)


@functools.cache
def connection():
    """Opened at its first use, because the application creates the database."""
    opened = psycopg.connect(URL, autocommit=True, row_factory=dict_row)
    unittest.addModuleCleanup(opened.close)
    return opened


def query(sql, *params):
    cursor = connection().execute(sql.replace("$.", f'"{SCHEMA}".'), params)
    return cursor.fetchall() if cursor.description else None


def snapshot(workflow_id, prefix):
    """All rows of a workflow, without the prefix of its id. Times and tokens become booleans."""

    def comparable(row, column):
        value = row[column]
        is_wake_up_time = column == "output" and row.get("function_name") == "DBOS.sleep"
        if is_wake_up_time or column.endswith(("_at", "_epoch_ms", "_timestamp", "_xid")):
            return value is not None
        return value.removeprefix(prefix) if isinstance(value, str) else value

    found = {}
    for table, order in TABLES.items():
        sql = f"SELECT * FROM $.{table} WHERE workflow_uuid = %s ORDER BY {order}"
        rows = query(sql, prefix + workflow_id)
        found[table] = [{column: comparable(row, column) for column in row} for row in rows]
    return found


class Commands(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.before_launch = dbos("list", url=SERVER_URL)
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        cls.process = subprocess.Popen([*PROGRAMS[LANGUAGE], URL, SCHEMA], **pipes)
        cls.addClassCleanup(cls.process.communicate)
        cls.addClassCleanup(cls.process.kill)
        cls.app("run", "done")

    @classmethod
    def app(cls, *command):
        print(json.dumps(command), file=cls.process.stdin, flush=True)
        assert "done\n" in cls.process.stdout, f"the application ended during {command}"

    def ok(self, *args, url=URL):
        ended = dbos(*args, url=url)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return ended.stdout

    def rows(self, *args):
        return [json.loads(line) for line in self.ok(*args, "--json").splitlines()]

    def fails(self, code, message, *args, url=URL):
        ended = dbos(*args, url=url)
        self.assertEqual((ended.returncode, ended.stdout), (code, ""), ended.stderr)
        self.assertIn(message, ended.stderr)

    def wait(self, condition):
        deadline = time.monotonic() + PATIENCE_S
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.2)

    def status(self, workflow_id):
        return self.rows("show", workflow_id)[0]["status"]

    def start(self, workflow_id):
        """Starts a workflow, and waits until it and its child block in recv."""
        self.app("start", workflow_id)
        sql = """SELECT 1 FROM $.operation_outputs
                 WHERE workflow_uuid IN (%s, %s) AND function_name = 'DBOS.sleep'"""
        self.wait(lambda: len(query(sql, workflow_id, f"{workflow_id}-child")) == 2)

    def assert_twins(self, workflow_id):
        theirs = snapshot(workflow_id, "their-")
        self.assertEqual(len(theirs["workflow_status"]), 1)
        self.assertEqual(snapshot(workflow_id, "our-"), theirs)

    def test_cancel_and_resume_of_a_queued_workflow_match_the_library(self):
        self.app("park", "their-queued")
        self.app("park", "our-queued")
        self.app("cancel", "their-queued")
        expected = {"id": "our-queued", "status": "CANCELLED", "changed": True}
        self.assertEqual(self.rows("cancel", "our-queued", "our-queued"), [expected])
        self.assert_twins("queued")
        self.assertEqual(self.rows("cancel", "our-queued"), [{**expected, "changed": False}])
        self.app("resume", "their-queued", None)
        self.ok("resume", "our-queued")
        if LANGUAGE != "python":
            # These libraries resume on the internal queue, which the application serves.
            self.wait(lambda: self.status("our-queued") == self.status("their-queued") == "SUCCESS")
        self.assert_twins("queued")

    def test_a_running_workflow_is_cancelled_with_its_child_and_resumed(self):
        self.start("their-running")
        self.start("our-running")
        self.app("cancel", "their-running")
        cancelled = self.rows("cancel", "--children", "our-running")
        self.assertEqual([row["id"] for row in cancelled], ["our-running", "our-running-child"])
        self.assert_twins("running")
        self.assert_twins("running-child")
        self.app("resume", "their-running", "parked")
        self.ok("resume", "our-running", "--queue", "parked")
        self.assert_twins("running")
        first_step = self.rows("steps", "our-running")[0]
        self.ok("resume", "our-running", "--queue", "served")
        self.app("send", "our-running")
        self.wait(lambda: self.status("our-running") == "SUCCESS")
        self.assertEqual(self.rows("steps", "our-running")[0], first_step)

    def test_forks_match_the_library(self):
        for copied in (0, 3, 5):
            step, name = FIRST_STEP + copied, f"fork{copied}"
            self.app("fork", "done", f"their-{name}", step, "parked")
            options = ["--step", str(step), "--new-id", f"our-{name}", "--queue", "parked"]
            self.assertEqual(self.rows("fork", "done", *options)[0]["steps_copied"], copied)
            self.assert_twins(name)

    def test_a_fork_inherits_what_the_library_gives_it_and_runs(self):
        self.app("park", "original")
        self.app("fork", "original", "their-heir", FIRST_STEP, None)
        self.ok("fork", "original", "--new-id", "our-heir")
        if LANGUAGE != "python":
            self.wait(lambda: self.status("our-heir") == self.status("their-heir") == "SUCCESS")
        self.assert_twins("heir")
        copy = self.ok("fork", "done", "--step", str(FIRST_STEP + 1), "--timeout", "1h").strip()
        self.wait(lambda: self.status(copy) == "SUCCESS")
        [shown], [original] = self.rows("show", copy), self.rows("show", "done")
        self.assertEqual((shown["output"], shown["timeout_ms"]), (original["output"], 3_600_000))
        self.assertEqual(self.rows("steps", copy)[0], self.rows("steps", "done")[0])

    @unittest.skipUnless(LANGUAGE == "python", "only Python's tables have suspended workflows")
    def test_cancel_wakes_a_workflow_that_is_suspended_on_the_result(self):
        for prefix in ("their-", "our-"):
            self.app("park", f"{prefix}awaited")
            self.app("park", f"{prefix}waiter")
            query(
                """UPDATE $.workflow_status SET status = 'SUSPENDED', suspend_key = %s,
                   application_name = 'absent' WHERE workflow_uuid = %s""",
                f"__dbos_result__:{prefix}awaited",
                f"{prefix}waiter",
            )
            sql = "UPDATE $.workflow_status SET result_waiter_ids = %s WHERE workflow_uuid = %s"
            query(sql, [f"{prefix}waiter"], f"{prefix}awaited")
        self.app("cancel", "their-awaited")
        self.ok("cancel", "our-awaited")
        sql = "SELECT delay_until_epoch_ms AS due FROM $.workflow_status WHERE status = 'SUSPENDED'"
        self.assertEqual(query(sql), [{"due": 0}] * 2)

    def test_the_pending_workflows_of_a_lost_executor_are_resumed(self):
        self.app("park", "orphan")
        query("""UPDATE $.workflow_status SET status = 'PENDING', executor_id = 'gone-2'
                 WHERE workflow_uuid = 'orphan'""")
        listed = self.rows("list", "--executor", "gone-2", "--status", "pending,error")
        self.assertEqual([row["id"] for row in listed], ["orphan"])
        resumed = self.rows("resume", "--executor", "gone-2", "--queue", "served")
        self.assertEqual([row["id"] for row in resumed], ["orphan"])
        self.wait(lambda: self.status("orphan") == "SUCCESS")
        self.assertEqual(self.rows("resume", "--executor", "gone-2"), [])

    def test_list_show_and_steps_print_what_is_stored(self):
        odd = "it's \x1b[31m{schema}"
        self.app("park", odd)
        self.assertEqual([row["id"] for row in self.rows("list", "--limit", "1")], [odd])
        for text in (self.ok("list", "--queue", "parked"), self.ok("show", odd)):
            self.assertIn(r"it's \x1B[31m{schema}", text)
        self.assertEqual(self.rows("list", "--workflow-name", "other"), [])
        opaque = {"python": r"<py_pickle, \d+ bytes>", "go": r"<DBOS_JSON, \d+ bytes>"}
        output = opaque.get(LANGUAGE, "42")
        self.assertRegex(self.ok("show", "done"), f"\noutput +{output}\n")
        [stored] = query(f"SELECT output FROM $.{OUTPUT_TABLE} WHERE workflow_uuid = 'done'")
        self.assertEqual(self.rows("show", "done")[0]["output"], stored["output"])
        steps = self.rows("steps", "done")
        self.assertEqual([row["step"] - FIRST_STEP for row in steps], list(range(6)))
        self.assertEqual(steps[0]["name"], "double")
        self.assertEqual(self.rows("steps", "done", "--from", "4", "--limit", "1")[0]["step"], 4)

    def test_a_refused_command_changes_nothing(self):
        self.app("park", "kept")
        before = snapshot("kept", "")
        for command in (["show"], ["steps"], ["fork"], ["cancel", "kept"], ["resume", "kept"]):
            self.fails(4, "there is no workflow missing", *command, "missing")
        self.fails(1, "the workflow done already exists", "fork", "kept", "--new-id", "done")
        self.assertEqual(snapshot("kept", ""), before)
        for command in ("cancel", "resume"):
            unchanged = {"id": "done", "status": "SUCCESS", "changed": False}
            self.assertEqual(self.rows(command, "done"), [unchanged])

    def test_missing_tables_are_reported_with_the_place_that_has_some(self):
        self.assertEqual(self.before_launch.returncode, 4)
        self.assertIn("creates them at its first launch", self.before_launch.stderr)
        hint = f"--database {DATABASE} --schema '{SCHEMA}'"
        self.fails(4, hint, "list", url=SERVER_URL)
        self.fails(4, hint, "list", "--schema", "dbos")
        self.ok("show", "done", "-d", DATABASE, "--schema", SCHEMA, url=SERVER_URL)
        mistyped = dbos("list", "-d", "mistyped")
        self.assertNotEqual(mistyped.returncode, 0)
        self.assertIn("mistyped", mistyped.stderr)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[4:]])
