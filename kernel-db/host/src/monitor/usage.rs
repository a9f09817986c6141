//! Counts the statements that one event loop answers.

use super::histogram::Histogram;
use super::hot_keys::HotKeys;
use super::procedures::Procedures;
use super::statements::{StatementKey, Statements};
use super::utilisation::Utilisation;
use kernel_sql::Value;
use kernel_sql::catalog::Catalog;
use kernel_sql::prepare::Prepared;
use kernel_sql::subject::Subject;

/// A statement whose result is known.
pub struct Answered<'a> {
    pub prepared: &'a Prepared,
    pub text: &'a str,
    pub key: StatementKey,
    pub subject: Option<Subject>,
    pub catalog: &'a Catalog,
    pub params: &'a [Value],
    /// None if the statement waited for a change.
    pub latency_us: Option<u64>,
    pub failed: bool,
}

/// The statements since the last sample.
#[derive(Default)]
pub struct Second {
    pub statements: u64,
    pub errors: u64,
    pub latencies: Histogram,
}

#[derive(Default)]
pub struct Usage {
    second: Second,
    pub procedures: Procedures,
    pub statements: Statements,
    pub hot_keys: HotKeys,
    pub utilisation: Utilisation,
}

impl Usage {
    pub fn count(&mut self, statement: &Answered<'_>) {
        self.second.statements += 1;
        self.second.errors += u64::from(statement.failed);
        if let Some(us) = statement.latency_us {
            self.second.latencies.record(us);
        }
        self.statements.count(statement);
        let Some(subject) = statement.subject else {
            return;
        };
        if let Subject::Function(oid) = subject {
            self.procedures.count(oid, statement);
        }
        if !self.hot_keys.takes_next() {
            return;
        }
        if let Some(home) = statement.prepared.home() {
            self.hot_keys.add_home(subject.oid(), home);
        } else if let Some(key) = statement.prepared.partition_key(statement.params) {
            self.hot_keys.add(subject.oid(), &key);
        }
    }

    /// Counts a statement that failed without running.
    pub fn count_failure(&mut self) {
        self.second.statements += 1;
        self.second.errors += 1;
    }

    pub fn end_second(&mut self) -> Second {
        self.hot_keys.end_second();
        std::mem::take(&mut self.second)
    }
}
