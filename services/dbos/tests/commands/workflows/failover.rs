//! Two executors on three nodes run workflows while executors, workers and nodes are killed.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use testkit::Home;

use super::{command, python, rows, source, succeed};

const DATABASE: &str = "flow_dbos_sys";
const EXECUTORS: [&str; 2] = ["flow-0", "flow-1"];
/// Generous, because the first wait includes all of the library's migrations.
const PATIENCE: Duration = Duration::from_secs(300);

#[track_caller]
fn wait_until(what: &str, condition: impl FnMut() -> bool) {
    testkit::wait_within(PATIENCE, what, condition);
}

/// One execution of a step, as `executor.py` logs it.
struct Execution {
    workflow: String,
    step: usize,
    token: String,
    executor: String,
}

struct Application {
    home: Home,
    /// The process id of each worker, by its name.
    workers: BTreeMap<String, i64>,
}

impl Application {
    /// Longer steps keep as many workflows in flight at a lower load.
    fn deploy(step_seconds: &str) -> Self {
        let mut application = Self {
            home: Home::new(),
            workers: BTreeMap::new(),
        };
        application
            .home
            .dbos(&["cluster", "up", "--durability", "memory"]);
        application.up();
        let home = &application.home;
        home.dbos(&["sql", "-c", &format!("CREATE DATABASE {DATABASE}")]);
        application.sql(
            "CREATE TABLE effect (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), workflow_id text)",
        );
        let mut create = command(
            home,
            &["service", "create", "flow", "--replicas", "2", "--"],
        );
        create.arg(python()).arg(source("tests/executor.py"));
        succeed(create.arg(step_seconds));
        for executor in EXECUTORS {
            application.await_hold(executor, 0);
        }
        application.await_progress();
        application
    }

    /// Starts the nodes and workers that are not running.
    fn up(&mut self) {
        let mut up = command(&self.home, &["up", "--json", "--no-dashboard"]);
        let report = succeed(&mut up);
        let report: Value = report.parse().unwrap();
        for worker in report["workers"].as_array().unwrap() {
            let name = format!("node-{}", worker["node"]);
            self.workers.insert(name, worker["pid"].as_i64().unwrap());
        }
    }

