//! The specification of a job or a service, and the readers of scripts and graph files.
//!
//! A program fills in a [`JobSpec`] and calls [`JobSpec::submit`]. [`Submission`] builds one as
//! `dbos run` does: from a script's `#SBATCH` lines or a graph file, the given options, and the
//! current directory and environment.
//!
//! `sched.submit` checks the limits, and supplies the defaults of absent fields.

mod array;
mod controls;
mod graph;
mod password;
mod rules;
pub mod sbatch;
mod script;
mod submission;
mod submit;

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value, json};

pub use crate::runner::{AllowedHost, Grants, Limits, Recipients, TaskSignal};
pub use array::Array;
pub use controls::{Awaited, Controls, Steps, TaskDependency};
pub use submission::{Submission, directory, no_command, read_text, with_user};

/// The limit of `sched.submit`.
const BYTES_MAX: u64 = 4 << 20;
/// An entry of `env` that says that the user has named `cwd`. The worker removes it.
pub(crate) const NAMED_DIRECTORY: &str = "DBOS_TASK_CWD";
/// An entry of `env` that a migration has given to stored schedules and services. A sandbox that
/// lacks their directory runs them in its writable `/tmp`. The worker removes it.
pub(crate) const SCRATCH_DIRECTORY: &str = "DBOS_TASK_SCRATCH";
/// An entry of `env` with the lines of the submitter's table of mounts that show the cluster's files.
/// A sandboxed task keeps it, for the jobs that it submits.
pub(crate) const MOUNTS: &str = "DBOS_TASK_MOUNTS";

/// A job. It has one task, unless one of `array`, `gang` and `tasks` is set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JobSpec {
    /// The name in listings. The default is the program's name.
    pub name: Option<String>,
    /// The user in listings and for fair shares. The default is the connection's role.
    pub user: Option<String>,
    /// Higher priorities start first. The default is 0.
    pub priority: Option<i64>,
    /// The partition near which the locality policy runs the job.
    pub shard: Option<i32>,
    /// The earliest start, in the format of RFC 3339.
    pub at: Option<String>,
    /// The jobs that must succeed first. If one does not, this job is aborted.
    pub after: Vec<i64>,
    pub environment: Environment,
    /// One task for each index.
    pub array: Option<Array>,
    /// This many tasks, which start together or not at all.
    pub gang: Option<u32>,
    /// The tasks of a graph. Each comes after those that it depends on.
    pub tasks: Vec<GraphTask>,
    /// What each task runs and needs. In a graph, these are the defaults.
    pub task: TaskSpec,
    pub controls: Controls,
}

/// The variables with which a task starts, before [`TaskSpec::env`] is added.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Environment {
    /// A new job gets the worker's, and the update of a service keeps the earlier choice.
    #[default]
    Unspecified,
    /// Those of the worker.
    Worker,
    Given(BTreeMap<String, String>),
}

/// What a task runs and needs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TaskSpec {
    /// The program and its arguments. No shell reads them.
    pub command: Vec<String>,
    /// The text of a script, which runs in place of the program's file.
    pub script: Option<String>,
    /// An absolute directory on the worker.
    pub cwd: Option<String>,
    /// Further variables. [`super::variables`] lists those that the worker itself reads.
    pub env: BTreeMap<String, String>,
    /// A file on the worker that receives standard output, which is then not stored.
    pub stdout: Option<String>,
    /// As `stdout`, for standard error.
    pub stderr: Option<String>,
    /// The default is 1 for a job, and 0 for a service.
    pub cpus: Option<u64>,
    /// Bytes, which are reserved and enforced.
    pub memory: Option<u64>,
    /// Counted resources by name, such as `gpu`.
    pub resources: BTreeMap<String, u64>,
    /// The labels that the worker must have.
    pub constraints: Option<Vec<String>>,
    pub time_limit: Option<Duration>,
    /// How often a failed task runs again. The default is 0.
    pub retries: Option<u32>,
    /// Whether the task runs again if its worker is lost or stopped. The default is true.
    pub requeue: Option<bool>,
    pub umask: Option<u32>,
    /// Runs the task in a sandbox with these grants.
    pub sandbox: Option<Grants>,
    /// Keeps the task's effects from the trunk. It implies the sandbox.
    pub isolation: Option<Isolation>,
    /// It makes the task atomic. The default is serializable, and for a review snapshot.
    pub isolation_level: Option<IsolationLevel>,
}

