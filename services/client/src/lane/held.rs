//! A call whose response comes with the next pushed result of its connection.
//!
//! Its caller waits for that result anyway, with a deadline of its own. So the first attempt needs no
//! future and no timer. If anything is unusual, the call goes on as any other of its lane.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use super::{Attempt, Lane, Ticket, forget_if_stale};
use crate::answer::Rows;
use crate::connection::{Connection, Params, Prepared, lock};
use crate::error::Result;
use crate::retry::{Failure, Repeatable};
use crate::wire::{Begun, Lean};

/// The first attempt of a call.
pub struct Held {
    ticket: Ticket,
    connection: Arc<Connection<Lean>>,
    prepared: Arc<Prepared<Lean>>,
    /// None if it was not sent, or has ended.
    begun: Option<Begun>,
    result: Option<Result<Rows, Failure>>,
}

impl Held {
    /// True if only [`Lane::finish_held`] can go on with the call.
    pub fn is_stuck(&mut self, cx: &mut Context<'_>) -> bool {
        self.poll(cx).is_ready() && !matches!(self.result, Some(Ok(_)))
    }

    /// The call's rows, if it has succeeded.
    pub fn take_rows(&mut self) -> Option<Rows> {
        self.result.take_if(|result| result.is_ok())?.ok()
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(begun) = &mut self.begun {
            let result = self.connection.poll_begun(begun, &self.prepared, cx);
            self.result = Some(std::task::ready!(result));
            self.begun = None;
        }
        Poll::Ready(())
    }
}

impl Lane<Lean> {
    /// Begins a call on `connection`. None unless the lane uses that, and has run the statement there.
    pub fn begin_held(
        &self,
        connection: &Arc<Connection<Lean>>,
        sql: &str,
        params: Params<'_>,
    ) -> Option<Held> {
        let session = self.current_session()?;
        let connection =
            (self.current(Some(session.id))).filter(|used| Arc::ptr_eq(used, connection))?;
        let prepared = connection.counted(sql)?;
        let mut numbers = lock(&session.numbers);
        let number = numbers.take()?;
        let oldest = numbers.oldest();
        drop(numbers);
        let mut ticket = Ticket {
            session,
            number,
            used: false,
        };
        let begun = connection.begin_held(number, oldest, &prepared, params);
        ticket.used = begun.is_some();
        Some(Held {
            ticket,
            connection,
            prepared,
            begun,
            result: None,
        })
    }

    /// As [`Lane::query_waiting`], for a call that `held` may have begun.
    pub async fn finish_held(
        &self,
        held: Option<Held>,
        sql: &str,
        params: Params<'_>,
        wait: Duration,
        started: Instant,
    ) -> Result<Rows> {
        let mut attempts = self.attempts(Repeatable::No, wait);
        let Some(mut held) = held else {
            return (self.query_from(sql, params, wait, None, attempts, started)).await;
        };
        let mut attempt = Attempt::new(started);
        *attempt.sent.get_mut() = true;
        attempt.uses(Arc::clone(&held.connection));
        let first = async {
            poll_fn(|cx| held.poll(cx)).await;
            held.result.take().transpose()
        };
        let first = self.in_time(&attempt, wait, pin!(first)).await;
        let ticket = match first {
            Ok(Some(rows)) => return Ok(rows),
            Ok(None) => Some(held.ticket),
            Err(failure) => {
                forget_if_stale(&held.connection, sql, &failure);
                let failure = self.first_failure(&held.ticket, failure);
                let keeps_ticket = !matches!(failure, Failure::SessionGone(_));
                self.wait_after(failure, &mut attempts, started).await?;
                keeps_ticket.then_some(held.ticket)
            }
        };
        (self.query_from(sql, params, wait, ticket, attempts, started)).await
    }
}
