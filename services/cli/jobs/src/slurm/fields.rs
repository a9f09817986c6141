//! The fields of a job's record, under the names that `squeue --Format` and `sacct --format` give them.

use std::path::Path;

use scheduler::jobs::slurm;
use scheduler::jobs::spec::sbatch::hostlist;

use super::format::{duration, memory, moment, resources};
use super::records::{Record, STATES};

/// A range with a stride is spelt out up to this many tasks.
const LISTED_MAX: u64 = 64;

impl Record {
    pub fn is_active(&self) -> bool {
        !scheduler::jobs::has_ended(&self.state) || self.state == "waiting"
    }

    pub fn slurm_state(&self) -> &'static str {
        match (&*self.state, self.cause.as_deref().unwrap_or_default()) {
            ("pending" | "waiting", _) => "PENDING",
            ("running", _) if self.is_stopping => "COMPLETING",
            ("running", _) => "RUNNING",
            ("succeeded", _) => "COMPLETED",
            ("cancelled" | "aborted", _) => "CANCELLED",
            (_, "time_limit" | "cpu_limit") => "TIMEOUT",
            (_, "out_of_memory") => "OUT_OF_MEMORY",
            (_, "worker_lost" | "worker_stopped") => "NODE_FAIL",
            (_, "preempted") => "PREEMPTED",
            _ => "FAILED",
        }
    }

    fn reason(&self) -> &'static str {
        match (self.slurm_state(), self.hold.as_deref()) {
            ("PENDING", _) if self.held == Some(true) => "JobHeldUser",
            ("PENDING", _) if self.is_dependent => "Dependency",
            ("PENDING", Some("time")) => "BeginTime",
            ("PENDING", Some("unfit")) => "ReqNodeNotAvail",
            ("PENDING", _) if self.is_throttled == Some(true) => "JobArrayTaskLimit",
            ("PENDING", _) if self.is_over_quota == Some(true) => "AssocGrpCpuLimit",
            ("PENDING", _) => "Resources",
            ("FAILED", _) if self.cause.as_deref() == Some("not_started") => "JobLaunchFailure",
            ("FAILED", _) => "NonZeroExitCode",
            ("TIMEOUT", _) => "TimeLimit",
            ("OUT_OF_MEMORY", _) => "OutOfMemory",
            _ if self.state == "aborted" && self.dependency.is_some() => "DependencyNeverSatisfied",
            _ => "None",
        }
    }

    /// The index of a record for one task of an array.
    pub fn index(&self) -> Option<u64> {
        match self.ranges[..] {
            [[first, last, _]] if first == last => Some(first),
            _ => None,
        }
    }

    fn id_of_job(&self) -> i64 {
        let computed = slurm::job_id(self.pool, self.job_id);
        self.stored_job_id.unwrap_or(computed)
    }

    /// As in Slurm, a task of an array from `sbatch` has the array's id until it starts.
    fn raw_id(&self) -> i64 {
        let has_number = self.attempts > 0 || self.slurm.is_null();
        let Some(index) = self.index().filter(|_| has_number) else {
            return self.id_of_job();
        };
        let computed = slurm::task_id(slurm::job_id(self.pool, self.job_id), index as i64);
        self.stored_task_id.unwrap_or(computed)
    }

    fn tasks(&self) -> Option<String> {
        let texts = self.ranges.iter().map(|range| match *range {
            [first, last, 1] if first < last => format!("{first}-{last}"),
            [first, last, stride] if (last - first) / stride >= LISTED_MAX => {
                format!("{first}-{last}:{stride}")
            }
            [first, last, stride] => Vec::from_iter(
                (first..=last)
                    .step_by(stride as usize)
                    .map(|at| at.to_string()),
            )
            .join(","),
        });
        let throttle = self
            .throttle
            .filter(|_| self.index().is_none())
            .map(|most| format!("%{most}"));
        Some(texts.reduce(|a, b| a + "," + &b)? + &throttle.unwrap_or_default())
    }

    fn file(&self, stream: &str) -> Option<String> {
        let name = slurm::expand(self.slurm[stream].as_str()?, |letter, width| {
            let text = match letter {
                'j' | 'J' => self.field("jobidraw", false)?,
                'A' => self.field("arrayjobid", false)?,
                'a' => self
                    .index()
                    .map_or(slurm::NO_INDEX.into(), |index| index.to_string()),
                'n' | 't' => "0".into(),
                'x' => return Some(self.name.replace('/', "_")),
                _ => return None,
            };
            Some(format!("{text:0>width$}"))
        });
        Some(
            Path::new(self.cwd.as_ref()?)
                .join(name)
                .display()
                .to_string(),
        )
    }

    /// None if the job has no such value. `is_short` chooses the durations of `squeue`.
    pub fn field(&self, name: &str, is_short: bool) -> Option<String> {
        let id = self.id_of_job();
        let state = self.slurm_state();
        Some(match name {
            "jobid" => match (self.index(), self.tasks()) {
                (Some(index), _) => format!("{id}_{index}"),
                (None, Some(tasks)) => format!("{id}_[{tasks}]"),
                (None, None) => id.to_string(),
            },
            "jobidraw" => self.raw_id().to_string(),
            "arrayjobid" => id.to_string(),
            "arraytaskid" => self.tasks()?,
            "name" | "jobname" => self.name.clone(),
            "user" | "username" => self.user_name.clone(),
            "partition" => self.partition.clone(),
            "cluster" => "dbos".into(),
            "account" | "qos" => self.slurm[name].as_str()?.into(),
            "comment" => self.comment.clone()?,
            "command" => self.command.clone()?,
            "workdir" => self.cwd.clone()?,
            "stdout" | "stderr" => self.file(name)?,
            "state" => state.into(),
            "statecompact" => STATES
                .split(' ')
                .find_map(|pair| pair.strip_suffix(state)?.strip_suffix(':'))?
                .into(),
            "reason" => self.reason().into(),
            "reasonlist" if self.reason() != "None" => format!("({})", self.reason()),
            "reasonlist" | "nodelist" => {
                Some(hostlist::compress(&self.node_names)).filter(|own| !own.is_empty())?
            }
            "dependency" => self.dependency.clone()?,
            "priority" | "prioritylong" => self.priority.to_string(),
            "nice" => (-self.priority).to_string(),
            "requeue" => u8::from(self.requeue?).to_string(),
            "restartcnt" => self
                .attempts
                .saturating_sub(u64::from(state != "PENDING"))
                .to_string(),
            "exitcode" | "exit_code" => format!(
                "{}:{}",
                self.exit_code.unwrap_or(0),
                self.signal.unwrap_or(0)
            ),
            _ => return self.amount(name).or_else(|| self.time(name, is_short)),
        })
    }

    fn amount(&self, name: &str) -> Option<String> {
        Some(match name {
            "numnodes" | "nnodes" | "allocnodes" | "reqnodes" => self.nodes.to_string(),
            "numcpus" | "ncpus" | "alloccpus" | "reqcpus" => (self.cpus? * self.nodes).to_string(),
            "numtasks" => self.slurm["tasks"]
                .as_str()
                .map_or(self.nodes.to_string(), Into::into),
            "mincpus" | "cpus-per-task" => {
                self.slurm["cpus_per_task"].as_str().unwrap_or("1").into()
            }
            "minmemory" => memory(self.memory?),
            "reqmem" => memory(self.memory?.saturating_mul(self.nodes)),
            "maxrss" => format!("{}K", self.peak_memory? >> 10),
            "feature" | "constraints" => self.labels.as_ref()?.join("&"),
            "tres-per-node" => format!("gres:{}", resources(self.resources.as_ref()?)?),
            "alloctres" | "reqtres" | "tres-alloc" => {
                let gpus = self
                    .resources
                    .as_ref()
                    .and_then(|all| all.get("gpu"))
                    .map(|own| format!(",gres/gpu={}", own * self.nodes));
                format!(
                    "cpu={}{},mem={},node={}",
                    self.amount("ncpus")?,
                    gpus.unwrap_or_default(),
                    self.amount("reqmem")?,
                    self.nodes
                )
            }
            _ => return None,
        })
    }

    fn time(&self, name: &str, is_short: bool) -> Option<String> {
        let end = self.ended_s.filter(|_| !self.is_active());
        let used = self
            .started_s
            .map_or(0.0, |start| end.unwrap_or(self.now_s) - start)
            .floor();
        let reserved = used * (self.cpus.unwrap_or(0) * self.nodes) as f64;
        Some(match name {
            "elapsed" | "timeused" => duration(used, is_short),
            "elapsedraw" => used.to_string(),
            "cputime" => duration(reserved, false),
            "cputimeraw" => reserved.to_string(),
            "totalcpu" => duration(self.cpu_s.unwrap_or(0.0), false),
            "timelimit" | "timeleft" | "timelimitraw" if self.time_limit_s.is_none() => {
                "UNLIMITED".into()
            }
            "timelimit" => duration(self.time_limit_s?, is_short),
            "timelimitraw" => (self.time_limit_s? / 60.0).ceil().to_string(),
            "timeleft" => duration(self.time_limit_s? - used, is_short),
            "submit" | "submittime" => moment(self.submitted_s)?,
            "start" => moment(self.started_s?)?,
            "starttime" => moment(
                self.started_s
                    .or(self.queued_s.filter(|at| *at > self.now_s))?,
            )?,
            "end" => moment(end?)?,
            "endtime" => moment(end.or_else(|| Some(self.started_s? + self.time_limit_s?))?)?,
            _ => return None,
        })
    }
}
