//! Requests for sequence values and row ids.

use std::rc::Rc;

use bytes::Bytes;

use super::fetch::lock_request;
use super::holds::Holds;
use super::known::Known;
use super::{Bounds, TxnManager, unexpected};
use crate::txn::messages::{
    Answer, Counted, Counter, CounterOp, Lock, LockMode, ReturnValues, WaitPolicy, Work,
};
use kernel_base::error::{Class, Result};
use kernel_base::transaction::RowLock;

/// One step on a counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CounterRequest {
    pub group: u32,
    pub key: Bytes,
    /// Values to give back before the step.
    pub unused: Option<ReturnValues>,
    /// None reads the row.
    pub op: Option<CounterOp>,
}

impl TxnManager {
    pub(super) async fn count(
        self: &Rc<Self>,
        holds: &Holds,
        request: &CounterRequest,
        bounds: &Bounds,
    ) -> Result<Counted> {
        let (group, key) = (request.group, &request.key);
        if let Some(unused) = request.unused {
            let work = counter(holds, key, Some(CounterOp::Return(unused)));
            self.count_once(group, work, bounds).await?;
        }
        let row_ids = matches!(request.op, Some(CounterOp::RowIds(_)));
        if row_ids {
            holds.ask(group);
        }
        let work = counter(holds, key, request.op);
        let counted = loop {
            match self.count_once(group, work.clone(), bounds).await {
                Err(error) if error.is_retry(sqlstate::LOCK_NOT_AVAILABLE) => {
                    let (mode, wait) = (LockMode::KeyShare, WaitPolicy::Wait);
                    let lock = Lock {
                        keys: vec![key.clone()],
                        ..lock_request(holds, RowLock { mode, wait })
                    };
                    self.lock(holds, group, lock, bounds).await?;
                }
                counted => break counted?,
            }
        };
        if row_ids {
            holds.given(group, (counted.term, counted.epoch))?;
        }
        Ok(counted)
    }

    /// A request whose outcome is unknown is repeated, which leaves a gap at worst.
    async fn count_once(&self, group: u32, work: Work, bounds: &Bounds) -> Result<Counted> {
        loop {
            match self.env.call(group, work.clone()).await {
                Ok(Answer::Counted(counted)) => return Ok(counted),
                Ok(_) => return Err(unexpected(group)),
                Err(error) if error.is_retry(sqlstate::LOCK_NOT_AVAILABLE) => return Err(error),
                Err(error) if error.class() == Class::Request || self.is_over(bounds) => {
                    return Err(error);
                }
                Err(error) => self.env.pause(group, &error).await,
            }
        }
    }

    /// Gives back the sequence values that a statement has taken and not used. The messages leave
    /// before the client's next statement can ask for more.
    pub(super) fn return_unused(&self, holds: &Holds, known: &mut Known) {
        for ((group, key), unused) in known.sequences.take_unused() {
            self.send(group, counter(holds, &key, Some(CounterOp::Return(unused))));
        }
    }
}

fn counter(holds: &Holds, key: &Bytes, op: Option<CounterOp>) -> Work {
    Work::Counter(Counter {
        txn: holds.id,
        key: key.clone(),
        op,
    })
}
