//! The query of a cursor or a portal that locks rows or calls volatile functions.
//!
//! It must not run ahead of the client. Each fetch is therefore a statement of the transaction,
//! and the backend keeps the query's position between them.

use std::sync::Arc;

use kernel_base::error::Result;
use kernel_sql_types::stream::Effects;

use crate::backend::{Access, Bound, Effect, Outcome, Statement};
use crate::reader::Reader;

/// The backend closes its cursor when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct PacedQuery {
    query: Bound,
    text: Arc<str>,
    handle: Arc<()>,
}

impl PacedQuery {
    pub fn new(query: Bound, text: Arc<str>) -> Self {
        Self {
            query,
            text,
            handle: Arc::new(()),
        }
    }

    /// True if the statement has at least these effects, and reads the present.
    pub fn suits(statement: &Statement, least: Effects, reader: &Reader) -> bool {
        statement.effects >= least
            && statement.effect != Effect::Past
            && !matches!(reader.info.access.get(), Access::Past(_))
    }

    /// The first fetch. None if the query only reads, and has too many rows to keep. It must then
    /// be streamed.
    pub async fn open(&self, count: usize, reader: &mut Reader) -> Result<Option<Outcome>> {
        let can_stream = self.query.statement.effect == Effect::Reads;
        match self.fetch(count, reader).await {
            Err(error) if can_stream && error.sqlstate() == sqlstate::PROGRAM_LIMIT_EXCEEDED => {
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// The next rows. Fewer than `count` mean that the query has ended.
    pub async fn fetch(&self, count: usize, reader: &mut Reader) -> Result<Outcome> {
        reader.catch_up().await?;
        reader.provide_session(&self.query.statement).await;
        let txn = reader.before_statement(&self.query).await?;
        let running = txn.fetch(self.query.clone(), Arc::downgrade(&self.handle), count);
        reader.busy(Arc::clone(&self.text));
        let outcome = running.await;
        reader.end_in_explicit(outcome)
    }
}
