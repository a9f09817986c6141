//! What `sched.sync` tells a worker, and how an order becomes a process.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use dbos_client::{Result, Row, attribution, field};
use serde::{Deserialize, Serialize};

use super::ReplicaDefaults;
use super::health::Check;
use super::owner::Owner;
use crate::jobs::spec::{NAMED_DIRECTORY, SCRATCH_DIRECTORY};
use crate::jobs::variables::{self as names, SlurmTask, StoredIds};
use crate::jobs::{slurm, spec::Controls};
use crate::runner::{Account, Amendments, Grants, ScriptMode, Start, TaskSignal};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
pub struct AttemptId {
    pub job_id: i64,
    pub task_index: i64,
    pub attempt: i32,
}

/// An order to start or to stop an attempt.
#[derive(Debug)]
pub struct Order {
    pub serial: i64,
    pub id: AttemptId,
    pub stop: bool,
    pub kind: String,
    job_name: String,
    cpus: i32,
    memory: i64,
    pub gpus: Option<i64>,
    time_limit_s: Option<f64>,
    pub port: Option<i32>,
    pub peers: Option<String>,
    spec: String,
    pub environment: Option<String>,
    /// The id under which `sbatch` or `srun` has submitted the job.
    pub slurm_id: Option<i64>,
    pub(super) stored_ids: StoredIds,
    pub worker_name: String,
}

/// `sched.launch.spec`.
#[derive(Deserialize)]
pub struct Launch {
    /// The job was submitted under the access rules.
    #[serde(default)]
    pub owned: bool,
    /// The job has not left its processors to the default.
    #[serde(default)]
    names_cpus: bool,
    command: Vec<String>,
    script: Option<String>,
    pub cwd: Option<PathBuf>,
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    stdout: Option<String>,
    stderr: Option<String>,
    health: Option<Check>,
    umask: Option<u32>,
    task_name: Option<String>,
    /// The index and the command of a task in an array of a graph.
    array_task: Option<(i64, Vec<String>)>,
    /// What the job asks for.
    pub sandbox: Option<Grants>,
    #[serde(default)]
    pub atomic: bool,
    #[serde(default)]
    pub review: bool,
    pub branch: Option<String>,
    /// The most that the pool allows, if it requires the sandbox.
    pub pool_rule: Option<Grants>,
    #[serde(default)]
    pub controls: Controls,
    #[serde(default)]
    pub(super) stored_ids: StoredIds,
    pub gang_key: Option<String>,
    /// For rank 0, and for each member of a job from `sbatch`: the names of all members' workers.
    pub gang_workers: Option<String>,
    signals: Option<Vec<TaskSignal>>,
    /// `sched.sync` wraps the specification of a sandboxed task, which hides it from workers without sandboxes.
    sandboxed: Option<Box<Launch>>,
}

fn seconds(number: Option<f64>) -> Option<Duration> {
    Duration::try_from_secs_f64(number?).ok()
}

impl Order {
    pub fn from_row(row: &Row) -> Result<Self> {
        Ok(Self {
            serial: field(row, 1)?,
            id: AttemptId {
                job_id: field(row, 2)?,
                task_index: field(row, 3)?,
                attempt: field(row, 4)?,
            },
            stop: field(row, 5)?,
            kind: field(row, 6)?,
            job_name: field(row, 7)?,
            cpus: field(row, 8)?,
            memory: field(row, 9)?,
            gpus: field(row, 10)?,
            time_limit_s: field(row, 11)?,
            port: field(row, 12)?,
            peers: field(row, 13)?,
            spec: field(row, 14)?,
            environment: field(row, 15)?,
            slurm_id: None,
            stored_ids: StoredIds::default(),
            worker_name: String::new(),
        })
    }

    pub fn is_service(&self) -> bool {
        self.kind == "service"
    }

    /// The number of processors, if the job has named it.
    pub fn named_cpus(&self, launch: &Launch) -> Option<usize> {
        // An update, or an older scheduler, leaves no mark.
        (launch.names_cpus || self.cpus > 1).then_some(self.cpus as usize)
    }

    pub fn launch(&self) -> serde_json::Result<Launch> {
        let outer: Launch = serde_json::from_str(&self.spec)?;
        Ok(match outer.sandboxed {
            Some(inner) => Launch {
                pool_rule: outer.pool_rule,
                gang_key: outer.gang_key,
                gang_workers: outer.gang_workers,
                signals: outer.signals,
                ..*inner
            },
            None => outer,
        })
    }

