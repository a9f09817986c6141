//! The implicit transaction: the statements up to one Sync, or of one simple query.
//!
//! They are collected and submitted together at its end; the reader goes on with the next messages while they run. What
//! holds: transactions are submitted in the order of their Syncs; lanes (see `backend`) never overlap; request numbers are
//! given out in that order (I11).
//!
//! Two things cannot wait for the end. **Flush** asks for results before it: what was collected
//! moves into an explicit transaction that the client did not ask for (`OpenExplicit::is_hidden`),
//! which reads a snapshot of what is committed and commits at the end; so what is shown early is
//! the transaction's own and derives from nobody else's uncommitted work (I4). **A change of the
//! schema** must have run before a later statement is planned, so it moves into such an explicit
//! transaction too.
//!
//! A failed transaction answers like PostgreSQL's: the results before the statement that failed are shown, and undone.

use std::rc::Rc;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::LocalBoxFuture;

use super::backend::{Bound, Effect, Failed, Lane, Outcome, Running};
use super::outcome;
use super::queue::{Cursor, Part, Reply};
use super::reader::{Reader, wait};
use crate::explicit::OpenExplicit;
use crate::utility::cursor_query;
use kernel_base::error::{Error, Result};

/// Statements of one transaction.
const TRANSACTION_STATEMENTS_MAX: usize = 10_000;

impl Reader {
    /// Adds a statement.
    pub(super) async fn collect(&mut self, bound: Bound, text: Arc<str>) -> Result<Rc<Cursor>> {
        if self.changes_schema() && bound.statement.effect != Effect::Schema {
            self.run_schema_change().await?;
            return self.run_in_explicit(bound, text).await.map(Cursor::done);
        }
        if self.txn.len() >= TRANSACTION_STATEMENTS_MAX {
            let message =
                format!("more than {TRANSACTION_STATEMENTS_MAX} statements in one transaction");
            return Err(Error::limit_exceeded(message).hint("send Sync more often"));
        }
        if self.txn.is_empty() {
            self.text = Some(text);
        }
        let cursor = Cursor::new(self.offset);
        self.part.cursors.push(cursor.clone());
        self.txn.push(bound);
        Ok(cursor)
    }

    /// True if what was collected may change the schema.
    pub(super) fn changes_schema(&self) -> bool {
        let last = self.txn.last();
        last.is_some_and(|bound| matches!(bound.statement.effect, Effect::Schema | Effect::Dynamic))
    }

    /// Runs what was collected in a hidden explicit transaction, whose catalogue later statements
    /// then see.
    pub(super) async fn run_schema_change(&mut self) -> Result<()> {
        self.open_hidden().await?;
        if let Some(open) = &mut self.explicit {
            open.is_request = true;
        }
        self.run_collected().await?;
        self.keep_rests()
    }

    /// Runs what was collected as a transaction of its own, now.
    pub(super) async fn cut(&mut self) -> Result<()> {
        if self.txn.is_empty() {
            return Ok(());
        }
        let queue = self.queue.clone();
        wait(|| queue.is_idle()).await;
        let txn = std::mem::take(&mut self.txn);
        let submitted = self.submit(txn).await;
        self.info.running.borrow_mut().pop_back();
        self.ran(submitted)?;
        self.info.activity.count_commit();
        self.settle_settings(true);
        self.send_kept().await;
        Ok(())
    }

    /// Fills in what the collected statements were answered.
    fn ran(&mut self, result: Result<Vec<Outcome>, Failed>) -> Result<()> {
        let (mut done, error) = match outcome::read(result) {
            Ok(done) => (done, None),
            Err(Failed { before, error }) => (before, Some(error)),
        };
        for outcome in &mut done {
            self.apply_setting_changes(outcome)?;
        }
        let shown = done.len();
        for (cursor, outcome) in self.part.cursors.iter().zip(done) {
            cursor.fill(outcome);
        }
        let Some(error) = error else {
            self.part.cursors.clear();
            self.part.named.clear();
            return Ok(());
        };
        let (error, rest) = self.part.cut(shown, error);
        self.part.replies.extend(rest);
        let skipped = self.part.taken_back(shown);
        self.undo_names(skipped);
        self.part.cursors.clear();
        Err(error)
    }

