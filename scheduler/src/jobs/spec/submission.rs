//! Builds a job's specification from its options, its files and the submitting process.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use dbos_client::attribution;
use dbos_operation::{Failure, Result, notify, source};
use dbos_text::escape;

use super::script::Script;
use super::{Environment, JobSpec, graph, sbatch};
use crate::jobs::variables::{INPUT, OPEN_MODE, PARALLEL_NAMES, TRUNCATE, names_task};

/// A worker sets these. A job that a task submits must not inherit them.
const WORKER_VARIABLES: [&str; 12] = [
    "DBOS_BRANCH",
    "DBOS_SANDBOX",
    "DBOS_FILES",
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

/// `workflows::EXECUTOR_ID`, which a worker sets for a service's replica.
const EXECUTOR_ID: &str = "DBOS__VMID";

/// A job as a user describes it to `dbos run`.
#[derive(Clone, Debug, Default)]
pub struct Submission {
    /// These override a script's directives and a graph's defaults.
    pub options: JobSpec,
    /// A graph file in TOML or JSON, in place of a command. `-` is standard input.
    pub graph: Option<PathBuf>,
    /// The file on the worker from which a task reads standard input.
    pub input: Option<String>,
    /// The file on the worker that receives standard output. Each attempt empties it.
    pub output: Option<String>,
}

impl Submission {
    /// Reads the script or the graph file, and adds what [`JobSpec::inherit`] adds.
    pub fn read(&self) -> Result<JobSpec> {
        Ok(self.read_with_script()?.0)
    }

    /// As [`Submission::read`], for the job of a schedule.
    pub fn read_for_schedule(&self) -> Result<JobSpec> {
        let (spec, script) = self.read_with_script()?;
        if script.is_some_and(|script| script.is_stored()) {
            notify(
                "note: the script is stored as it is now; after an edit, remove the schedule and add it again",
            );
        }
        Ok(spec)
    }

    fn read_with_script(&self) -> Result<(JobSpec, Option<Script>)> {
        let task = &self.options.task;
        let cwd = PathBuf::from(directory(task.cwd.as_deref().map(Path::new))?);
        let program = task.command.first();
        let script = program.map(|program| Script::find(program, &cwd));
        let mut script = script.transpose()?.flatten();
        let defaults = match (&self.graph, &mut script) {
            (Some(file), _) => graph::read(file, &cwd)?,
            (None, Some(script)) => script.spec(&cwd, task.sandbox.is_some())?,
            (None, None) if program.is_some() => JobSpec::default(),
            (None, None) => return Err(no_command()),
        };
        let mut spec = self.options.clone().or(defaults);
        spec.inherit()?;
        self.add_files(&mut spec)?;
        if let Some(script) = &script {
            script.complete(&mut spec, task, &cwd);
        }
        Ok((spec, script))
    }

    fn add_files(&self, spec: &mut JobSpec) -> Result<()> {
        if let Some(file) = &self.input {
            spec.task.set_variable(INPUT, with_user(file));
        }
        let Some(file) = &self.output else {
            return Ok(());
        };
        let has_several = spec.array.is_some() || spec.gang.is_some() || !spec.tasks.is_empty();
        if has_several && !names_task(file) && !file.starts_with("/dev/") {
            let hint = "put %a into the name for the task's index, as in --output out-%a.txt";
            return Err(Failure::usage("each task needs an output file of its own").hint(hint));
        }
        spec.task.stdout = Some(with_user(file));
        spec.task.default_variable(OPEN_MODE, TRUNCATE);
        Ok(())
    }
}

impl JobSpec {
    /// Takes the directory, the environment, the user and the umask of this process, unless the
    /// specification has them.
    pub fn inherit(&mut self) -> Result<()> {
        if self.task.cwd.is_none() {
            self.task.cwd = Some(directory(None)?);
        }
        if self.environment == Environment::Unspecified {
            let mut variables = environment();
            if let Some(grants) = &self.task.sandbox {
                variables.retain(|name, _| grants.inherits(name));
            }
            self.environment = Environment::Given(variables);
        }
        self.user = self.user.take().or_else(user_name);
        self.task.umask.get_or_insert_with(umask);
        Ok(())
    }
}

/// The failure of a job that has neither a command nor a graph.
pub fn no_command() -> Failure {
    Failure::usage("there is no command").hint("put it after --, as in: -- echo hello")
}

/// An absolute path, which need not exist on this machine.
pub fn directory(given: Option<&Path>) -> Result<String> {
    let path = std::path::absolute(given.unwrap_or(Path::new(".")))
        .map_err(|error| Failure::new(format!("cannot find the current directory: {error}")))?;
    match path.to_str() {
        Some(text) => Ok(text.into()),
        None => Err(Failure::usage(format!(
            "the directory {} is not UTF-8",
            escape::path(&path)
        ))),
    }
}

fn environment() -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    let is_replica = std::env::var_os("DBOS_INSTANCE").is_some();
    let is_task = std::env::var_os("DBOS_JOB_ID").is_some();
    let is_member = std::env::var_os("DBOS_GANG_RANK").is_some();
    for (name, value) in std::env::vars_os() {
        match (name.to_str(), value.to_str()) {
            // A job with its submitter's executor id would take over that replica's workflows.
            (Some(EXECUTOR_ID), _) if is_replica => {}
            (Some(name), _) if WORKER_VARIABLES.iter().any(|own| name.starts_with(own)) => {}
            (Some(name), _) if is_task && sbatch::is_slurm_variable(name) => {}
            (Some(name), _)
                if is_member && PARALLEL_NAMES.contains(&name)
                    || is_task
                        && crate::steps::is_rank_variable(
                            name.as_bytes(),
                            value.as_encoded_bytes(),
                        ) => {}
            (Some(name @ attribution::VARIABLE), Some(value)) => {
                let others = attribution::without_job(value);
                variables.extend(others.map(|others| (name.to_owned(), others)));
            }
            (Some(name), Some(value)) => drop(variables.insert(name.into(), value.into())),
            _ => notify(format!(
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
pub(super) fn user_name() -> Option<String> {
    let name = |variable| std::env::var(variable).ok().filter(|name| !name.is_empty());
    name("USER").or_else(|| name("LOGNAME"))
}

/// Expands `%u` in the name of a file. The worker expands the other placeholders.
pub fn with_user(pattern: &str) -> String {
    let user = user_name().unwrap_or_else(|| "dbos".into());
    let parts = pattern.split("%%").map(|part| part.replace("%u", &user));
    parts.collect::<Vec<_>>().join("%%")
}

/// Reads a text file that a user has saved: UTF-8, or UTF-16 with a byte-order mark, with any
/// line ends.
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
    let text = source::decode(&bytes, Some(name))?.text;
    Ok(crate::runner::script_text(&text))
}