    fn sql(&self, sql: &str) -> Vec<Value> {
        rows(&self.home, &["sql", "-d", DATABASE, "-c", sql])
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.home.path().join(name)).unwrap_or_default()
    }

    fn executions(&self) -> Vec<Execution> {
        assert_eq!(self.read("errors"), "", "the application got errors");
        let parse = |line: &str| {
            let mut words = line.strip_suffix('\n')?.split(' ');
            Some(Execution {
                workflow: words.next()?.into(),
                step: words.next()?.parse().ok()?,
                token: words.next()?.into(),
                executor: words.next()?.into(),
            })
        };
        let log = self.read("steps");
        log.split_inclusive('\n').filter_map(parse).collect()
    }

    /// How often the executor's held workflow has entered the step in which it waits.
    fn holds(&self, executor: &str) -> usize {
        let held = format!("held-{executor}");
        let executions = self.executions().into_iter();
        executions
            .filter(|e| e.workflow == held && e.step == 1)
            .count()
    }

    fn await_hold(&self, executor: &str, before: usize) {
        wait_until("the held workflow runs", || self.holds(executor) > before);
    }

    /// Waits until each executor has begun three more workflows.
    fn await_progress(&self) {
        let before = self.executions().len();
        wait_until("both executors make progress", || {
            let executions = self.executions();
            EXECUTORS.iter().all(|executor| {
                let new = executions[before..].iter();
                new.filter(|e| e.executor == *executor && e.step == 0)
                    .count()
                    >= 3
            })
        });
    }

    /// The executor that runs a held workflow. After a recovery, it may be either one.
    fn holder(&self) -> String {
        let mut executions = self.executions().into_iter();
        let last = executions.rfind(|e| e.workflow == "held-flow-0");
        last.unwrap().executor
    }

    fn kill_and_await_recovery(&self, pid: i64) {
        let before = self.holds("flow-0");
        let pid = Pid::from_raw(pid.try_into().unwrap()).unwrap();
        kill_process(pid, Signal::KILL).unwrap();
        self.await_hold("flow-0", before);
        self.await_progress();
    }

    fn kill_executor(&self) {
        let pid = self.read(&format!("{}.pid", self.holder()));
        self.kill_and_await_recovery(pid.parse().unwrap());
    }

    fn kill_worker(&self) {
        let sql = format!(
            "SELECT w.name FROM sched.endpoint e JOIN sched.worker_list w USING (pool, worker_id) \
             WHERE e.instance = '{}'",
            self.holder()
        );
        let worker = rows(&self.home, &["sql", "-c", &sql]).remove(0);
        self.kill_and_await_recovery(self.workers[worker["name"].as_str().unwrap()]);
    }

    /// No process with the id `flow-1` launches, so a worker must recover its held workflow.
    fn remove_and_restore_a_replica(&self) {
        let before = self.holds("flow-1");
        self.home.dbos(&["service", "scale", "flow", "1"]);
        self.await_hold("flow-1", before);
        self.home.dbos(&["service", "scale", "flow", "2"]);
    }

    /// The node stays down, so an executor that was connected to it must move to another.
    fn kill_node(&self, node: u32) {
        self.home.dbos(&["cluster", "kill", &node.to_string()]);
        self.await_progress();
    }

    fn finish_and_check(&self) {
        fs::write(self.home.path().join("stop"), "").unwrap();
        let all = "SELECT s.workflow_uuid AS id, s.status, o.output, o.error, \
                   (SELECT count(*) FROM effect e WHERE e.workflow_id = s.workflow_uuid) AS effects \
                   FROM dbos.workflow_status s LEFT JOIN dbos.workflow_output o USING (workflow_uuid)";
        let (mut started, mut workflows) = (String::new(), Vec::new());
        wait_until("all workflows have ended", || {
            started = self.read("started");
            workflows = self.sql(all);
            let is_active = |w: &Value| w["status"] == "PENDING" || w["status"] == "ENQUEUED";
            !workflows.iter().any(is_active)
        });
        for id in started.lines() {
            assert!(workflows.iter().any(|w| w["id"] == id), "{id} is lost");
        }
        let executions = self.executions();
        for workflow in &workflows {
            assert_eq!(workflow["status"], "SUCCESS", "{workflow}");
            assert_eq!(workflow["effects"], 1, "{workflow}");
            let own = executions.iter().filter(|e| workflow["id"] == e.workflow);
            check_no_recorded_step_ran_again(workflow, &own.collect::<Vec<_>>());
        }
    }
}

/// A step begins only after the one before it is recorded, so step numbers must never decrease. The
/// recorded result of a step must be that of its last execution.
fn check_no_recorded_step_ran_again(workflow: &Value, executions: &[&Execution]) {
    let steps: Vec<usize> = executions.iter().map(|e| e.step).collect();
    assert!(steps.is_sorted(), "{workflow} ran the steps {steps:?}");
    let mut last_tokens = [""; 3];
    for execution in executions {
        last_tokens[execution.step] = &execution.token;
    }
    let output = workflow["output"].as_str().unwrap();
    let recorded: Vec<String> = serde_json::from_str(output).unwrap();
    assert_eq!(recorded, last_tokens, "{workflow} ran the steps {steps:?}");
}

impl Drop for Application {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.home.output(&["service", "logs", "flow"]).stdout);
        }
    }
}

#[test]
fn workflows_survive_scaling_and_the_death_of_an_executor_a_node_and_a_worker() {
    let application = Application::deploy("0.2");
    application.remove_and_restore_a_replica();
    application.kill_executor();
    application.kill_node(1);
    application.kill_worker();
    application.finish_and_check();
}

#[test]
#[ignore = "long: make test-long"]
fn long_workflows_complete_while_every_node_is_killed_in_turn() {
    let mut application = Application::deploy("0.05");
    for node in [1, 2, 3] {
        application.kill_node(node);
        match node {
            2 => application.kill_worker(),
            _ => application.kill_executor(),
        }
        application.up();
    }
    application.finish_and_check();
}
