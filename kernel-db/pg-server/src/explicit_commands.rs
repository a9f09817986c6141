//! Carries out BEGIN and what belongs to it, and runs statements inside an explicit transaction.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use pgwire::messages::response::TransactionStatus;

use crate::backend::{Bound, ExplicitTxn, Isolation, Outcome, TxnMode};
use crate::explicit::{OpenExplicit, aborted, done};
use crate::reader::{Reader, wait};
use crate::utility::cursor_query;
use futures::future::LocalBoxFuture;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::transaction::{Modes, TransactionCommand};
use kernel_sql_types::stream::RowStream;

/// Replies kept while a client executes inside an explicit transaction without Sync; past it they
/// are sent.
const REPLIES_KEPT: usize = 256;

/// There is no explicit transaction to end.
const NO_TRANSACTION: (&str, &str) = (
    sqlstate::NO_ACTIVE_SQL_TRANSACTION,
    "there is no transaction in progress",
);

impl Reader {
    /// As ReadyForQuery says it.
    pub(super) fn status(&self) -> TransactionStatus {
        match &self.explicit {
            None => TransactionStatus::Idle,
            Some(open) if open.failed => TransactionStatus::Error,
            Some(_) => TransactionStatus::Transaction,
        }
    }

    /// True if only the transaction's end is accepted.
    pub(super) fn explicit_failed(&self) -> bool {
        self.explicit.as_ref().is_some_and(|open| open.failed)
    }

    /// How long the client may stay silent.
    pub(super) fn idle_limit(&self) -> Option<Duration> {
        if self.explicit.is_none() {
            let awaits_sync = || self.part.bytes > 0 || self.skipping || self.load.is_some();
            let is_idle = |_: &Duration| !awaits_sync() && !self.queue.has_pushed_calls();
            return self.idle_session_timeout.filter(is_idle);
        }
        self.idle_in_transaction_timeout
    }

    /// What SHOW transaction_isolation says.
    pub(super) fn isolation(&self) -> &str {
        match &self.explicit {
            Some(open) => open.mode.isolation.name(),
            None => self
                .settings
                .get("default_transaction_isolation")
                .unwrap_or("serializable"),
        }
    }

    async fn rollback_to_savepoint(&mut self, name: &str) -> Result<()> {
        let open = self.require_explicit("ROLLBACK TO SAVEPOINT")?;
        let then = open.rollback_to(name)?;
        let release = open.release_locks();
        let left = open.savepoints();
        // What is younger may show rows that are gone.
        self.portals.retain(|portal| portal.savepoints < left);
        self.cursors.rollback_to(left);
        self.return_settings(then);
        if let Some(release) = release {
            // If it fails, the locks stay until the transaction ends.
            let _ = release.await;
        }
        Ok(())
    }

    pub(super) async fn transaction_command(
        &mut self,
        command: &TransactionCommand,
    ) -> Result<Outcome> {
        // COMMIT, ROLLBACK and ROLLBACK TO close a cursor whose query still runs.
        if command.ends_failure()
            && let Err(error) = cursor_query::stop(self).await
            && matches!(command, TransactionCommand::Commit { .. })
        {
            Box::pin(self.rollback(false)).await?;
            return Err(error);
        }
        self.catch_up().await?;
        if self.explicit_failed() && !command.ends_failure() {
            return Err(aborted());
        }
        let tag = command.tag();
        match command {
            TransactionCommand::Begin { modes, .. } => {
                if self.in_progress() {
                    let warning = (
                        sqlstate::ACTIVE_SQL_TRANSACTION,
                        "there is already a transaction in progress",
                    );
                    return Ok(done(tag, Some(warning)));
                }
                self.begin(*modes).await?;
            }
            TransactionCommand::SetTransaction(modes) => match &mut self.explicit {
                Some(open) if !open.is_hidden => open.set(*modes)?,
                _ => {
                    let message = "SET TRANSACTION can only be used in transaction blocks";
                    return Ok(done(
                        tag,
                        Some((sqlstate::NO_ACTIVE_SQL_TRANSACTION, message)),
                    ));
                }
            },
            TransactionCommand::Commit { chain } => return self.commit(*chain).await,
            TransactionCommand::Rollback { chain } => return self.rollback(*chain).await,
            TransactionCommand::Savepoint(name) => {
                let settings = self.settings.clone();
                self.require_explicit(tag)?
                    .savepoint(name.clone(), settings)?;
            }
            TransactionCommand::Release(name) => {
                let open = self.require_explicit("RELEASE SAVEPOINT")?;
                open.release(name)?;
                let left = open.savepoints();
                self.cursors.release(left);
                for portal in self.portals.iter_mut() {
                    portal.savepoints = portal.savepoints.min(left);
                }
            }
            TransactionCommand::RollbackTo(name) => self.rollback_to_savepoint(name).await?,
        }
        Ok(done(tag, None))
    }

    /// True in an explicit transaction that the client has begun.
    pub(super) fn in_progress(&self) -> bool {
        self.explicit.as_ref().is_some_and(|open| !open.is_hidden)
    }

    /// True if there is an end that something could last until.
    pub(super) fn in_transaction(&self) -> bool {
        self.several || self.explicit.is_some() || !self.txn.is_empty()
    }

    fn require_explicit(&mut self, what: &str) -> Result<&mut OpenExplicit> {
        let open = self.explicit.as_mut().filter(|open| !open.is_hidden);
        open.ok_or_else(|| {
            Error::new(
                sqlstate::NO_ACTIVE_SQL_TRANSACTION,
                format!("{what} can only be used in transaction blocks"),
            )
        })
    }

