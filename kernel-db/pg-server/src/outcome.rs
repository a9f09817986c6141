//! Results on their way from the backend to their client.
//!
//! A large one counts from when it is made until it is written (`partition::Unsent`). What a partition replied stays as it came until
//! its turn: as rows it may take several times as much.

use std::sync::Arc;

use bytes::Bytes;

use super::backend::{Failed, Notice, Outcome};
use super::queue::kept_bytes;
use kernel_base::error::Result;
use kernel_base::unsent::Unsent;
use kernel_sql_types::reply;

impl From<reply::StatementResult> for Outcome {
    fn from(done: reply::StatementResult) -> Self {
        Self {
            rows: done.rows,
            tag: done.tag,
            notices: done.notices,
            unsent: None,
            columns: None,
        }
    }
}

impl Outcome {
    /// What the statements of a transaction did, as their partition replied.
    pub fn of_reply(reply: &Bytes) -> Result<Vec<Self>> {
        if !Unsent::counts(reply.len()) {
            return decode(reply);
        }
        let whole = Self {
            unsent: Some(Box::new(reply.clone())),
            ..Self::default()
        };
        Ok(vec![whole])
    }

    /// Takes memory for what a transaction's statements did here. 53200 if there is no room: nothing of it may be committed.
    pub fn hold(done: &mut [Self], unsent: &Arc<Unsent>) -> Result<()> {
        let bytes = done.iter().map(Self::bytes).sum();
        if let Some(first) = done.first_mut()
            && first.unsent.is_none()
            && let Some(taken) = unsent.take(bytes)?
        {
            first.unsent = Some(Box::new(taken.with(Bytes::new())));
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        let rows = self.rows.iter().map(|row| kept_bytes(row)).sum::<usize>();
        rows + self.notices.iter().map(notice_bytes).sum::<usize>()
    }
}

fn notice_bytes(notice: &Notice) -> usize {
    let texts = [&notice.detail, &notice.hint].into_iter().flatten();
    size_of::<Notice>() + notice.message.len() + texts.map(String::len).sum::<usize>()
}

fn decode(reply: &Bytes) -> Result<Vec<Outcome>> {
    let done = reply::decode(reply)?;
    Ok(done.into_iter().map(Outcome::from).collect())
}

/// A transaction's outcomes when their turn has come.
pub fn read(result: Result<Vec<Outcome>, Failed>) -> Result<Vec<Outcome>, Failed> {
    match result {
        Ok(done) => whole(done).map_err(Failed::from),
        // Results that cannot be read are left out: what counts is the error.
        Err(Failed { before, error }) => Err(Failed {
            before: whole(before).unwrap_or_default(),
            error,
        }),
    }
}

fn whole(mut done: Vec<Outcome>) -> Result<Vec<Outcome>> {
    let unsent = done.first_mut().map(|first| &mut first.unsent);
    let Some(reply) = unsent.and_then(|unsent| unsent.take_if(|reply| !reply.is_empty())) else {
        return Ok(done);
    };
    let columns = done.first_mut().and_then(|first| first.columns.take());
    let mut done = decode(&reply)?;
    if let Some(first) = done.first_mut() {
        (first.unsent, first.columns) = (Some(reply), columns);
    }
    Ok(done)
}
