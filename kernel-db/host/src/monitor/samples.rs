//! The per-second samples of all nodes, as one node knows them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::SECOND_US;
use crate::protocol::{ReplicaSample, Sample};
use kernel_replication::partition::{ReplicaStatus, Role};
use kernel_sql::Value;

const RETAINED_US: i64 = 600 * SECOND_US;
/// Bounds the samples even if a clock is wrong. It allows for 100 nodes.
const SAMPLES_MAX: usize = 60_000;
/// Beyond this number, the oldest samples lose their replicas.
const REPLICA_SAMPLES_MAX: usize = 100_000;
/// A second is shown this long after its start, when the other nodes' samples have arrived.
const SHOWN_AFTER_US: i64 = SECOND_US + 300_000;

/// By `ReplicaSample::role`.
const ROLES: [&str; 3] = ["follower", "candidate", "leader"];

#[derive(Default)]
pub(super) struct SampleLog {
    /// By time and node.
    samples: BTreeMap<(i64, u64), Arc<Sample>>,
    /// Their keys, in the order in which this node learned of them. The last has number `sequence`.
    learned: VecDeque<(i64, u64)>,
    pub sequence: u64,
}

impl SampleLog {
    pub fn add(&mut self, sample: Sample) {
        let key = (sample.at_us, sample.node);
        self.samples.entry(key).or_insert_with(|| {
            self.sequence += 1;
            self.learned.push_back(key);
            Arc::new(sample)
        });
    }

    pub fn expire(&mut self, now_us: i64) {
        self.samples = self.samples.split_off(&(now_us - RETAINED_US, 0));
        while self.samples.len() > SAMPLES_MAX {
            self.samples.pop_first();
        }
        while self.learned.len() > SAMPLES_MAX
            || (self.learned.front()).is_some_and(|key| !self.samples.contains_key(key))
        {
            self.learned.pop_front();
        }
        let mut replicas = 0;
        for sample in self.samples.values_mut().rev() {
            replicas += sample.replicas.len();
            if replicas > REPLICA_SAMPLES_MAX && !sample.replicas.is_empty() {
                Arc::make_mut(sample).replicas = Vec::new();
            }
        }
    }

    /// The samples that this node has learned of after `sequence`.
    pub fn after(&self, sequence: u64) -> impl Iterator<Item = &Sample> {
        let count = self.sequence.saturating_sub(sequence) as usize;
        let new = self
            .learned
            .range(self.learned.len().saturating_sub(count)..);
        new.filter_map(|key| Some(&**self.samples.get(key)?))
    }

    /// The samples that the tables show, oldest first.
    pub fn shown(&self, now_us: i64) -> Vec<Arc<Sample>> {
        let complete = self.samples.range(..(now_us - SHOWN_AFTER_US, u64::MAX));
        complete.map(|(_, sample)| Arc::clone(sample)).collect()
    }
}

pub(super) fn of_replica(status: &ReplicaStatus) -> ReplicaSample {
    ReplicaSample {
        partition: status.group - 1,
        role: match status.role {
            Role::Follower => 0,
            Role::Candidate => 1,
            Role::Leader => 2,
        },
        term: status.term,
        commit_index: status.commit,
        applied_index: status.applied,
    }
}

/// A row of `dbos.samples`.
pub(super) fn row(sample: &Sample) -> Vec<Value> {
    vec![
        Value::Timestamptz(sample.at_us),
        Value::Int4(sample.node as i32),
        Value::Int8(sample.statements as i64),
        Value::Int8(sample.errors as i64),
        sample.p50_ms.map_or(Value::Null, Value::Float8),
        sample.p99_ms.map_or(Value::Null, Value::Float8),
        sample
            .memory_bytes
            .map_or(Value::Null, |bytes| Value::Int8(bytes as i64)),
    ]
}

/// The rows of `dbos.replica_samples`.
pub(super) fn replica_rows(samples: &[Arc<Sample>]) -> Vec<Vec<Value>> {
    let roles = ROLES.map(Value::from);
    let mut rows = Vec::new();
    for sample in samples {
        rows.extend(sample.replicas.iter().map(|replica| {
            vec![
                Value::Timestamptz(sample.at_us),
                Value::Int4(sample.node as i32),
                Value::Int4(replica.partition as i32),
                (roles.get(replica.role as usize).cloned()).unwrap_or(Value::Null),
                Value::Int8(replica.term as i64),
                Value::Int8(replica.commit_index as i64),
                Value::Int8(replica.applied_index as i64),
            ]
        }));
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_gets_the_samples_that_were_learned_after_it_and_have_not_expired() {
        let mut log = SampleLog::default();
        for second in [5, 1, 9, 5, 2, 7] {
            log.add(Sample {
                at_us: second * SECOND_US,
                ..Sample::default()
            });
        }
        log.expire(RETAINED_US + 3 * SECOND_US);
        let after = |sequence| Vec::from_iter(log.after(sequence).map(|s| s.at_us / SECOND_US));
        assert_eq!(after(0), [5, 9, 7]);
        assert_eq!(after(2), [9, 7]);
        assert!(after(log.sequence).is_empty());
    }

    #[test]
    fn samples_are_kept_for_ten_minutes_and_their_replicas_up_to_a_bound() {
        let mut log = SampleLog::default();
        for second in 0..700 {
            log.add(Sample {
                at_us: second * SECOND_US,
                replicas: vec![ReplicaSample::default(); 1000],
                ..Sample::default()
            });
        }
        log.expire(700 * SECOND_US);
        let shown = log.shown(701 * SECOND_US);
        assert_eq!((shown.len(), shown[0].at_us), (600, 100 * SECOND_US));
        assert!(shown[499].replicas.is_empty() && !shown[500].replicas.is_empty());
    }
}
