//! The simple query protocol. All statements of one query text are one transaction.
//!
//! COPY FROM suspends its query. The query continues when the client has sent all data.

use std::sync::Arc;

use kernel_base::error::Result;
use kernel_sql_types::errors::no_parameter;

use super::format::Formats;
use super::long_input;
use super::queue::{Reply, shifted};
use super::reader::{Reader, StatementKind};

/// Bytes of a query that are parsed or planned before other connections get the event loop.
const TURN_BYTES: usize = 4 << 10;

/// The part of a query that follows a COPY FROM.
pub(super) struct Suspended {
    text: Arc<String>,
    /// Characters of the whole query before `text`.
    offset: u32,
}

impl Reader {
    pub(super) async fn query(&mut self, text: &Arc<String>) {
        self.set_name("", None);
        self.portals.remove("");
        let statements = match long_input::statements(self, text).await {
            Ok(statements) => statements,
            Err(error) => return self.end_query(Err(error)).await,
        };
        if statements.is_empty() {
            self.part.replies.push(Reply::EmptyQuery);
        }
        self.several = statements.len() > 1;
        let result = match self.check_all(text, &statements).await {
            Ok(()) => self.run_all(text, &statements).await,
            failed => failed,
        };
        self.end_query(result).await;
    }

    /// Continues a query after its COPY FROM has ended with `result`.
    pub(super) async fn resume(&mut self, query: Suspended, result: Result<()>) {
        self.offset = query.offset;
        let result = match result.and(long_input::statements(self, &query.text).await) {
            Ok(statements) if statements.is_empty() => {
                self.commit_copy().await;
                Ok(())
            }
            Ok(statements) => self.run_all(&query.text, &statements).await,
            Err(error) => Err(error),
        };
        self.end_query(result).await;
    }

    /// Commits the implicit transaction of a query that ends with COPY. As in PostgreSQL, a failed
    /// commit takes the place of the command tag.
    async fn commit_copy(&mut self) {
        let tag = self.part.replies.len().saturating_sub(1);
        self.end_implicit().await;
        let replies = &mut self.part.replies;
        if let [Reply::Result { .. }, .., Reply::Error(_)] = &replies[tag..] {
            replies.remove(tag);
        }
    }

    async fn end_query(&mut self, result: Result<()>) {
        if self.load.is_some() {
            return;
        }
        if let Err(error) = result {
            self.lose_count();
            self.fail(error).await;
        }
        self.several = false;
        self.offset = 0;
        self.finish().await;
    }

    /// As in PostgreSQL, no statement runs if one of them has a syntax error.
    async fn check_all(&self, text: &str, statements: &[(usize, Arc<str>)]) -> Result<()> {
        let mut turn = 0;
        for (at, sql) in statements.iter().filter(|_| self.several) {
            take_turns(&mut turn, *at).await;
            let shift = |error| shifted(error, text[..*at].chars().count() as u32);
            long_input::check_syntax(self, sql).await.map_err(shift)?;
        }
        Ok(())
    }

    async fn run_all(&mut self, text: &str, statements: &[(usize, Arc<str>)]) -> Result<()> {
        let (mut turn, mut counted) = (0, 0);
        for (at, sql) in statements {
            take_turns(&mut turn, *at).await;
            self.offset += text[counted..*at].chars().count() as u32;
            counted = *at;
            let mut prepared = self.prepare(sql, &[], true).await?;
            if !prepared.shape.params.is_empty() {
                return Err(no_parameter("$1").hint("use the extended query protocol"));
            }
            prepared.allow_reshape(true);
            let literals = std::mem::take(&mut prepared.literals);
            if let Some(cursor) = self.run(&prepared, literals).await? {
                let formats = match &prepared.kind {
                    StatementKind::Utility(planned) => self.default_formats(planned),
                    _ => Formats::TEXT,
                };
                self.result(&prepared, cursor, formats, 0, true);
            }
            if let Some(load) = &mut self.load {
                load.query = Some(Suspended {
                    text: text[at + sql.len()..].to_owned().into(),
                    offset: self.offset + sql.chars().count() as u32,
                });
                break;
            }
        }
        Ok(())
    }
}

/// Yields to other connections if the query has advanced far since `turn`.
async fn take_turns(turn: &mut usize, at: usize) {
    if at - *turn >= TURN_BYTES {
        *turn = at;
        tokio::task::yield_now().await;
    }
}
