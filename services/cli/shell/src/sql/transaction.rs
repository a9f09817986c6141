//! Follows the server's transaction state, to tell the user what an error rolled back.
//!
//! The driver reports neither command tags nor the transaction status. The state is therefore
//! derived from the first words of the statements that succeeded. It only affects messages and
//! never what is sent.

use kernel_sql_syntax::lexer;

/// What a statement does to the transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Begin,
    /// With `chain`, a new transaction starts at once.
    Commit {
        chain: bool,
    },
    Rollback {
        chain: bool,
    },
    RollbackToSavepoint,
    /// Neither starts nor ends a transaction.
    Other,
}

impl Kind {
    pub fn of(sql: &str) -> Self {
        let words = first_words(sql);
        let has = |word: &str| words.iter().any(|found| found == word);
        let chain = has("chain") && !has("no");
        match words.first().map_or("", String::as_str) {
            "begin" | "start" => Self::Begin,
            "rollback" if has("to") => Self::RollbackToSavepoint,
            "commit" | "end" => Self::Commit { chain },
            "rollback" | "abort" => Self::Rollback { chain },
            "prepare" if has("transaction") => Self::Commit { chain: false },
            _ => Self::Other,
        }
    }
}

/// In lower case, and enough of them for COMMIT WORK AND NO CHAIN.
fn first_words(sql: &str) -> Vec<String> {
    let (mut words, mut at) = (Vec::new(), 0);
    while at < sql.len() && words.len() < 5 {
        at = lexer::blank(sql, at).unwrap_or_else(|| {
            let end = lexer::token(sql, at);
            words.push(sql[at..end].to_ascii_lowercase());
            end
        });
    }
    words
}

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
