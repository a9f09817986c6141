//! The keys of the rows that were overwritten or deleted after a time, from a replica's history.

use bytes::Bytes;

use super::ClusterStore;
use crate::protocol::{Page, SnapshotScan};
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_replication::txn_manager::Source;
use kernel_storage::StateSnapshot;

const PAGE_KEYS: usize = 1024;

fn unknown_changes() -> Error {
    Error::new(
        sqlstate::SNAPSHOT_TOO_OLD,
        "snapshot too old: the changes since then are unknown",
    )
}

/// The response to a scan with `replaced_since`.
pub(in crate::cluster) fn replaced_keys(
    state: &dyn StateSnapshot,
    scan: &SnapshotScan,
    since: u64,
) -> Result<Page> {
    let mut keys = state.ended_keys(since, &scan.from, PAGE_KEYS)?;
    // A purge removes versions from the history.
    if !state.is_past_intact(since) {
        return Err(unknown_changes());
    }
    keys.retain(|key| *key < scan.to);
    Ok(Page {
        more: keys.len() == PAGE_KEYS,
        keys,
        ..Page::default()
    })
}

impl ClusterStore {
    /// Visits the keys strictly between `from` and `to` whose rows were replaced after `since`, at
    /// least up to the snapshot. 72000 if they are unknown.
    pub fn each_replaced_key(
        &mut self,
        group: u32,
        (from, to): (&[u8], &[u8]),
        since: u64,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<()> {
        let mut scan = SnapshotScan {
            group,
            ts: self.ts,
            from: Bytes::copy_from_slice(from),
            to: Bytes::copy_from_slice(to),
            replaced_since: Some(since),
            ..SnapshotScan::default()
        };
        loop {
            self.check_cancel()?;
            let source = self.state_here(group).map(Source::Here);
            let page = match source.map_or_else(|| self.source(group), Ok)? {
                Source::Here(state) => replaced_keys(&*state, &scan, since)?,
                Source::Node(far) if Format::ReplacedKeys.is_active() => {
                    scan.applied = far.applied;
                    self.fetch(far.node, scan.clone())?
                }
                Source::Node(_) => return Err(unknown_changes()),
            };
            page.keys.iter().for_each(|key| visit(key));
            match page.keys.last().filter(|_| page.more) {
                Some(last) => scan.from = last.clone(),
                None => return Ok(()),
            }
        }
    }
}
