//! The less common options of a job. Each field is the key of that name in `sched.submit`.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{Limits, TaskSignal};

#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct Controls {
    /// No task starts until the job is released.
    pub hold: bool,
    /// The jobs that must end first without success.
    pub after_failure: Vec<i64>,
    /// The jobs that must end first in any way.
    pub after_any: Vec<i64>,
    /// The tasks of arrays that must end first.
    pub after_tasks: Vec<TaskDependency>,
    /// Each task waits for the success of the task with its index in these arrays.
    pub after_corresponding: Vec<i64>,
    /// It waits for the end of its user's earlier jobs of the same name.
    pub singleton: bool,
    /// An array starts no further task once so many have failed.
    pub max_failures: Option<u64>,
    /// A job of higher priority may stop its tasks, which then run again.
    pub preemptible: bool,
    /// The topic that gets a message when the job ends.
    pub notify: Option<String>,
    pub comment: Option<String>,
    pub retry_delay_s: Option<f64>,
    /// The time between SIGTERM and SIGKILL. The default is 5 seconds.
    pub grace_s: Option<f64>,
    /// A warning before the time limit.
    pub signal: Option<TaskSignal>,
    /// See [`Controls::set_input`].
    pub stdin_base64: Option<String>,
    /// The names of the only workers to use.
    pub workers: Vec<String>,
    pub exclude: Vec<String>,
    /// Each member of a gang has a worker of its own.
    pub spread: bool,
    /// For a service: a SQL condition on the row `worker`.
    pub placement: Option<String>,
    /// For a service: whether a failing update reverts by itself. The default is true.
    pub revert: Option<bool>,
    /// For a service: the rule of `sched.autoscale_service`.
    pub scale: Option<Value>,
    pub steps: Option<Steps>,
    /// What Slurm's commands show of a job that they have submitted.
    pub slurm: Option<Value>,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct TaskDependency {
    pub job_id: i64,
    pub task_index: i64,
    #[serde(default)]
    pub kind: Awaited,
}

/// The end that a dependency needs.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Awaited {
    #[default]
    Success,
    Failure,
    End,
}

/// Who starts [steps](crate::steps) in a gang. Such a gang ends with its rank 0.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Steps {
    /// Rank 0, which alone runs the command.
    Leader,
    /// A client outside the job.
    Client,
}

impl Controls {
    /// Its encoding and the rest of the job must fit into a specification.
    pub const INPUT_BYTES_MAX: usize = 2 << 20;

    /// Stores the standard input of every attempt.
    pub fn set_input(&mut self, bytes: &[u8]) {
        self.stdin_base64 = Some(BASE64_STANDARD.encode(bytes));
    }

    /// The limits that `sbatch` has passed on.
    pub(crate) fn limits(&self) -> Limits {
        let stored = self.slurm.as_ref().and_then(|slurm| slurm.get("limits"));
        stored
            .and_then(|limits| Limits::deserialize(limits).ok())
            .unwrap_or_default()
    }

    /// The fields that are set.
    pub(super) fn fields(&self) -> Map<String, Value> {
        let (unset, mut own) = (
            json!(Self::default()),
            json!(self).as_object().cloned().unwrap_or_default(),
        );
        own.retain(|key, value| unset[key] != *value);
        own
    }

    pub(super) fn or(self, defaults: &Self) -> Self {
        let both = defaults.fields().into_iter().chain(self.fields());
        serde_json::from_value(both.collect()).unwrap_or(self)
    }
}
