//! Follows the server's transaction state, to tell the user what an error rolled back.
//!
//! The driver reports neither command tags nor the transaction status. The state is therefore
//! derived from the first words of the statements that succeeded. It only affects messages and
//! never what is sent.

use kernel_sql_syntax::control::Kind;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// Outside an explicit transaction.
    #[default]
    Idle,
    Open,
    /// A statement of the explicit transaction failed.
    Aborted,
}

/// Statements are identified by their index in the script.
#[derive(Debug, Default)]
pub struct Transaction {
    pub state: State,
    /// The first statement that is not yet committed or rolled back.
    pub first: usize,
}

impl Transaction {
    pub fn succeeded(&mut self, index: usize, kind: Kind) {
        match kind {
            Kind::Begin | Kind::RollbackToSavepoint => self.state = State::Open,
            Kind::Commit { chain } | Kind::Rollback { chain } => {
                self.state = if chain { State::Open } else { State::Idle };
                self.first = index + 1;
            }
            Kind::Other => {}
        }
    }

    pub fn failed(&mut self, kind: Kind) {
        self.state = match (self.state, kind) {
            (State::Idle, _) | (_, Kind::Commit { .. }) => State::Idle,
            _ => State::Aborted,
        };
    }

    /// A query has ended, and its implicit transaction with it. `next` is the next statement.
    pub fn query_ended(&mut self, next: usize) {
        if self.state == State::Idle {
            self.first = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(script: &str) -> (State, usize) {
        let mut transaction = Transaction::default();
        for (index, sql) in script.split(';').enumerate() {
            transaction.succeeded(index, Kind::of(sql));
        }
        (transaction.state, transaction.first)
    }

    #[test]
    fn transaction_control_is_followed() {
        for (script, expected) in [
            ("insert; Begin; insert", (State::Open, 0)),
            ("start transaction; END; insert", (State::Idle, 2)),
            ("begin; commit /* c */ and chain", (State::Open, 2)),
            ("begin; commit work and no chain", (State::Idle, 2)),
            ("begin; savepoint a; rollback to a", (State::Open, 0)),
        ] {
            assert_eq!(after(script), expected, "{script}");
        }
    }
}
