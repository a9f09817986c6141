//! Turns options into the JSON specification that `sched.submit` takes.

use std::io::Read;
use std::path::{Path, PathBuf};

use dbos_client::{attribution, first_field};
use scheduler::jobs::Jobs;
use scheduler::jobs::variables::{INPUT, OPEN_MODE, TRUNCATE, names_task};
use serde_json::{Map, Value, json};

use super::args::{BatchArgs, SubmitArgs, TaskArgs};
use super::script::Script;
use super::{graph, sbatch};
use crate::escape;
use crate::exit::{Failure, Result, tell};

/// The limit of `sched.submit`.
pub const BYTES_MAX: u64 = 4 << 20;

/// A worker sets these. A job that a task submits must not inherit them.
const WORKER_VARIABLES: [&str; 9] = [
    "DBOS_JOB_ID",
    "DBOS_TASK_",
    "DBOS_ATTEMPT",
    "DBOS_CPUS",
    "DBOS_GANG_",
    "DBOS_PORT",
    "DBOS_INSTANCE",
    "DBOS_CRON_TIME",
    "DBOS_DAEMON",
];

#[derive(Debug, Default)]
pub struct Spec(pub Map<String, Value>);

impl Spec {
    /// Ignores `None`.
    pub fn set(&mut self, key: &str, value: impl serde::Serialize) {
        let value = json!(value);
        if !value.is_null() {
            self.0.insert(key.into(), value);
        }
    }

    /// Adds entries to the object under `key`.
    pub fn extend<T: serde::Serialize>(&mut self, key: &str, entries: &[(String, T)]) {
        for (name, value) in entries {
            self.0.entry(key).or_insert(json!({}))[name] = json!(value);
        }
    }

    pub fn set_variable(&mut self, name: &str, value: impl ToString) {
        self.extend("env", &[(name.into(), value.to_string())]);
    }

    /// Sets a variable unless the user has.
    pub fn default_variable(&mut self, name: &str, value: impl ToString) {
        if self.0.get("env").is_none_or(|env| env.get(name).is_none()) {
            self.set_variable(name, value);
        }
    }

    pub fn set_array(&mut self, array: &super::units::Array) {
        self.set("array", &array.ranges);
        self.0.remove("throttle");
        self.set("throttle", array.throttle);
    }

    pub fn to_json(&self) -> Value {
        Value::Object(self.0.clone())
    }

    pub fn of_submission(args: &SubmitArgs) -> Result<Self> {
        let (mut spec, _) = Self::with_script(&args.batch)?;
        spec.set("at", &args.at);
        spec.set("after", Some(&args.after).filter(|ids| !ids.is_empty()));
        Ok(spec)
    }

    /// The job of a schedule.
    pub fn of_batch(args: &BatchArgs) -> Result<Self> {
        let (spec, script) = Self::with_script(args)?;
        if script.is_some_and(|script| script.is_stored()) {
            tell(
                "note: the script is stored as it is now; after an edit, remove the schedule and add it again",
            );
        }
        Ok(spec)
    }

    /// The command line overrides a script's directives and a graph's defaults.
    fn with_script(args: &BatchArgs) -> Result<(Self, Option<Script>)> {
        let cwd = directory(args.task.cwd.as_deref())?;
        let program = args.task.command.first();
        let script = program.map(|program| Script::find(program, &cwd));
        let mut script = script.transpose()?.flatten();
        let mut spec = match (&args.file, &mut script) {
            (Some(file), _) => graph::read(file, &cwd)?,
            (None, Some(script)) => script.spec(&cwd)?,
            (None, None) if program.is_some() => Self::default(),
            (None, None) => return Err(no_command()),
        };
        spec.add_task(&args.task, true)?;
        spec.set("name", &args.job_name);
        spec.set("time_limit_s", args.time_limit.map(|d| d.as_secs_f64()));
        spec.set("retries", args.retries);
        spec.set("requeue", args.no_requeue.then_some(false));
        spec.set("gang", args.gang);
        spec.set("shard", args.shard);
        if let Some(array) = &args.array {
            spec.set_array(array);
        }
        spec.add_files(args)?;
        if let Some(script) = &script {
            script.complete(&mut spec, &args.task, &cwd);
        }
        Ok((spec, script))
    }

    fn add_files(&mut self, args: &BatchArgs) -> Result<()> {
        if let Some(file) = &args.input {
            self.set_variable(INPUT, with_user(file));
        }
        let Some(file) = &args.output else {
            return Ok(());
        };
        let has_several = ["array", "gang", "tasks"]
            .iter()
            .any(|key| self.0.contains_key(*key));
        if has_several && !names_task(file) && !file.starts_with("/dev/") {
            let hint = "put %a into the name for the task's index, as in --output out-%a.txt";
            return Err(Failure::usage("each task needs an output file of its own").hint(hint));
        }
        self.set("stdout", with_user(file));
        self.default_variable(OPEN_MODE, TRUNCATE);
        Ok(())
    }

