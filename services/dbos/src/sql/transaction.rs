//! Follows the server's transaction state, to tell the user what an error rolled back.
//!
//! The driver reports neither command tags nor the transaction status. The state is therefore
//! derived from the first words of the statements that succeeded. It only affects messages and
//! never what is sent.

use kernel_db::wire::pg::split;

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
    Schema,
    /// Concerns only the connection, like SET.
    Session,
    Data,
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
            "create" | "alter" | "drop" | "truncate" => Self::Schema,
            "set" | "reset" | "show" | "discard" | "deallocate" | "savepoint" | "release" => {
                Self::Session
            }
            _ => Self::Data,
        }
    }
}

/// In lower case, and enough of them for COMMIT WORK AND NO CHAIN.
fn first_words(sql: &str) -> Vec<String> {
    let (mut words, mut at) = (Vec::new(), 0);
    while at < sql.len() && words.len() < 5 {
        at = split::blank(sql, at).unwrap_or_else(|| {
            let end = split::token(sql, at);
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
    /// DBOS commits before and after each run of schema changes. PostgreSQL does not.
    pub schema_changes_commit: bool,
    /// What the current implicit transaction holds: `Schema` or `Data`.
    holds: Option<Kind>,
}

impl Transaction {
    /// True if the server commits the implicit transaction before it runs a statement of `kind`.
    pub fn commits_before(&self, kind: Kind) -> bool {
        let boundary = matches!(
            (self.holds, kind),
            (Some(Kind::Schema), Kind::Data | Kind::Begin) | (Some(Kind::Data), Kind::Schema)
        );
        boundary && self.schema_changes_commit && self.state == State::Idle
    }

    pub fn succeeded(&mut self, index: usize, kind: Kind) {
        self.started(index, kind);
        match kind {
            Kind::Begin | Kind::RollbackToSavepoint => self.state = State::Open,
            Kind::Commit { chain } | Kind::Rollback { chain } => {
                self.state = if chain { State::Open } else { State::Idle };
                (self.first, self.holds) = (index + 1, None);
            }
            Kind::Schema | Kind::Session | Kind::Data => {}
        }
    }

    pub fn started(&mut self, index: usize, kind: Kind) {
        if self.commits_before(kind) {
            self.first = index;
        }
        if matches!(kind, Kind::Schema | Kind::Data | Kind::Begin) {
            self.holds = Some(kind);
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
        self.holds = None;
        if self.state == State::Idle {
            self.first = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(script: &str, schema_changes_commit: bool) -> (State, usize) {
        let mut transaction = Transaction {
            schema_changes_commit,
            ..Transaction::default()
        };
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
            assert_eq!(after(script, true), expected, "{script}");
        }
    }

    #[test]
    fn schema_changes_commit_on_dbos_only() {
        for (script, first) in [
            ("insert; create; set x; drop", 1),
            ("create; insert; insert", 1),
            ("create; begin; insert", 1),
        ] {
            assert_eq!(after(script, true).1, first, "{script}");
            assert_eq!(after(script, false).1, 0, "{script}");
        }
    }
}
