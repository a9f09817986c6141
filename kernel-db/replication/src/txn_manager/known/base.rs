//! Reads of a branch's base. Any replica that has the branch's marker has the whole base.

use std::collections::BTreeMap;

use bytes::Bytes;
use foldhash::HashMap;

use super::{How, Known, Need, Range, range};
use crate::partition::count_search;
use crate::txn_manager::Source;
use crate::txn_manager::store::Row;
use kernel_base::branch::{Branch, is_branch_key};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Scan;
use kernel_storage::Reading;

/// What one statement knows of bases.
#[derive(Default)]
pub(super) struct Bases {
    /// By stamp and group.
    pub sources: BTreeMap<(u64, u32), Source>,
    /// The rows from other nodes, by stamp, range and limit.
    pub pages: HashMap<(u64, Range, usize), Vec<Row>>,
    /// The reads of this run on the event loop.
    pub searches: u32,
}

/// True if a key without a row may stand for a row of a base.
pub(super) fn is_of_branch(keys: &[(u32, Bytes)]) -> bool {
    keys.iter().any(|(_, key)| is_branch_key(key))
}

impl Known {
    /// See `Rows::base`.
    pub(super) fn base_rows(
        &mut self,
        branch: Branch,
        group: u32,
        scan: Scan<'_>,
    ) -> Result<Vec<Row>> {
        let (ts, is_inline) = (branch.stamp, self.ask.is_none());
        if !self.bases.sources.contains_key(&(ts, group)) {
            self.miss(vec![Need::BaseSources { branch, group }])?;
        }
        let missing = || Error::internal("the base of a branch was not fetched");
        let state = match self.bases.sources.get(&(ts, group)).ok_or_else(missing)? {
            Source::Here(state) => state,
            &Source::Node(far) => {
                let mut range = range(group, scan, How::Snapshot);
                if scan.to.is_empty() {
                    range.to = [scan.from, &[0]].concat().into();
                }
                let (key, limit) = ((ts, range.clone(), scan.limit), scan.limit);
                if !self.bases.pages.contains_key(&key) {
                    self.miss(vec![Need::BaseRange {
                        far,
                        ts,
                        range,
                        limit,
                    }])?;
                }
                // A thread does not come to this read again.
                let pages = &mut self.bases.pages;
                let rows = if is_inline {
                    pages.get(&key).cloned()
                } else {
                    pages.remove(&key)
                };
                return rows.ok_or_else(missing);
            }
        };
        if is_inline {
            count_search(&mut self.bases.searches)?;
        }
        let (reading, mut rows) = (
            Reading::at(ts, self.accepts_heads).brief(is_inline),
            Vec::new(),
        );
        if scan.to.is_empty() {
            rows.extend(
                state
                    .get_as(scan.from, reading)?
                    .map(|row| (Bytes::new(), row)),
            );
        } else {
            state.scan_as(scan, reading, &mut rows)?;
        }
        self.quota.read(rows.len())?;
        Ok(rows
            .into_iter()
            .map(|(key, row)| (key, row.value))
            .collect())
    }
}
