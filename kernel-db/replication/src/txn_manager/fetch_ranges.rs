//! Fetches the newest rows of ranges from their leader: a long range in pages, and many short ones
//! in one request.

use std::rc::Rc;

use super::fetch::LOCK_KEYS_MAX;
use super::holds::Holds;
use super::known::{Got, How, Need, Range};
use super::store::Row;
use super::{Bounds, TxnManager, rest, unexpected};
use crate::txn::messages::{Read, Span, WaitPolicy};
use kernel_base::error::{Error, Result};

fn request_for(range: &Range, limit: usize, accepts_heads: bool) -> Read {
    let lock = match range.how {
        How::Newest(lock) => lock,
        How::Snapshot => None,
    };
    let wait = match lock {
        Some((_, true)) => WaitPolicy::Yield,
        _ => WaitPolicy::Wait,
    };
    Read {
        from: range.from.clone(),
        to: range.to.clone(),
        reverse: range.reverse,
        limit: u32::try_from(limit).unwrap_or(u32::MAX),
        mode: lock.map(|(mode, _)| mode.into()),
        wait: wait.into(),
        accepts_heads,
        ..Read::default()
    }
}

fn range_of(need: &Need) -> Result<(&Range, usize)> {
    match need.plain() {
        Need::Range { range, limit } => Ok((range, *limit)),
        _ => Err(Error::internal("only ranges share a request")),
    }
}

impl TxnManager {
    pub(super) async fn newest_range(
        self: &Rc<Self>,
        holds: &Holds,
        range: &Range,
        limit: usize,
        accepts_heads: bool,
        bounds: &Bounds,
    ) -> Result<Vec<Row>> {
        let mut range = range.clone();
        let mut rows: Vec<Row> = Vec::new();
        while range.from < range.to {
            let read = request_for(&range, limit - rows.len(), accepts_heads);
            let page = self.read(holds, range.group, read, bounds).await?;
            rows.extend(page.keys.into_iter().zip(page.values));
            match rows.last().filter(|_| page.more && rows.len() < limit) {
                Some((last, _)) => {
                    (range.from, range.to) = rest(&range.from, &range.to, last, range.reverse)
                }
                None => break,
            }
        }
        Ok(rows)
    }

    /// Fetches needs of which each [travels with](Need::travels_with) the next.
    pub(super) async fn locked_ranges(
        self: &Rc<Self>,
        holds: &Holds,
        needs: &[Need],
        bounds: &Bounds,
    ) -> Result<Vec<Got>> {
        let mut fetched = Vec::with_capacity(needs.len());
        while let [first, further @ ..] = &needs[fetched.len()..] {
            let (range, limit) = range_of(first)?;
            if range.from >= range.to {
                fetched.push(Got::Rows(Vec::new()));
                continue;
            }
            let accepts_heads = matches!(first, Need::Heads(_));
            let mut read = request_for(range, limit, accepts_heads);
            for need in further.iter().take(LOCK_KEYS_MAX - 1) {
                let (Range { from, to, .. }, _) = range_of(need)?;
                if from >= to {
                    break;
                }
                read.further.push(Span::range(from.clone(), to.clone()));
            }
            let asked = read.further.len();
            let page = self.read(holds, range.group, read, bounds).await?;
            if page.further.len() > asked {
                return Err(unexpected(range.group));
            }
            let of_further: usize = page.further.iter().map(|rows| *rows as usize).sum();
            let of_first = page.keys.len() - of_further;
            let mut all = page.keys.into_iter().zip(page.values);
            let mut rows: Vec<Row> = all.by_ref().take(of_first).collect();
            if let Some((last, _)) = rows.last().filter(|_| page.more && rows.len() < limit) {
                let (from, to) = rest(&range.from, &range.to, last, range.reverse);
                let left = Range {
                    from,
                    to,
                    ..range.clone()
                };
                rows.extend(
                    self.newest_range(holds, &left, limit - rows.len(), accepts_heads, bounds)
                        .await?,
                );
            }
            fetched.push(Got::Rows(rows));
            for count in page.further {
                fetched.push(Got::Rows(all.by_ref().take(count as usize).collect()));
            }
        }
        Ok(fetched)
    }
}