    /// Runs what was collected in the open explicit transaction.
    pub(super) async fn run_collected(&mut self) -> Result<()> {
        let mut before = Vec::new();
        for bound in std::mem::take(&mut self.txn) {
            let text = self.text.clone().unwrap_or_else(|| "".into());
            match self.run_in_explicit(bound, text).await {
                Ok(outcome) => before.push(outcome),
                Err(error) => return self.ran(Err(Failed { before, error })),
            }
        }
        self.ran(Ok(before))
    }

    /// Flush: what was executed so far is answered before the transaction's end.
    pub(super) async fn flush(&mut self) -> Result<()> {
        let past = |bound: &Bound| bound.statement.effect == Effect::Past;
        match self.txn.as_slice() {
            [] => {}
            [one] if past(one) => self.cut().await?,
            all => {
                let numbered = all.iter().any(|bound| bound.statement.numbered);
                if self.info.session.is_some() && numbered {
                    // I11: what is shown before it is committed cannot be the reply that is kept.
                    return Err(Error::unsupported("Flush on a connection with dbos.session").hint(
                        "send Sync instead: it commits the statements and returns their results",
                    ));
                }
                self.open_hidden().await?;
                self.run_collected().await?;
            }
        }
        self.keep_rests()?;
        self.flush_part().await;
        Ok(())
    }

