//! Branches at a snapshot: reads of their base, and a replica that lays the delta over it.

use std::mem::{replace, swap};
use std::sync::Arc;

use bytes::Bytes;

use super::ClusterStore;
use super::pushdown::AtSnapshot;
use kernel_base::branch::{Branch, Lane, Space, row_of, trunk_key};
use kernel_base::column_cache::{Found, Opaque, RowGroup, TableCache, TableVersion};
use kernel_base::error::Result;
use kernel_base::pushdown::{Replica, RowBatch};
use kernel_base::transaction::Scan;
use kernel_replication::txn_manager::{Source, has_base};
use kernel_storage::Reading;

/// A cached row group is read again if the branch has changed more than this fraction of it.
const CHANGED_DIVISOR: usize = 8;

impl ClusterStore {
    /// Runs `read` over the base, from this node's replicas where it has them.
    pub(super) fn in_base<T>(&mut self, branch: Branch, read: impl FnOnce(&mut Self) -> T) -> T {
        let known = self.base.take().filter(|(own, ..)| *own == branch);
        let (_, mut sources, mut read_ahead) = known.unwrap_or_else(|| {
            let mut sources = self.sources.clone();
            for (group, state) in &self.followers {
                if has_base(&**state, branch, *group) {
                    sources.insert(*group, Source::Here(Arc::clone(state) as _));
                }
            }
            (branch, sources, Default::default())
        });
        let mut exchange = |store: &mut Self| {
            swap(&mut store.sources, &mut sources);
            swap(&mut store.kept, &mut read_ahead);
        };
        let ts = replace(&mut self.ts, branch.stamp);
        exchange(self);
        let found = read(self);
        exchange(self);
        (self.ts, self.base) = (ts, Some((branch, sources, read_ahead)));
        found
    }
}

/// The users' tables of a branch in one partition.
#[derive(Clone)]
struct InBranch {
    base: AtSnapshot,
    delta: AtSnapshot,
    lane: Lane,
}

impl AtSnapshot {
    pub(super) fn showing(self, branch: Option<Branch>) -> Arc<dyn Replica> {
        let Some(branch) = branch else {
            return Arc::new(self);
        };
        let base = Self {
            ts: branch.stamp,
            ..self.clone()
        };
        Arc::new(InBranch {
            base,
            delta: self,
            lane: branch.users_lane(),
        })
    }
}

impl InBranch {
    /// The first `limit` keys that the branch has written between two keys of its delta.
    fn written(&self, (from, to): (Vec<u8>, Vec<u8>), limit: usize) -> Result<Vec<Bytes>> {
        self.delta.refused.check(&from)?;
        let (scan, mut rows) = (Scan::forward(&from, &to, limit, None), Vec::new());
        self.delta
            .state
            .scan_as(scan, Reading::at(self.delta.ts, true), &mut rows)?;
        Ok(rows.iter().map(|(key, _)| trunk_key(key)).collect())
    }
}

impl Replica for InBranch {
    fn read(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        batch: &mut RowBatch,
    ) -> Result<Option<Vec<u8>>> {
        let mut resume = self.base.read(from, to, limit, batch)?;
        let (start, end) = self.lane.range(from, resume.as_deref().unwrap_or(to));
        let mut own = RowBatch::default();
        if let Some(next) = self.delta.read(&start, &end, limit, &mut own)? {
            resume = Some(trunk_key(&next.into()).to_vec());
        } else if own.rows().len() == 0 {
            return Ok(resume);
        }
        let mut stored = std::mem::take(batch);
        batch.shorten = stored.shorten.take();
        let is_covered = |(key, _): &(&[u8], &[u8])| resume.as_deref().is_none_or(|end| *key < end);
        let mut stored = stored.rows().take_while(is_covered).peekable();
        let prefix = start.len() - from.len();
        for (key, value) in own.rows() {
            let key = &key[prefix..];
            while let Some((old, row)) = stored.next_if(|(old, _)| *old <= key) {
                if old != key {
                    batch.push(old, row);
                }
            }
            if let Some(row) = row_of(Bytes::copy_from_slice(value)) {
                batch.push(key, &row);
            }
        }
        stored.for_each(|(key, row)| batch.push(key, row));
        Ok(resume)
    }

    fn get(&self, key: &[u8], accepts_head: bool) -> Result<Option<Bytes>> {
        match self.delta.get(&self.lane.key(key), accepts_head)? {
            Some(value) => Ok(row_of(value)),
            None => self.base.get(key, accepts_head),
        }
    }