    pub fn amendments(&self) -> Amendments {
        let has_signals = self.spec.starts_with(r#"{"signals": ["#);
        Amendments {
            time_limit: seconds(self.time_limit_s),
            signals: has_signals
                .then(|| self.launch().ok()?.signals)
                .flatten()
                .unwrap_or_default(),
        }
    }

    /// What `SLURM_JOB_ID` is in a job from `sbatch`.
    pub fn slurm_task_id(&self) -> Option<i64> {
        self.slurm_id.map(|id| {
            if self.kind == "array" {
                let computed = slurm::task_id(id, self.id.task_index);
                self.stored_ids.task.unwrap_or(computed)
            } else {
                id
            }
        })
    }

    /// The process to run and its health check. `gpus` are the devices that it may use.
    pub fn prepare(
        &mut self,
        launch: Launch,
        gpus: Option<&[String]>,
        defaults: &ReplicaDefaults,
        owner: Option<&Owner>,
    ) -> std::io::Result<(Start, Option<Check>)> {
        if self.environment.is_none() {
            self.environment = owner.map(Owner::environment);
        }
        let mut variables = launch.env;
        let account = owner.and_then(Owner::other_account);
        // The submitter's home may be closed to this user, and programs such as psql then fail.
        for (name, value) in account.iter().flat_map(Account::variables) {
            variables.entry(name.into()).or_insert(value);
        }
        if self.is_service() {
            let defaults = defaults(&self.job_name, owner.map(Owner::login));
            for (name, value) in self.not_inherited(defaults)? {
                variables.entry(name.into()).or_insert(value);
            }
        }
        let mut own = self.variables();
        own.extend(owner.into_iter().flat_map(Owner::variables));
        own.extend(launch.task_name.map(|name| ("DBOS_TASK_NAME", name)));
        let mut command = launch.command;
        if let Some((index, of_array)) = launch.array_task {
            own.push(("DBOS_TASK_INDEX", index.to_string()));
            command = of_array;
        }
        own.extend(gpus.map(|gpus| ("CUDA_VISIBLE_DEVICES", gpus.join(","))));
        self.add_slurm_variables(&mut variables, launch.script.as_deref())?;
        let output_links = self.output_links([&launch.stdout, &launch.stderr], &variables);
        variables.extend(own.into_iter().map(|(name, value)| (name.into(), value)));
        variables.remove(NAMED_DIRECTORY);
        variables.remove(SCRATCH_DIRECTORY);
        let limits = launch.controls.limits();
        let input = launch.controls.stdin_base64;
        let input = input.map(|text| BASE64_STANDARD.decode(text));
        let open_mode = variables.remove(names::OPEN_MODE);
        let own_output = variables.remove(names::OWN_OUTPUT);
        let truncates = |stream: &str, pattern: Option<&str>| {
            let is_covered = own_output.as_deref() != Some(stream);
            let mode = open_mode.as_deref().filter(|_| is_covered);
            pattern.is_some_and(|pattern| self.truncates(pattern, mode))
        };
        let truncate_stdout = truncates("stdout", launch.stdout.as_deref());
        let truncate_stderr = truncates("stderr", launch.stderr.as_deref());
        let stdin = variables.remove(names::INPUT);
        let script_mode = match variables.remove(names::SCRIPT).as_deref() {
            Some(names::IN_PLACE) => ScriptMode::InPlace,
            Some(names::LATIN1) => ScriptMode::Latin1,
            _ => ScriptMode::Utf8,
        };
        let start = Start {
            command,
            script: launch.script,
            script_mode,
            cwd: launch.cwd,
            environment: self.environment.take(),
            variables,
            stdin: stdin.map(|pattern| self.file_name(&pattern)),
            input: input.transpose().map_err(std::io::Error::other)?,
            stdout: launch.stdout.map(|pattern| self.file_name(&pattern)),
            stderr: launch.stderr.map(|pattern| self.file_name(&pattern)),
            truncate_stdout,
            truncate_stderr,
            output_links,
            drains: self.is_service(),
            umask: launch.umask,
            limits,
            cpus: self.cpus.try_into().unwrap_or(0),
            memory: self.memory.try_into().unwrap_or(0),
            time_limit: seconds(self.time_limit_s),
            warning: launch.controls.signal,
            grace: seconds(launch.controls.grace_s),
            account,
            ..Start::default()
        };
        Ok((start, launch.health))
    }

    /// Adds the job to the task's `PGOPTIONS`, so that its database connections name the job.
    pub fn attribute(&self, start: &mut Start, pool: i32) -> serde_json::Result<()> {
        let name = attribution::VARIABLE;
        let options = super::allocation::variable(start, name)?;
        let job = (pool, self.id.job_id);
        let options = attribution::with_task(&options.unwrap_or_default(), job, self.id.task_index);
        start.variables.insert(name.into(), options);
        Ok(())
    }

    /// Removes the variables that the task inherits from its submitter, or else from the worker.
    fn not_inherited(
        &self,
        mut variables: Vec<(&'static str, String)>,
    ) -> serde_json::Result<Vec<(&'static str, String)>> {
        let stored = self.environment.as_deref().map(serde_json::from_str);
        let stored: Option<BTreeMap<String, String>> = stored.transpose()?;
        variables.retain(|(name, _)| match &stored {
            Some(stored) => !stored.contains_key(*name),
            None => std::env::var_os(name).is_none(),
        });
        Ok(variables)
    }

    fn variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = vec![
            ("DBOS_JOB_ID", self.id.job_id.to_string()),
            ("DBOS_TASK_INDEX", self.id.task_index.to_string()),
            ("DBOS_ATTEMPT", self.id.attempt.to_string()),
            ("DBOS_CPUS", self.cpus.to_string()),
        ];
        variables.extend(self.port.map(|port| ("DBOS_PORT", port.to_string())));
        if let Some(peers) = &self.peers {
            variables.extend([
                ("DBOS_GANG_RANK", self.id.task_index.to_string()),
                ("DBOS_GANG_SIZE", peers.split(',').count().to_string()),
                ("DBOS_GANG_PEERS", peers.clone()),
            ]);
        }
        if self.is_service() {
            variables.push(("DBOS_INSTANCE", self.job_name.clone()));
            variables.extend(self.port.map(|port| ("PORT", port.to_string())));
        }
        variables
    }

    fn slurm_task(&self) -> SlurmTask<'_> {
        let index_in = |kind: &str| (self.kind == kind).then_some(self.id.task_index);
        SlurmTask {
            job_id: self.id.job_id,
            stored_ids: self.stored_ids,
            job_name: &self.job_name,
            worker_name: &self.worker_name,
            array_index: index_in("array"),
            rank: index_in("gang").unwrap_or(0),
            attempt: self.id.attempt,
            cpus: self.cpus,
        }
    }