/// What the merge of an atomic task compares with the trunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum IsolationLevel {
    /// Everything that the task has read or written.
    Serializable,
    /// What it has written. Its reads count only if it has taken a lock.
    Snapshot,
}

/// The branch in which a task runs.
#[derive(Clone, Debug, PartialEq)]
pub enum Isolation {
    /// Each attempt has its own, which is merged together with its success.
    Atomic,
    /// As `Atomic`, but a person merges or drops it.
    Review,
    /// All attempts use this one.
    Branch(String),
}

/// A task of a graph.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GraphTask {
    /// Unique within the graph.
    pub name: String,
    /// The names of the tasks that must succeed first.
    pub after: Vec<String>,
    /// First, last and stride. Unless it is empty, the graph gets a task `NAME[INDEX]` for each index.
    pub array: Vec<[u64; 3]>,
    pub task: TaskSpec,
}

/// A version of a service. In an update, an absent field keeps its value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServiceSpec {
    /// The job of each replica.
    pub job: JobSpec,
    pub health: Option<Health>,
    /// A replica that is unhealthy for this long restarts. The default is 30 seconds.
    pub health_grace: Option<Duration>,
    /// The replicas that an update may stop early. With 0, the default, it starts an extra one.
    pub max_unavailable: Option<u16>,
}

/// When a replica counts as healthy.
#[derive(Clone, Debug, PartialEq)]
pub enum Health {
    /// It has run for a second.
    Running,
    /// Its port accepts connections.
    Tcp,
    /// A GET of this path on its port succeeds.
    Http(String),
    /// This command succeeds in its environment.
    Command(Vec<String>),
}

/// The entries that are not null.
fn present<const N: usize>(entries: [(&str, Value); N]) -> Map<String, Value> {
    let entries = entries.into_iter().filter(|(_, value)| !value.is_null());
    entries.map(|(key, value)| (key.into(), value)).collect()
}

/// Null in place of an empty list or object.
fn unless_empty(value: Value) -> Value {
    if value == json!([]) || value == json!({}) {
        return Value::Null;
    }
    value
}

impl JobSpec {
    /// A job of one task that runs `command` in the worker's directory and environment.
    pub fn new(command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let mut spec = Self::default();
        spec.task.command = command.into_iter().map(Into::into).collect();
        spec
    }

    /// The argument of `sched.submit`.
    pub fn to_json(&self) -> Value {
        let array = self.array.as_ref();
        let tasks = self.tasks.iter().map(GraphTask::to_json).collect();
        let mut json = self.task.fields();
        json.extend(self.controls.fields());
        json.extend(present([
            ("name", json!(self.name)),
            ("user", json!(self.user)),
            ("priority", json!(self.priority)),
            ("shard", json!(self.shard)),
            ("at", json!(self.at)),
            ("after", unless_empty(json!(self.after))),
            ("array", json!(array.map(|array| &array.ranges))),
            ("throttle", json!(array.and_then(|array| array.throttle))),
            ("gang", json!(self.gang)),
            ("tasks", unless_empty(tasks)),
        ]));
        let mut json = Value::Object(json);
        match &self.environment {
            Environment::Unspecified => {}
            Environment::Worker => json["environment"] = Value::Null,
            Environment::Given(variables) => json["environment"] = json!(variables),
        }
        json
    }

    /// Takes the fields that `self` lacks from `defaults`. Variables and resources are merged.
    fn or(self, defaults: Self) -> Self {
        Self {
            name: self.name.or(defaults.name),
            user: self.user.or(defaults.user),
            priority: self.priority.or(defaults.priority),
            shard: self.shard.or(defaults.shard),
            at: self.at.or(defaults.at),
            after: list_or(self.after, defaults.after),
            environment: match self.environment {
                Environment::Unspecified => defaults.environment,
                given => given,
            },
            array: self.array.or(defaults.array),
            gang: self.gang.or(defaults.gang),
            tasks: list_or(self.tasks, defaults.tasks),
            task: self.task.or(defaults.task),
            controls: self.controls.or(&defaults.controls),
        }
    }
}