    fn cache(&self, table: u32) -> Result<Option<Box<dyn TableCache>>> {
        let is_unchanged = self
            .written(self.lane.bounds(Space::Rows, Some(table)), 1)?
            .is_empty();
        let both = self.base.cache(table)?.zip(self.delta.cache(self.lane.0)?);
        Ok(both.map(|(shared, own)| {
            Box::new(Cache {
                shared,
                own,
                is_unchanged,
                replica: self.clone(),
            }) as _
        }))
    }

    fn cached_rows(&self, table: u32) -> u64 {
        self.base.cached_rows(table)
    }

    fn stored_bytes(&self, table: u32) -> u64 {
        self.base.stored_bytes(table)
    }
}

/// The column cache of a table in a branch. It shares the trunk's row groups where both sides are still
/// close to the base. It keeps all others under the keys of its delta, whose changes the store notes.
struct Cache {
    shared: Box<dyn TableCache>,
    own: Box<dyn TableCache>,
    /// The branch has written no row of the table.
    is_unchanged: bool,
    replica: InBranch,
}

/// The columns of a row group in [`Cache::own`].
struct OwnGroup {
    /// A later branch may get the same lane.
    base_ts: u64,
    group: Arc<RowGroup>,
}

impl Cache {
    /// None if they are more than `most`, or cannot be read.
    fn written(&self, group: &RowGroup, most: usize) -> Option<Vec<Bytes>> {
        if self.is_unchanged {
            return Some(Vec::new());
        }
        let range = self.replica.lane.range(&group.from, &group.to);
        (self.replica.written(range, most + 1).ok()).filter(|keys| keys.len() <= most)
    }

    fn find_shared(&self, key: &[u8]) -> Found {
        let (group, mut changed) = match self.shared.find(key) {
            Found::Group { group, changed } => (group, changed),
            gap @ Found::Gap { .. } => return gap,
        };
        let Some(own) = self.written(&group, group.rows / CHANGED_DIVISOR) else {
            return Found::Gap {
                to: Some(group.to.clone()),
            };
        };
        changed.extend(own);
        changed.sort_unstable();
        changed.dedup();
        Found::Group { group, changed }
    }

    /// True if the trunk's cache has taken the group.
    fn share(&self, group: &RowGroup) -> bool {
        let (from, to, columns) = (
            group.from.clone(),
            group.to.clone(),
            Arc::clone(&group.columns),
        );
        self.shared.keep(RowGroup {
            from,
            to,
            columns,
            ..*group
        });
        matches!(self.shared.find(&group.from),
            Found::Group { group: kept, changed } if changed.is_empty() && Arc::ptr_eq(&kept.columns, &group.columns))
    }

    fn place(&self, key: &[u8]) -> Bytes {
        self.replica.lane.key_in(Space::Rows, key).into()
    }
}

impl TableCache for Cache {
    fn find(&self, key: &[u8]) -> Found {
        let next = match self.own.find(&self.place(key)) {
            Found::Group { group, changed } => match group.columns.downcast_ref::<OwnGroup>() {
                Some(own) if own.base_ts == self.replica.base.ts => {
                    let changed = changed.iter().map(trunk_key).collect();
                    return Found::Group {
                        group: Arc::clone(&own.group),
                        changed,
                    };
                }
                _ => Some(group.to.clone()),
            },
            Found::Gap { to } => to,
        };
        match self.find_shared(key) {
            Found::Gap { to } => Found::Gap {
                to: next.iter().map(trunk_key).chain(to).min(),
            },
            found @ Found::Group { .. } => found,
        }
    }

    fn admits(&self, from: &[u8], to: &[u8]) -> bool {
        self.shared.admits(from, to)
    }

    fn keep(&self, group: RowGroup) {
        let (from, to) = (self.place(&group.from), self.place(&group.to));
        let is_new = matches!(self.own.find(&from), Found::Gap { .. });
        if is_new && self.written(&group, 0).is_some() && self.share(&group) {
            return;
        }
        let (rows, bytes) = (group.rows, group.bytes);
        let columns = Arc::new(OwnGroup {
            base_ts: self.replica.base.ts,
            group: Arc::new(group),
        });
        self.own.keep(RowGroup {
            from,
            to,
            rows,
            bytes,
            columns,
        });
    }

    fn version(&self) -> TableVersion {
        self.shared.version()
    }

    fn statistics(&self) -> Option<Opaque> {
        self.shared.statistics()
    }

    fn keep_statistics(&self, statistics: Opaque) {
        if self.is_unchanged {
            self.shared.keep_statistics(statistics);
        }
    }
}
