//! Steps of a script that go to the server as one query, and the explanation of its failure.
//!
//! The server returns one result for each statement before the one that fails. An error is placed
//! by its position if it has one, and otherwise by the number of results.

use std::ops::Range;

use dbos_operation::{Failure, UNKNOWN, db};
use kernel_sql_syntax::check_syntax;
use kernel_sql_syntax::control::Kind;
use tokio_postgres::Error;
use tokio_postgres::error::{ErrorPosition, SqlState};

use super::script::{Action, Script};
use super::transaction::{State, Transaction};

pub struct Batch<'a> {
    script: &'a Script<'a>,
    pub sql: String,
    /// For each statement in `sql`: its byte offset there, and the index of its step.
    statements: Vec<(usize, usize)>,
}

/// Where in the script an error happened.
enum Place {
    /// A byte offset that the server pointed at.
    Position(usize),
    Step(usize),
    /// The error concerns a transaction of several steps: its first and last one.
    Steps(usize, usize),
}

impl<'a> Batch<'a> {
    pub fn new(script: &'a Script<'a>, steps: Range<usize>) -> Self {
        let (mut sql, mut statements) = (String::new(), Vec::new());
        for index in steps {
            if let Some(text) = script.sql(&script.steps[index]) {
                if !sql.is_empty() {
                    sql.push_str(";\n");
                }
                statements.push((sql.len(), index));
                sql.push_str(text);
            }
        }
        Self {
            script,
            sql,
            statements,
        }
    }

    /// The index of the step that produces result number `result`, counted from 0.
    pub fn step(&self, result: usize) -> Option<usize> {
        self.statements.get(result).map(|&(_, step)| step)
    }

    /// Explains an error that came after `results` results, and records it in `transaction`.
    pub fn failure(&self, error: &Error, results: usize, transaction: &mut Transaction) -> Failure {
        let mut failure = classify(error);
        // An error of the final commit follows the last result.
        let Some(&(_, step)) = self.statements.get(results).or(self.statements.last()) else {
            return failure;
        };
        let kind = self.script.steps[step].kind();
        let (script, source) = (self.script, self.script.source);
        let several =
            script.steps.first().map(|s| &s.range) != script.steps.last().map(|s| &s.range);
        let place = self.place(error, step, transaction);
        let known = failure.code != UNKNOWN;
        failure = match place {
            Place::Position(at) => source.point_at(at, failure),
            // A lone statement on line 1 needs no pointer.
            Place::Step(step) if !several && !source.is_file() && script.line(step) == 1 => failure,
            Place::Step(step) => source.point_at(script.steps[step].range.start, failure),
            Place::Steps(first, last) => {
                let end = source.line(script.steps[last].range.end);
                let lines = format!(
                    "in a statement from line {} to line {end}",
                    script.line(first)
                );
                source.annotate(script.steps[first].range.start, failure, lines)
            }
        };
        if several && known {
            failure
                .details
                .push(self.outcome(transaction.first.min(step)));
        }
        transaction.failed(kind);
        failure
    }

    /// `step` is the first step without a result.
    fn place(&self, error: &Error, step: usize, transaction: &Transaction) -> Place {
        let db = error.as_db_error();
        if let Some(&ErrorPosition::Original(position)) = db.and_then(|db| db.position()) {
            return self.place_of_position(position as usize);
        }
        let code = error.code().map_or("08", SqlState::code);
        if let Some(db) = db.filter(|_| code == sqlstate::SYNTAX_ERROR) {
            // The server checks the syntax of all statements before it runs the first.
            let same_error = |step: &usize| {
                let sql = self
                    .script
                    .sql(&self.script.steps[*step])
                    .unwrap_or_default();
                check_syntax(sql).is_err_and(|own| own.message() == db.message())
            };
            let mut steps = self.statements.iter().map(|&(_, step)| step);
            return Place::Step(steps.find(same_error).unwrap_or(step));
        }
        // Conflicts, lost connections, overload, size limits and cancellation can end an implicit
        // transaction without the results of the statements that had succeeded.
        let rest = self.rest_of_transaction(step, transaction);
        let of_transaction = ["08", "40", "53", "54", sqlstate::LOCK_NOT_AVAILABLE, "57"];
        let uncertain = of_transaction.iter().any(|class| code.starts_with(class));
        match rest.last() {
            Some(&last) if uncertain && step == transaction.first => Place::Steps(step, last),
            _ => Place::Step(step),
        }
    }

    /// The steps after `step` that run in the same implicit transaction.
    fn rest_of_transaction(&self, step: usize, transaction: &Transaction) -> Vec<usize> {
        let belongs = |step: &usize| {
            self.script.steps[*step].kind() == Kind::Other && transaction.state == State::Idle
        };
        let steps = self.statements.iter().map(|&(_, step)| step);
        steps.filter(|&s| s > step).take_while(belongs).collect()
    }

    /// `position` counts characters of the query from 1.
    fn place_of_position(&self, position: usize) -> Place {
        let found = self.sql.char_indices().nth(position.saturating_sub(1));
        let at = found.map_or(self.sql.len(), |(at, _)| at);
        let statement = self.statements.partition_point(|&(offset, _)| offset <= at) - 1;
        let (offset, index) = self.statements[statement];
        let step = &self.script.steps[index];
        match step.action {
            Action::Sql(_) => Place::Position(step.range.end.min(step.range.start + at - offset)),
            _ => Place::Step(index),
        }
    }

    /// What is left of the script, given the first step whose work is lost.
    fn outcome(&self, first_lost: usize) -> String {
        if first_lost == 0 {
            return "the transaction was rolled back: no statement took effect".to_owned();
        }
        let done = &self.script.steps[..first_lost];
        let count = done.iter().filter(|s| matches!(s.action, Action::Sql(_)));
        format!(
            "statement {} (line {}) and all later ones were rolled back or did not run; \
             earlier transactions are not affected",
            count.count() + 1,
            self.script.line(first_lost)
        )
    }
}

/// The message and exit code of an error. A lost connection leaves the outcome unknown.
fn classify(error: &Error) -> Failure {
    let failure = db::failure(error);
    let source = std::error::Error::source(error).and_then(|e| e.downcast_ref::<std::io::Error>());
    // InvalidInput means that the query was never sent.
    if error.is_closed() || source.is_some_and(|e| e.kind() != std::io::ErrorKind::InvalidInput) {
        let message = format!("outcome unknown: {}", failure.message);
        return Failure::with_code(UNKNOWN, message).hint(
            "check whether the change was made before you run it again; \
             `dbos cluster status` shows which nodes have stopped and where their logs are",
        );
    }
    failure
}