    /// Opens an explicit transaction; statements that were executed before it in the same implicit
    /// transaction become part of it.
    async fn begin(&mut self, modes: Modes) -> Result<()> {
        if let Some(open) = &mut self.explicit {
            open.set(modes)?;
            open.is_hidden = false;
            return Ok(());
        }
        let mut mode = self.default_mode()?;
        mode.isolation = modes.isolation.unwrap_or(mode.isolation);
        mode.read_only = modes.read_only.unwrap_or(mode.read_only);
        mode.deferrable = modes.deferrable.unwrap_or(mode.deferrable);
        let queue = self.queue.clone();
        wait(|| queue.is_idle()).await;
        self.open(mode)?;
        self.run_collected().await?;
        self.keep_rests()
    }

    /// Of an explicit transaction that says nothing about it.
    pub(super) fn default_mode(&self) -> Result<TxnMode> {
        let isolation = self.settings.get("default_transaction_isolation")?;
        Ok(TxnMode {
            isolation: Isolation::from_name(isolation).unwrap_or(Isolation::Serializable),
            read_only: self.is_read_only_by_default(),
            deferrable: self.setting_is("default_transaction_deferrable", "on"),
        })
    }

    pub(super) fn open(&mut self, mode: TxnMode) -> Result<()> {
        let txn = self.backend.begin(&self.info, mode)?;
        self.explicit = Some(OpenExplicit::new(txn, mode, self.remembered.hold(0)?));
        Ok(())
    }

    async fn commit(&mut self, chain: bool) -> Result<Outcome> {
        if !self.in_progress() {
            // As in PostgreSQL it ends the implicit transaction.
            no_chain(chain)?;
            self.cut().await?;
        }
        let Some(open) = self.explicit.take() else {
            self.settle_settings(true);
            return Ok(done("COMMIT", Some(NO_TRANSACTION)));
        };
        self.portals.clear();
        let committed = match open.failed {
            true => Ok(()),
            false => self.commit_explicit(&open).await,
        };
        self.settle_settings(!open.failed && committed.is_ok());
        committed?;
        let (mode, is_hidden) = (open.mode, open.is_hidden);
        if open.failed {
            self.info.activity.count_rollback();
        }
        let tag = if open.failed { "ROLLBACK" } else { "COMMIT" };
        drop(open);
        self.chain(chain, mode)?;
        Ok(done(tag, is_hidden.then_some(NO_TRANSACTION)))
    }

    pub(super) async fn commit_explicit(&mut self, open: &OpenExplicit) -> Result<()> {
        self.busy("COMMIT".into());
        let committed = open.txn.commit().await;
        self.info.running.borrow_mut().pop_back();
        committed.inspect(|()| self.info.activity.count_commit())
    }

    async fn rollback(&mut self, chain: bool) -> Result<Outcome> {
        if !self.in_progress() {
            no_chain(chain)?;
            self.show_collected().await?;
        }
        self.settle_settings(false);
        let Some(open) = self.explicit.take() else {
            return Ok(done("ROLLBACK", Some(NO_TRANSACTION)));
        };
        self.info.activity.count_rollback();
        self.portals.clear();
        let (mode, is_hidden) = (open.mode, open.is_hidden);
        drop(open);
        self.chain(chain, mode)?;
        Ok(done("ROLLBACK", is_hidden.then_some(NO_TRANSACTION)))
    }

    fn chain(&mut self, chain: bool, mode: TxnMode) -> Result<()> {
        if chain { self.open(mode) } else { Ok(()) }
    }

    /// Runs a statement of the open explicit transaction, now.
    pub(super) async fn run_in_explicit(
        &mut self,
        bound: Bound,
        text: Arc<str>,
    ) -> Result<Outcome> {
        let outcome = self.start_in_explicit(bound, text, None).await?.await;
        self.end_in_explicit(outcome)
    }

    /// The caller passes the result to [`Self::end_in_explicit`].
    pub(super) async fn start_in_explicit(
        &mut self,
        bound: Bound,
        text: Arc<str>,
        stream: Option<Arc<dyn RowStream>>,
    ) -> Result<LocalBoxFuture<'static, Result<Outcome>>> {
        let txn = self.before_statement(&bound).await?;
        let running = txn.run(bound, stream);
        self.busy(text);
        Ok(running)
    }

    /// Frees the open transaction for a statement.
    pub(super) async fn before_statement(&mut self, bound: &Bound) -> Result<Rc<dyn ExplicitTxn>> {
        if self.explicit_failed() {
            return Err(aborted());
        }
        cursor_query::finish(self).await?;
        self.send_kept().await;
        let open = self.explicit.as_mut();
        let open = open.ok_or_else(|| Error::internal("a statement outside of a block"))?;
        // Without room for what it has already, it may not have more.
        open.keep()?;
        open.started = true;
        open.numbered |= bound.statement.numbered;
        Ok(Rc::clone(&open.txn))
    }

    pub(super) fn end_in_explicit(&mut self, outcome: Result<Outcome>) -> Result<Outcome> {
        self.info.running.borrow_mut().pop_back();
        let mut outcome = outcome?;
        self.apply_setting_changes(&mut outcome)?;
        if let Some(open) = &mut self.explicit {
            open.keep()?;
        }
        // On an error the transaction can only be taken back.
        Outcome::hold(std::slice::from_mut(&mut outcome), &self.queue.unsent)?;
        Ok(outcome)
    }

    /// Sends the replies so far if they are many.
    pub(super) async fn send_kept(&mut self) {
        if self.part.cursors.is_empty() && self.part.replies.len() > REPLIES_KEPT {
            self.flush_part().await;
        }
    }
}

fn no_chain(chain: bool) -> Result<()> {
    if chain {
        let message = "COMMIT AND CHAIN can only be used in transaction blocks";
        return Err(Error::new(sqlstate::NO_ACTIVE_SQL_TRANSACTION, message));
    }
    Ok(())
}