    fn add_slurm_variables(
        &self,
        variables: &mut BTreeMap<String, String>,
        script: Option<&str>,
    ) -> serde_json::Result<()> {
        let task = self.slurm_task();
        let mut own = task.array_variables();
        let has_directives = script.is_some_and(|text| text.contains("\n#SBATCH"));
        if has_directives || variables.contains_key(names::SLURM_SUBMIT_DIR) {
            own.extend(task.variables());
            let tasks = variables.get("SLURM_TASKS_PER_NODE");
            let defaults = names::mpi_defaults(tasks.map_or("1", String::as_str));
            for (name, value) in self.not_inherited(defaults)? {
                variables.entry(name.into()).or_insert(value);
            }
        }
        variables.extend(own.into_iter().map(|(name, value)| (name.into(), value)));
        Ok(())
    }

    /// Expands Slurm's placeholders in the name of an output file, such as `%j` and `%3a`.
    fn file_name(&self, pattern: &str) -> PathBuf {
        slurm::expand(pattern, |letter, width| self.placeholder(letter, width)).into()
    }

    fn placeholder(&self, letter: char, width: usize) -> Option<String> {
        let AttemptId {
            job_id, task_index, ..
        } = self.id;
        Some(match (letter, self.slurm_task_id()) {
            ('j' | 'J', Some(id)) => format!("{id:0width$}"),
            // In Slurm each task of an array has a job id of its own.
            ('j' | 'J', _) if self.kind != "single" => format!("{job_id:0width$}_{task_index}"),
            ('j' | 'J' | 'A', _) => format!("{:0width$}", self.slurm_id.unwrap_or(job_id)),
            ('a', Some(_)) if self.kind != "array" => slurm::NO_INDEX.into(),
            ('a', _) => format!("{task_index:0width$}"),
            ('n' | 't', _) => format!("{:0width$}", 0),
            ('s', _) => "batch".into(),
            ('x', _) => self.job_name.replace('/', "_"),
            ('N', _) => names::host_name(),
            _ => return None,
        })
    }

    /// Outside `sbatch`, `%j` can differ from `SLURM_JOB_ID`. The name with that id then links to
    /// the file, so that a script finds its log. Tasks that share the id link only the first file.
    fn output_links(
        &self,
        patterns: [&Option<String>; 2],
        variables: &BTreeMap<String, String>,
    ) -> Vec<(PathBuf, PathBuf)> {
        let has_link = self.slurm_id.is_none() && (self.kind == "array" || self.id.task_index == 0);
        let Some(id) = variables.get("SLURM_JOB_ID").filter(|_| has_link) else {
            return Vec::new();
        };
        let pair = |pattern: &String| {
            let link = slurm::expand(pattern, |letter, width| match letter {
                'j' | 'J' => Some(format!("{id:0>width$}")),
                _ => self.placeholder(letter, width),
            });
            (PathBuf::from(link), self.file_name(pattern))
        };
        let pairs = patterns.into_iter().flatten().map(pair);
        pairs.filter(|(link, file)| link != file).collect()
    }

    /// A file that several tasks write is only appended to.
    fn truncates(&self, pattern: &str, open_mode: Option<&str>) -> bool {
        let is_fresh = match open_mode {
            Some(names::APPEND) => false,
            Some(names::TRUNCATE) => true,
            _ => self.id.attempt == 1,
        };
        is_fresh
            && (self.kind == "single"
                || self.kind == "gang" && self.slurm_id.is_some()
                || names::names_task(pattern))
    }
}
