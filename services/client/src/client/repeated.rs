//! A standing call on a server that has none: the client repeats the statement.

use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_postgres::Row;

use super::of_read;
use super::standing::Statement;
use crate::answer::Rows;
use crate::error::Result;
use crate::lane::Lane;
use crate::retry::Repeatable;

pub(super) struct Repeated {
    lane: Arc<Lane>,
    statement: Arc<Statement>,
    /// It outlives a caller that stops waiting, so that its result is not lost. The mutex only
    /// makes it `Sync`.
    running: Mutex<Option<BoxFuture<'static, Result<Vec<Row>>>>>,
    not_before: Instant,
}

impl Repeated {
    pub fn new(lane: Lane, statement: Arc<Statement>) -> Self {
        Self {
            lane: Arc::new(lane),
            statement,
            running: Mutex::default(),
            not_before: Instant::now(),
        }
    }

    /// The result of the next call. `None` at `deadline`.
    pub async fn next(&mut self, deadline: Option<Instant>) -> Result<Option<Rows>> {
        let running = match self
            .running
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
        {
            Some(running) => running,
            idle => {
                let too_late = deadline.filter(|deadline| *deadline < self.not_before);
                let resume = too_late.unwrap_or(self.not_before);
                if resume > Instant::now() {
                    sleep_until(resume).await;
                }
                if too_late.is_some() {
                    return Ok(None);
                }
                idle.insert(call(Arc::clone(&self.lane), Arc::clone(&self.statement)).boxed())
            }
        };
        let result = match deadline.filter(|_| !self.statement.options.wait.is_zero()) {
            None => running.await,
            Some(deadline) => match timeout_at(deadline, running).await {
                Ok(result) => result,
                Err(_) => return Ok(None),
            },
        };
        self.running = Mutex::default();
        if !self.statement.writes || !result.as_ref().is_ok_and(|rows| !rows.is_empty()) {
            self.not_before = Instant::now() + self.statement.options.poll;
        }
        Rows::copy(&result?, 0).map(Some)
    }

    /// The result of the call that is running, if there is one.
    pub async fn finish(self) -> Result<Option<Rows>> {
        let running = self.running.into_inner();
        match running.unwrap_or_else(PoisonError::into_inner) {
            Some(running) => Rows::copy(&running.await?, 0).map(Some),
            None => Ok(None),
        }
    }
}

async fn call(lane: Arc<Lane>, statement: Arc<Statement>) -> Result<Vec<Row>> {
    let (params, wait) = (statement.params(), statement.options.wait);
    let result = (lane.query_waiting(&statement.sql, &params, Repeatable::No, wait)).await;
    if statement.writes {
        result
    } else {
        result.map_err(of_read)
    }
}
