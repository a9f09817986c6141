//! What needs an operator's attention, as far as this node knows.
//!
//! Any thread may raise and clear a problem of the node. They live in memory, so they can be read
//! while disks stall or partitions have no leader. `dbos.problems` joins those of all nodes.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use kernel_api::NodeProblem;
use serde::{Deserialize, Serialize};

/// A row of `dbos.problems`. It travels as JSON, so that later versions can add fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    pub kind: String,
    pub subject: String,
    pub node: Option<u64>,
    pub since_us: i64,
    pub cause: String,
    pub fix: String,
}

type Key = (String, String, Option<u64>);

impl Problem {
    pub fn new(kind: &str, subject: &str, cause: &str, fix: &str) -> Self {
        Self {
            kind: kind.into(),
            subject: subject.into(),
            node: None,
            since_us: crate::clock::wall_us(),
            cause: cause.into(),
            fix: fix.into(),
        }
    }

    pub fn of_node(self, node: u64) -> Self {
        Self {
            node: Some(node),
            ..self
        }
    }

    fn key(&self) -> Key {
        (self.kind.clone(), self.subject.clone(), self.node)
    }
}

#[derive(Debug, Default)]
pub struct Problems(Mutex<Lists>);

#[derive(Debug, Default)]
struct Lists {
    raised: BTreeMap<Key, Problem>,
    /// The whole cluster's, at the last survey.
    surveyed: BTreeMap<Key, Problem>,
}

impl Problems {
    fn lists(&self) -> MutexGuard<'_, Lists> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs a new problem. A repeated call only replaces its cause and its fix.
    pub fn raise(&self, kind: NodeProblem, subject: &str, cause: &str, fix: &str) {
        let kind = kind.name();
        let (mut problem, raised) = (
            Problem::new(kind, subject, cause, fix),
            &mut self.lists().raised,
        );
        match raised.get(&problem.key()) {
            Some(earlier) => problem.since_us = earlier.since_us,
            None => tracing::warn!(kind, subject, "{cause}; {fix}"),
        }
        raised.insert(problem.key(), problem);
    }

    pub fn clear(&self, kind: NodeProblem, subject: &str) {
        let kind = kind.name();
        if self
            .lists()
            .raised
            .remove(&(kind.into(), subject.into(), None))
            .is_some()
        {
            tracing::info!(kind, subject, "the problem has ended");
        }
    }

    pub fn raised(&self) -> Vec<Problem> {
        self.lists().raised.values().cloned().collect()
    }

    /// Stores the result of a survey. Returns it in order, with the time when each was first seen.
    pub fn surveyed(&self, found: Vec<Problem>) -> Vec<Problem> {
        let surveyed = &mut self.lists().surveyed;
        let earlier = std::mem::take(surveyed);
        for mut problem in found {
            let key = problem.key();
            problem.since_us = earlier.get(&key).unwrap_or(&problem).since_us;
            surveyed.insert(key, problem);
        }
        surveyed.values().cloned().collect()
    }

    /// The kind of each problem of the last survey.
    pub fn surveyed_kinds(&self) -> Vec<String> {
        self.lists()
            .surveyed
            .values()
            .map(|own| own.kind.clone())
            .collect()
    }
}