fn list_or<T>(list: Vec<T>, default: Vec<T>) -> Vec<T> {
    if list.is_empty() { default } else { list }
}

impl TaskSpec {
    /// Sets `cwd` to a directory that the user has named. A sandbox that lacks it fails the task.
    pub fn name_directory(&mut self, path: impl Into<String>) {
        self.cwd = Some(path.into());
        self.set_variable(NAMED_DIRECTORY, "named");
    }

    fn fields(&self) -> Map<String, Value> {
        let time_limit_s = self.time_limit.map(|limit| limit.as_secs_f64());
        present([
            ("command", unless_empty(json!(self.command))),
            ("script", json!(self.script)),
            ("cwd", json!(self.cwd)),
            ("env", unless_empty(json!(self.env))),
            ("stdout", json!(self.stdout)),
            ("stderr", json!(self.stderr)),
            ("cpus", json!(self.cpus)),
            ("memory", json!(self.memory)),
            ("resources", unless_empty(json!(self.resources))),
            ("constraints", json!(self.constraints)),
            ("time_limit_s", json!(time_limit_s)),
            ("retries", json!(self.retries)),
            ("requeue", json!(self.requeue)),
            ("umask", json!(self.umask)),
            ("sandbox", json!(self.sandbox)),
            ("isolation", json!(self.isolation_level)),
            match &self.isolation {
                None => ("atomic", Value::Null),
                Some(Isolation::Atomic) => ("atomic", json!(true)),
                Some(Isolation::Review) => ("review", json!(true)),
                Some(Isolation::Branch(name)) => ("branch", json!(name)),
            },
        ])
    }

    fn or(self, mut defaults: Self) -> Self {
        defaults.env.extend(self.env);
        defaults.resources.extend(self.resources);
        Self {
            command: list_or(self.command, defaults.command),
            script: self.script.or(defaults.script),
            cwd: self.cwd.or(defaults.cwd),
            env: defaults.env,
            stdout: self.stdout.or(defaults.stdout),
            stderr: self.stderr.or(defaults.stderr),
            cpus: self.cpus.or(defaults.cpus),
            memory: self.memory.or(defaults.memory),
            resources: defaults.resources,
            constraints: self.constraints.or(defaults.constraints),
            time_limit: self.time_limit.or(defaults.time_limit),
            retries: self.retries.or(defaults.retries),
            requeue: self.requeue.or(defaults.requeue),
            umask: self.umask.or(defaults.umask),
            sandbox: self.sandbox.or(defaults.sandbox),
            isolation: self.isolation.or(defaults.isolation),
            isolation_level: self.isolation_level.or(defaults.isolation_level),
        }
    }

    fn set_variable(&mut self, name: &str, value: impl ToString) {
        self.env.insert(name.into(), value.to_string());
    }

    /// Sets a variable unless the user has.
    fn default_variable(&mut self, name: &str, value: impl ToString) {
        let entry = self.env.entry(name.into());
        entry.or_insert_with(|| value.to_string());
    }
}

impl GraphTask {
    fn to_json(&self) -> Value {
        let mut json = Value::Object(self.task.fields());
        json["name"] = json!(self.name);
        json["after"] = json!(self.after);
        if !self.array.is_empty() {
            json["array"] = json!(self.array);
        }
        json
    }
}

impl ServiceSpec {
    /// The argument of `sched.create_service` and `sched.update_service`.
    pub fn to_json(&self) -> Value {
        let mut json = self.job.to_json();
        if let Some(health) = &self.health {
            json["health"] = match health {
                Health::Running => Value::Null,
                Health::Tcp => json!({"tcp": true}),
                Health::Http(path) => json!({"http": path}),
                Health::Command(words) => json!({"command": words}),
            };
        }
        if let Some(grace) = self.health_grace {
            json["health_grace_s"] = grace.as_secs_f64().into();
        }
        if let Some(count) = self.max_unavailable {
            json["max_unavailable"] = count.into();
        }
        json
    }
}
