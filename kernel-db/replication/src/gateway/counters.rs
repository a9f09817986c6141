//! Requests for sequence values and row ids.

use bytes::Bytes;

use super::holds::Holds;
use super::known::Known;
use super::{Bounds, TxnManager, unexpected};
use crate::txn::messages::{Answer, Counted, Counter, CounterOp, ReturnValues, Work};
use kernel_base::error::{Class, Result};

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
        &self,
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
        let counted = self.count_once(group, work, bounds).await?;
        if row_ids {
            holds.given(group, (counted.term, counted.stay))?;
        }
        Ok(counted)
    }

    /// A request whose outcome is unknown is repeated, which leaves a gap at worst.
    async fn count_once(&self, group: u32, work: Work, bounds: &Bounds) -> Result<Counted> {
        loop {
            match self.env.call(group, work.clone()).await {
                Ok(Answer::Counted(counted)) => return Ok(counted),
                Ok(_) => return Err(unexpected(group)),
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
