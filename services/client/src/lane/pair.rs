//! Two calls in one round trip, of which the second may wait in the server.
//!
//! Both go out in one write, and the server holds the first result until it has the second. A
//! connection responds in order, so the first call must never be sent behind the second.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join;
use tokio_postgres::Row;

use super::{Attempt, Lane, Ticket};
use crate::connection::Params;
use crate::error::Result;
use crate::retry::{Attempts, Failure, Repeatable};

/// One of the two calls, from attempt to attempt.
struct Call<'a> {
    sql: &'a str,
    params: Params<'a>,
    ticket: Option<Ticket>,
    started: Instant,
    wait: Duration,
}

impl Lane {
    /// For a lane with a session that nobody else uses meanwhile.
    pub async fn query_pair(
        &self,
        calls: [(&str, Params<'_>); 2],
        wait: Duration,
    ) -> [Result<Vec<Row>>; 2] {
        let started = Instant::now();
        let [mut first, mut second] = calls.map(|(sql, params)| Call {
            sql,
            params,
            ticket: None,
            started,
            wait,
        });
        let preparing = Attempt::new(started);
        let ready = async {
            let connection = self.connection(self.current_session().as_ref()).await?;
            preparing.uses(Arc::clone(&connection));
            connection.flush_last().await;
            connection.prepare(first.sql).await?;
            Ok(connection)
        };
        let Ok(connection) = self.in_time(&preparing, Duration::ZERO, pin!(ready)).await else {
            // In a box: futures of calls stay small.
            return Box::pin(self.one_after_the_other(calls, wait)).await;
        };
        let first = async {
            match self.attempt(&mut first).await {
                Ok(rows) => Ok(rows),
                Err(failure) => {
                    // The second call may be waiting on this connection.
                    connection.retire();
                    Box::pin(self.retry(&mut first, failure)).await
                }
            }
        };
        match join(first, self.attempt(&mut second)).await {
            (first, Ok(rows)) => [first, Ok(rows)],
            (first, Err(failure)) => [first, Box::pin(self.retry(&mut second, failure)).await],
        }
    }

    async fn one_after_the_other(
        &self,
        [first, second]: [(&str, Params<'_>); 2],
        wait: Duration,
    ) -> [Result<Vec<Row>>; 2] {
        let first = self.query(first.0, first.1, Repeatable::No).await;
        let second = self.query_waiting(second.0, second.1, Repeatable::No, wait);
        [first, second.await]
    }

    async fn attempt(&self, call: &mut Call<'_>) -> Result<Vec<Row>, Failure> {
        let attempt = Attempt::new(call.started);
        let query = pin!(self.attempt_query(call.sql, call.params, &mut call.ticket, &attempt));
        self.in_time(&attempt, call.wait, query).await
    }

    async fn retry(&self, call: &mut Call<'_>, mut failure: Failure) -> Result<Vec<Row>> {
        let deadline = self.shared.deadline.saturating_add(call.wait);
        let mut attempts = Attempts::new(self.repeatable, deadline);
        loop {
            if matches!(failure, Failure::SessionGone(_)) {
                call.ticket = None;
            }
            (self.wait_after(failure, &mut attempts, call.started)).await?;
            match self.attempt(call).await {
                Ok(rows) => return Ok(rows),
                Err(next) => failure = next,
            }
        }
    }
}