    /// Portals go on behind the results that are shown now. One for whose rest there is no memory is not shown, nor what comes after.
    pub(super) fn keep_rests(&mut self) -> Result<()> {
        for (n, reply) in self.part.replies.iter().enumerate() {
            if let Reply::Result {
                cursor, max_rows, ..
            } = reply
                && let Err(error) = cursor.keep_rest(*max_rows, &self.remembered)
            {
                self.part.replies.truncate(n);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Makes later statements run at once: opens a hidden explicit transaction if none is open.
    pub(super) async fn enter_transaction(&mut self) -> Result<()> {
        if self.explicit.is_some() {
            return Ok(());
        }
        self.open_hidden().await?;
        self.run_collected().await
    }

    async fn open_hidden(&mut self) -> Result<()> {
        let queue = self.queue.clone();
        wait(|| queue.is_idle()).await;
        let mode = self.default_mode()?;
        self.open(mode)?;
        if let Some(open) = &mut self.explicit {
            open.is_hidden = true;
        }
        Ok(())
    }

    /// Gives up the transaction. The client is shown what the statements before the error answer, as in PostgreSQL, which has
    /// run them by then; none of it is committed.
    pub(super) async fn fail(&mut self, error: Error) {
        // The client is shown only the first error.
        let _ = cursor_query::stop(self).await;
        let error = self.show_collected().await.err().unwrap_or(error);
        self.info
            .activity
            .count_error(&error, self.explicit.is_none());
        match &mut self.explicit {
            Some(open) => open.fail(),
            None => self.settle_settings(false),
        }
        self.part.replies.push(Reply::Error(error));
    }

    /// Runs what was collected and takes it back.
    pub(super) async fn show_collected(&mut self) -> Result<()> {
        if self.txn.is_empty() {
            return Ok(());
        }
        self.open_hidden().await?;
        let shown = self.run_collected().await;
        self.explicit = None;
        shown
    }

    /// The end: Sync, or the end of a simple query. Submits what was collected, or commits what was flushed.
    pub(super) async fn finish(&mut self) {
        self.end_implicit().await;
        if self.explicit.is_none() && self.saved.is_some() {
            // Whether the settings stay depends on the transaction's fate.
            if let Err(error) = self.cut().await {
                self.fail(error).await;
            }
            self.settle_settings(true);
        }
        let queue = self.queue.clone();
        if self.explicit.is_none() {
            self.portals.clear();
        }
        self.part.replies.push(Reply::Ready(self.status()));
        let shows = |bound: &Bound| bound.statement.columns.is_some();
        let shows = self.txn.iter().any(shows);
        wait(|| queue.has_room() && (!shows || queue.may_ask())).await;
        self.submit_names();
        let part = std::mem::take(&mut self.part);
        let txn = std::mem::take(&mut self.txn);
        if txn.is_empty() {
            queue.push(part);
            return;
        }
        let ordered = self.info.ordered.get();
        let mut lane = self.backend.lane(&self.info, &txn);
        while !queue.admits(lane, ordered) {
            wait(|| queue.admits(lane, ordered)).await;
            // More may be known by now of how it runs.
            lane = self.backend.lane(&self.info, &txn);
        }
        self.submit_behind(part, txn, lane);
    }

    pub(super) async fn end_implicit(&mut self) {
        let Some(open) = self.explicit.take_if(|open| open.is_hidden) else {
            return;
        };
        if open.is_request {
            self.number_explicit(&open);
        }
        let committed = match open.failed {
            true => Ok(()),
            false => self.commit_explicit(&open).await,
        };
        self.settle_settings(!open.failed && committed.is_ok());
        if open.failed {
            self.info.activity.count_rollback();
        }
        if let Err(error) = committed {
            self.info.activity.count_error(&error, true);
            self.part.replies.push(Reply::Error(error));
        }
    }

    /// I11: the transaction takes the request id that its statements would have taken without it.
    fn number_explicit(&mut self, open: &OpenExplicit) {
        match (self.info.session, self.next_request) {
            (Some(session), Some(next)) if open.numbered => {
                self.next_request = Some(next + 1);
                open.txn.set_request((session, next));
            }
            // The statements that did not run may have needed an id.
            _ if open.failed => self.next_request = None,
            _ => {}
        }
    }

    fn submit_behind(&mut self, part: Part, txn: Vec<Bound>, lane: Lane) {
        self.info.is_alone.set(lane == Lane::Alone);
        let submitted = self.submit(txn);
        self.queue.push_running(part, lane, submitted);
    }

    fn submit(&mut self, txn: Vec<Bound>) -> LocalBoxFuture<'static, Result<Vec<Outcome>, Failed>> {
        let query = self.text.take().unwrap_or_else(|| "".into());
        self.busy(query);
        let numbered = txn.iter().any(|bound| bound.statement.numbered);
        // I11: numbers follow the order of Syncs, whatever the transactions' fate.
        let number = match (self.info.session.filter(|_| numbered), self.next_request) {
            (None, _) => None,
            (Some(session), Some(next)) => {
                self.next_request = Some(next + 1);
                Some((session, next))
            }
            (Some(_), None) => return std::future::ready(Err(not_counted().into())).boxed_local(),
        };
        self.backend.submit(&self.info, txn, number)
    }

    /// Shows in dbos.statements what is running.
    pub(super) fn busy(&self, query: Arc<str>) {
        let started_us = super::activity::now_us();
        let running = Running { started_us, query };
        self.info.activity.last.replace(Some(running.clone()));
        self.info.running.borrow_mut().push_back(running);
        self.info.submitted.set(self.info.submitted.get() + 1);
    }

    pub(super) async fn flush_part(&mut self) {
        if self.part.replies.is_empty() {
            return;
        }
        let queue = self.queue.clone();
        wait(|| queue.has_room()).await;
        queue.push(std::mem::take(&mut self.part));
    }
}

fn not_counted() -> Error {
    Error::retry(
        sqlstate::SERIALIZATION_FAILURE,
        "the request id is unknown because an earlier message was refused",
    )
    .hint("set dbos.request to the request's id, then send the request again")
}
