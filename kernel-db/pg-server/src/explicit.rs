//! Explicit transactions: what a connection knows of its open one.
//!
//! What holds: a statement inside an explicit transaction runs when it is executed, not at Sync,
//! and the reader waits for it, so the transaction's status is always known when ReadyForQuery is
//! written. An error fails the transaction: until ROLLBACK, COMMIT or ROLLBACK TO everything else
//! answers 25P02. An explicit transaction whose connection ends is rolled back by dropping it. Left
//! out: PREPARE TRANSACTION, SET TRANSACTION SNAPSHOT.

use std::rc::Rc;

use crate::backend::{ExplicitTxn, Notice, Outcome, TxnMode};
use crate::budget::Held;
use crate::settings::Settings;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::transaction::Modes;

/// Savepoints of one transaction.
const SAVEPOINTS_MAX: usize = 10_000;

/// The open explicit transaction of a connection.
pub struct OpenExplicit {
    pub txn: Rc<dyn ExplicitTxn>,
    pub mode: TxnMode,
    /// The client did not begin it: it is an implicit transaction that was flushed, and ends with it.
    pub is_hidden: bool,
    /// After an error nothing runs but its end.
    pub failed: bool,
    /// A statement has run: the isolation level stays.
    pub started: bool,
    /// It is an implicit transaction with DDL, and counts as one request of the session (I11).
    pub is_request: bool,
    /// A statement has run that needs a request id.
    pub numbered: bool,
    /// Newest last.
    savepoints: Vec<Savepoint>,
    /// Memory of what the transaction keeps between its statements.
    held: Held,
}

struct Savepoint {
    name: String,
    /// The transaction's mark.
    mark: usize,
    /// ROLLBACK TO returns to these.
    settings: Settings,
    /// ROLLBACK TO and RELEASE both return to this.
    mode: TxnMode,
}

impl OpenExplicit {
    pub fn new(txn: Rc<dyn ExplicitTxn>, mode: TxnMode, held: Held) -> Self {
        Self {
            txn,
            mode,
            is_hidden: false,
            failed: false,
            started: false,
            is_request: false,
            numbered: false,
            savepoints: Vec::new(),
            held,
        }
    }

    /// Takes memory for what the transaction keeps by now. 53200 if there is no room.
    pub fn keep(&mut self) -> Result<()> {
        self.held.resize(self.txn.memory())
    }

    /// After something was let go.
    fn keep_less(&mut self) {
        // Without room for more it stays as it was, and the next statement is refused.
        let _ = self.keep();
    }

    /// A statement failed. What the transaction holds is only of use if it can return to a
    /// savepoint.
    pub fn fail(&mut self) {
        if !self.failed && self.savepoints.is_empty() {
            self.txn.give_up();
        } else if !self.failed {
            // As in PostgreSQL, waiters need not wait for the ROLLBACK TO.
            self.release_locks();
        }
        self.failed = true;
        self.keep_less();
    }

    /// Releases the locks that were taken since the newest savepoint.
    pub fn release_locks(&self) -> Option<tokio::task::JoinHandle<()>> {
        self.txn.release_locks(self.savepoints.last()?.mark)
    }

    /// Number of savepoints.
    pub fn savepoints(&self) -> usize {
        self.savepoints.len()
    }

    pub fn savepoint(&mut self, name: String, settings: Settings) -> Result<()> {
        if self.savepoints.len() >= SAVEPOINTS_MAX {
            let message = format!("more than {SAVEPOINTS_MAX} savepoints in one transaction");
            return Err(Error::limit_exceeded(message).hint("RELEASE those that are not needed"));
        }
        let mark = self.txn.savepoint();
        self.savepoints.push(Savepoint {
            name,
            mark,
            settings,
            mode: self.mode,
        });
        Ok(())
    }

    /// Forgets a savepoint and those after it; what was done since stays.
    pub fn release(&mut self, name: &str) -> Result<()> {
        let at = self.find(name)?;
        let mark = self.savepoints[at].mark;
        self.enter_mode(self.savepoints[at].mode);
        self.savepoints.truncate(at);
        let older = self.savepoints.last().map_or(0, |older| older.mark);
        self.txn.release(mark, older);
        self.keep_less();
        Ok(())
    }

    /// Undoes what was done since the savepoint, which stays, and returns the settings of then.
    pub fn rollback_to(&mut self, name: &str) -> Result<Settings> {
        let at = self.find(name)?;
        self.savepoints.truncate(at + 1);
        self.txn.rollback_to(self.savepoints[at].mark);
        self.enter_mode(self.savepoints[at].mode);
        let settings = self.savepoints[at].settings.clone();
        self.failed = false;
        self.keep_less();
        Ok(settings)
    }

    fn find(&self, name: &str) -> Result<usize> {
        self.savepoints
            .iter()
            .rposition(|savepoint| savepoint.name == name)
            .ok_or_else(|| {
                Error::new(
                    sqlstate::INVALID_SAVEPOINT_SPECIFICATION,
                    format!("savepoint \"{name}\" does not exist"),
                )
            })
    }

    /// SET TRANSACTION: before the first statement and outside of savepoints, but for READ ONLY,
    /// which may always be added.
    pub fn set(&mut self, modes: Modes) -> Result<()> {
        if !self.savepoints.is_empty() {
            self.check_in_savepoint(modes)?;
        }
        let mut mode = self.mode;
        if let Some(isolation) = modes.isolation {
            if self.started && isolation != mode.isolation {
                return Err(Error::new(
                    sqlstate::ACTIVE_SQL_TRANSACTION,
                    "SET TRANSACTION ISOLATION LEVEL must be called before any query",
                ));
            }
            mode.isolation = isolation;
        }
        if let Some(read_only) = modes.read_only {
            if self.started && mode.read_only && !read_only {
                return Err(Error::new(
                    sqlstate::ACTIVE_SQL_TRANSACTION,
                    "transaction read-write mode must be set before any query",
                ));
            }
            mode.read_only = read_only;
        }
        mode.deferrable = modes.deferrable.unwrap_or(mode.deferrable);
        self.enter_mode(mode);
        Ok(())
    }

    fn check_in_savepoint(&self, modes: Modes) -> Result<()> {
        let message = if modes
            .isolation
            .is_some_and(|level| level != self.mode.isolation)
        {
            "SET TRANSACTION ISOLATION LEVEL must not be called in a subtransaction"
        } else if self.mode.read_only && modes.read_only == Some(false) {
            "cannot set transaction read-write mode inside a read-only transaction"
        } else if modes.deferrable.is_some() {
            "SET TRANSACTION [NOT] DEFERRABLE cannot be called within a subtransaction"
        } else {
            return Ok(());
        };
        Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message))
    }

    fn enter_mode(&mut self, mode: TxnMode) {
        self.mode = mode;
        self.txn.set_mode(mode);
    }
}

/// Nothing but its end is possible in a failed transaction.
pub fn aborted() -> Error {
    Error::new(
        sqlstate::IN_FAILED_SQL_TRANSACTION,
        "current transaction is aborted, commands ignored until end of transaction block",
    )
}

/// The reply of a command, with a warning if it had nothing to do.
pub fn done(tag: &str, warning: Option<(&str, &str)>) -> Outcome {
    let notice = |(sqlstate, message): (&str, &str)| Notice::warning(sqlstate, message);
    Outcome {
        rows: Vec::new(),
        tag: tag.to_owned(),
        notices: warning.map(notice).into_iter().collect(),
        unsent: None,
        columns: None,
    }
}