    /// If `captures`, the task also gets the current user, directory, umask and environment.
    pub fn add_task(&mut self, args: &TaskArgs, captures: bool) -> Result<()> {
        if args.cwd.is_some() || captures && !self.0.contains_key("cwd") {
            self.set("cwd", directory(args.cwd.as_deref())?);
        }
        if args.no_env {
            self.0.insert("environment".into(), Value::Null);
        } else if captures && !self.0.contains_key("environment") {
            self.set("environment", environment());
        }
        self.set("user", user_name().filter(|_| captures));
        self.set("umask", captures.then(umask));
        self.set("command", Some(&args.command).filter(|w| !w.is_empty()));
        self.set("cpus", args.cpus);
        self.set("memory", args.memory);
        self.set("priority", args.priority);
        self.set(
            "constraints",
            Some(&args.constraint).filter(|c| !c.is_empty()),
        );
        self.extend("env", &args.env);
        self.extend("resources", &args.resource);
        Ok(())
    }

    /// Unless a shard is given, asks the file system for the partition of the user's home.
    pub async fn locate(&mut self, jobs: &Jobs) {
        if self.0.contains_key("shard") {
            return;
        }
        let sql = "SELECT home FROM fs_user WHERE user_name = $1";
        for user in user_name().as_deref().into_iter().chain(["dbos"]) {
            let rows = jobs.client().read(user, sql, &[&user]).await;
            // Without the file system or the user, the job runs anywhere.
            if let Ok(home) = rows.and_then(|rows| first_field::<i64>(&rows)) {
                return self.set("shard", jobs.client().partition(home));
            }
        }
    }
}

pub fn no_command() -> Failure {
    Failure::usage("there is no command").hint("put it after --, as in: -- echo hello")
}

/// An absolute path, which need not exist on this machine.
fn directory(given: Option<&Path>) -> Result<PathBuf> {
    let path = std::path::absolute(given.unwrap_or(Path::new(".")))
        .map_err(|error| Failure::new(format!("cannot find the current directory: {error}")))?;
    match path.to_str() {
        Some(_) => Ok(path),
        None => Err(Failure::usage(format!(
            "the directory {} is not UTF-8",
            escape::path(&path)
        ))),
    }
}

fn environment() -> Map<String, Value> {
    let mut variables = Map::new();
    let is_replica = std::env::var_os("DBOS_INSTANCE").is_some();
    let is_task = std::env::var_os("DBOS_JOB_ID").is_some();
    for (name, value) in std::env::vars_os() {
        match (name.to_str(), value.to_str()) {
            // A job with its submitter's executor id would take over that replica's workflows.
            (Some(workflows::EXECUTOR_ID), _) if is_replica => {}
            (Some(name), _) if WORKER_VARIABLES.iter().any(|own| name.starts_with(own)) => {}
            (Some(name), _) if is_task && sbatch::is_slurm_variable(name) => {}
            (Some(name @ attribution::VARIABLE), Some(value)) => {
                let others = attribution::without_job(value);
                variables.extend(others.map(|others| (name.into(), others.into())));
            }
            (Some(name), Some(value)) => drop(variables.insert(name.into(), value.into())),
            _ => tell(format!(
                "warning: the variable {} is not UTF-8, so the job does not get it",
                name.display()
            )),
        }
    }
    variables
}

fn umask() -> u32 {
    let mask = rustix::process::umask(rustix::fs::Mode::empty());
    rustix::process::umask(mask);
    mask.bits()
}

/// `None` leaves the choice to the database, which takes the user of the connection.
pub fn user_name() -> Option<String> {
    let name = |variable| std::env::var(variable).ok().filter(|name| !name.is_empty());
    name("USER").or_else(|| name("LOGNAME"))
}

/// Expands `%u` in the name of a file. The worker expands the other placeholders.
pub fn with_user(pattern: &str) -> String {
    let user = user_name().unwrap_or_else(|| "dbos".into());
    let parts = pattern.split("%%").map(|part| part.replace("%u", &user));
    parts.collect::<Vec<_>>().join("%%")
}

/// Reads a text file that a user has saved: UTF-8 or UTF-16, with any line ends.
pub fn read_text(path: &Path, bytes_max: u64) -> Result<String> {
    let mut bytes = Vec::new();
    let read = match path.to_str() {
        Some("-") => std::io::stdin().take(bytes_max + 1).read_to_end(&mut bytes),
        _ => std::fs::File::open(path).and_then(|f| f.take(bytes_max + 1).read_to_end(&mut bytes)),
    };
    read.map_err(|error| Failure::of_file(path, &error))?;
    let name = escape::path(path);
    if bytes.len() as u64 > bytes_max {
        let message = format!("{name} is larger than {} MiB", bytes_max >> 20);
        return Err(Failure::usage(message));
    }
    let text = crate::sql::decode(&bytes, Some(name))?.text;
    Ok(scheduler::runner::script_text(&text))
}
