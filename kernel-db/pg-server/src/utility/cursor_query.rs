//! The query of a cursor, which may go on while the client fetches its first rows.
//!
//! DECLARE returns as soon as the query has spooled one batch. The query then runs on as a task,
//! and a FETCH waits only for the rows that it needs. The query never waits for the client, so a
//! slow client occupies no thread and no snapshot.
//!
//! A transaction runs one statement at a time. Any other statement therefore first waits for the
//! query's end, and reports its error. CLOSE and the end of the transaction stop the query instead.

use std::sync::Arc;

use kernel_base::error::{Error, Result};
use tokio::task::JoinHandle;

use super::spool::{CursorRows, Spool};
use crate::backend::{Bound, Outcome};
use crate::reader::Reader;

/// Dropping it stops the query.
pub(super) struct RunningQuery {
    pub cursor: String,
    text: Arc<str>,
    spool: Arc<Spool>,
    task: JoinHandle<Result<Outcome>>,
}

impl Drop for RunningQuery {
    fn drop(&mut self) {
        self.spool.close();
    }
}

/// Runs the query of the cursor `name` in the open transaction. The outcome has the rows behind
/// those in the spool. It is empty if the query goes on, which needs `may_go_on`.
pub(super) async fn start(
    reader: &mut Reader,
    name: &str,
    (query, text): (Bound, Arc<str>),
    may_go_on: bool,
) -> Result<(Arc<Spool>, Outcome)> {
    // The changes of settings must take effect before the next statement.
    let may_go_on = may_go_on && reader.in_progress() && !query.statement.uses_session;
    let spool = Spool::new(reader.backend.scratch(), may_go_on);
    let started = reader.start_in_explicit(query, Arc::clone(&text), Some(spool.clone()));
    let mut running = started.await?;
    let outcome = tokio::select! {
        biased;
        outcome = &mut running => reader.end_in_explicit(outcome)?,
        () = spool.reach(1), if may_go_on => {
            reader.info.running.borrow_mut().pop_back();
            reader.cursors.running = Some(RunningQuery {
                cursor: name.to_owned(),
                text,
                spool: Arc::clone(&spool),
                task: tokio::task::spawn_local(running),
            });
            Outcome::default()
        }
    };
    Ok((spool, outcome))
}

/// Waits until the running query has produced `count` rows or has ended, and gives the rows to its
/// cursor. An error closes that cursor.
pub(super) async fn await_rows(reader: &mut Reader, count: i64) -> Result<()> {
    let Some(mut query) = reader.cursors.running.take() else {
        return Ok(());
    };
    reader.busy(Arc::clone(&query.text));
    // As in PostgreSQL, the client gets the rows before an error first.
    let ended = tokio::select! {
        biased;
        () = query.spool.reach(count) => None,
        ended = &mut query.task => Some(ended),
    };
    let (name, spool) = (query.cursor.clone(), Arc::clone(&query.spool));
    let outcome = if let Some(ended) = ended {
        let lost = |_| Err(Error::internal("the query of a cursor has panicked"));
        reader.end_in_explicit(ended.unwrap_or_else(lost))
    } else {
        reader.info.running.borrow_mut().pop_back();
        reader.cursors.running = Some(query);
        Ok(Outcome::default())
    };
    let cursors = &mut reader.cursors;
    let filled = outcome.and_then(|outcome| {
        cursors.fill(
            &name,
            CursorRows::spooled(&spool, outcome.rows),
            outcome.notices,
        )
    });
    filled.inspect_err(|_| _ = cursors.close(Some(&name)))
}

/// Frees the transaction for another statement.
pub(crate) async fn finish(reader: &mut Reader) -> Result<()> {
    if reader.cursors.running.is_none() {
        return Ok(());
    }
    Box::pin(await_rows(reader, i64::MAX)).await
}

/// Ends the running query early, and closes its cursor.
pub(crate) async fn stop(reader: &mut Reader) -> Result<()> {
    if let Some(query) = &reader.cursors.running {
        query.spool.close();
        let name = query.cursor.clone();
        reader.cursors.close(Some(&name));
    }
    finish(reader).await
}

/// Stops the query if its cursor has been closed.
pub(crate) async fn stop_if_closed(reader: &mut Reader) -> Result<()> {
    match &reader.cursors.running {
        Some(query) if reader.cursors.get(&query.cursor).is_none() => stop(reader).await,
        _ => Ok(()),
    }
}
