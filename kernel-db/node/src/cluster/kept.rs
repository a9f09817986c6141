//! The list of the moments that stay readable beyond the history window.
//!
//! The list is one row of the system group. A transaction that changes its stamps also writes the
//! [`Pins`] of every group, so the list and the stores always agree. So does one that changes what a
//! name means. The version of the pins therefore tells a partition whether a cached name is current.
//!
//! A **whole** moment also keeps its catalogue and the storage of the tables that were dropped or
//! replaced since. Every named snapshot is whole, and so is the base of a branch. A **hold** has no
//! name, and ends unless its owner renews it.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use lru::LruCache;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Leader, RETRY_PAUSE, Snapshots};
use kernel_base::error::{Error, Result};
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::transaction::RowLock;
use kernel_host::peers::placement::SYSTEM;
use kernel_host::tasks::{spawn_blocking, try_join_all};
use kernel_replication::txn_manager::{Bounds, Explicit, Pinned, Source, gone, may_pass};
use kernel_sql::catalog::Catalog;
use kernel_sql::schema::{Garbage, decode, encode, stored_catalog};
use kernel_sql::settings::Moment;
use kernel_storage::{PINS_KEY, Pins, StateSnapshot};

pub const HOLDS_MAX: usize = 64;
/// A client's hold ends this long after its last renewal.
pub const HOLD_TIME: Duration = Duration::from_secs(120);

const KEY: Bytes = Bytes::from_static(b"\0\0\0\0\0\0snapshots");
const CATALOGUES_CACHED: NonZeroUsize = NonZeroUsize::new(8).unwrap();

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct KeptList {
    /// In the order of their creation.
    pub moments: Vec<Kept>,
    pub schedule: Option<Schedule>,
    /// That of the pins.
    version: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Kept {
    pub id: u64,
    /// None for a hold, and for the base of a branch.
    pub name: Option<String>,
    /// None while the stamp is being chosen.
    pub stamp: Option<u64>,
    pub expires_us: Option<u64>,
    pub is_whole: bool,
    pub is_scheduled: bool,
    /// It is the base of the branch with this id.
    #[serde(default)]
    pub is_branch: bool,
    /// How many erasures have changed it.
    pub erasures: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Schedule {
    pub every_s: u64,
    /// The number of scheduled snapshots that stay.
    pub keep: u64,
    /// The share of a node's disk above which scheduled snapshots are removed.
    pub disk_percent: u64,
    /// When the last one was taken.
    pub last_us: u64,
}

impl Kept {
    pub fn is_hold(&self) -> bool {
        self.name.is_none() && !self.is_branch
    }
}

impl KeptList {
    pub fn named(&self, name: &str) -> Option<&Kept> {
        let mut all = self.moments.iter();
        all.find(|kept| kept.name.as_deref() == Some(name))
    }

    /// A whole moment is preferred.
    pub fn at(&self, ts: u64) -> Option<&Kept> {
        let all = self.moments.iter().filter(|kept| kept.stamp == Some(ts));
        all.max_by_key(|kept| kept.is_whole)
    }

    /// Begins or renews the hold `id`. It is whole if the list has a whole moment with this stamp.
    /// Returns whether it is. 54000 for a new hold if the list has `holds_max` already.
    pub fn hold(&mut self, ts: u64, id: u64, until_us: u64, holds_max: usize) -> Result<bool> {
        let hold = Kept {
            id,
            name: None,
            stamp: Some(ts),
            expires_us: Some(until_us),
            is_scheduled: false,
            is_branch: false,
            ..self.at(ts).cloned().unwrap_or_default()
        };
        let holds = || self.moments.iter().filter(|kept| kept.is_hold());
        if holds().all(|kept| kept.id != id) && holds().count() >= holds_max {
            let message = format!("{holds_max} earlier moments are in use already");
            return Err(Error::limit_exceeded(message));
        }
        let is_whole = hold.is_whole;
        self.moments.retain(|kept| !kept.is_hold() || kept.id != id);
        self.moments.push(hold);
        Ok(is_whole)
    }

    pub fn has_whole(&self) -> bool {
        self.moments.iter().any(|kept| kept.is_whole)
    }

    /// 55P03 while a snapshot has no stamp, because what it will see is unknown.
    pub fn require_stamps(&self) -> Result<()> {
        match self.pins().is_open {
            true => Err(Error::retry(
                sqlstate::LOCK_NOT_AVAILABLE,
                "a snapshot is being taken",
            )),
            false => Ok(()),
        }
    }

    fn pins(&self) -> Pins {
        let stamps: BTreeSet<u64> = self.moments.iter().filter_map(|kept| kept.stamp).collect();
        Pins {
            version: self.version,
            stamps: stamps.into_iter().collect(),
            is_open: self.moments.iter().any(|kept| kept.stamp.is_none()),
        }
    }

    /// What a read needs to know of each named snapshot.
    fn meanings(&self) -> Vec<(&str, Option<u64>, u64)> {
        let all = self.moments.iter();
        all.filter_map(|kept| Some((kept.name.as_deref()?, kept.stamp, kept.erasures)))
            .collect()
    }

    fn of_row(row: Option<&Bytes>) -> Result<Self> {
        row.map_or_else(|| Ok(Self::default()), |row| decode(row))
    }
}

/// Storage ids, each with the id of an index or with None for the whole.
type Storage = BTreeSet<(u32, Option<u16>)>;

/// What one event loop remembers of the list.
pub(super) struct Caches {
    /// The row that it read last.
    list: RefCell<(Option<Bytes>, Rc<KeptList>)>,
    /// By stamp and number of erasures.
    catalogues: RefCell<LruCache<(u64, u64), Arc<Catalog>>>,
    /// By stamp.
    storage: RefCell<HashMap<u64, Rc<Storage>>>,
}

impl Default for Caches {
    fn default() -> Self {
        Self {
            list: RefCell::default(),
            catalogues: RefCell::new(LruCache::new(CATALOGUES_CACHED)),
            storage: RefCell::default(),
        }
    }
}

pub(super) fn bounds(deadline: Instant) -> Bounds {
    Bounds {
        cancel: Arc::default(),
        overtime: Default::default(),
        deadline: deadline.into_std(),
        lock_wait: None,
        branch: None,
    }
}

fn lock(
    txn: &Explicit,
    (group, key): (u32, Bytes),
    mode: LockMode,
    deadline: Instant,
) -> LocalBoxFuture<'_, Result<Option<Bytes>>> {
    Box::pin(async move {
        let wait = WaitPolicy::Wait;
        let bounds = bounds(deadline);
        let rows = txn.lock(
            group,
            vec![key],
            Vec::new(),
            RowLock { mode, wait },
            &bounds,
        );
        Ok(rows.await?.pop().flatten())
    })
}

impl Snapshots {
    /// The list with all changes that were committed before this call.
    pub fn kept(&self, deadline: Instant) -> LocalBoxFuture<'_, Result<Rc<KeptList>>> {
        Box::pin(async move {
            let txn = self.txns.begin(0);
            self.remember(lock(&txn, (SYSTEM, KEY), LockMode::Share, deadline).await?)
        })
    }

    /// The list in this node's replica of the system group, which may lag.
    pub fn kept_here(&self) -> Result<Rc<KeptList>> {
        let store = self.cluster.event_loop.store(SYSTEM).ok_or_else(gone)?;
        self.remember(store.get(&KEY)?.map(|row| row.value))
    }

    /// As [`Snapshots::resolve`] without the system group, for a read of one partition that this event
    /// loop leads. None unless that partition confirms the list that the loop read last.
    pub async fn named_in(
        &self,
        groups: &[u32],
        moment: &Moment,
        deadline: Instant,
    ) -> Result<Option<(u64, Option<Kept>)>> {
        let ([group], Moment::Snapshot(name)) = (groups, moment) else {
            return Ok(None);
        };
        let list = Rc::clone(&self.caches.list.borrow().1);
        let is_here = matches!(self.cluster.leader_of(*group), Leader::Here);
        let Some(kept) = list.named(name).filter(|_| is_here) else {
            return Ok(None);
        };
        let now = self.newest_of(groups, deadline).await?;
        let sources = self.promised(groups, now, deadline).await?;
        let Some(Source::Here(state)) = sources.get(group) else {
            return Ok(None);
        };
        let pins = state.get(PINS_KEY)?.map(|row| Pins::from_bytes(&row.value));
        let is_current = (pins.transpose()?).is_some_and(|pins| pins.version == list.version);
        Ok((kept.stamp.filter(|_| is_current)).map(|ts| (ts, Some(kept.clone()))))
    }

    /// The stamp and the catalogue that a snapshot had when this loop last read them.
    pub fn cached(&self, name: &str) -> Option<(Pinned, Arc<Catalog>)> {
        let list = &self.caches.list.borrow().1;
        let kept = list.named(name).filter(|kept| kept.is_whole)?;
        let pinned = Pinned {
            ts: kept.stamp?,
            version: list.version,
        };
        let mut catalogues = self.caches.catalogues.borrow_mut();
        Some((
            pinned,
            Arc::clone(catalogues.get(&(pinned.ts, kept.erasures))?),
        ))
    }

    /// True if the list that this loop read last has the stamp, or the list in this node's replica.
    pub(super) fn may_be_kept(&self, ts: u64) -> bool {
        let was_read = self.caches.list.borrow().1.at(ts).is_some();
        was_read || self.kept_here().is_ok_and(|list| list.at(ts).is_some())
    }

    fn remember(&self, row: Option<Bytes>) -> Result<Rc<KeptList>> {
        let mut last = self.caches.list.borrow_mut();
        if last.0 != row {
            let list = Rc::new(KeptList::of_row(row.as_ref())?);
            *last = (row, list);
        }
        Ok(Rc::clone(&last.1))
    }

    /// Changes the list in one transaction, to which `change` may add writes.
    ///
    /// A transaction that loses its locks, as it does when a leader changes, runs again until the
    /// deadline. An error of `change` is final.
    pub async fn change_kept<T>(
        &self,
        deadline: Instant,
        change: impl Fn(&mut KeptList, &mut Explicit) -> Result<T>,
    ) -> Result<T> {
        loop {
            match self.try_change_kept(deadline, &change).await {
                Err(error) if may_pass(&error) && Instant::now() < deadline => {}
                done => return done?,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// The outer error is the transaction's, and the inner one is that of `change`.
    async fn try_change_kept<T>(
        &self,
        deadline: Instant,
        change: &impl Fn(&mut KeptList, &mut Explicit) -> Result<T>,
    ) -> Result<Result<T>> {
        let pins_of = |group| (group, Bytes::from_static(PINS_KEY));
        let mut txn = self.txns.begin(0);
        // This lock orders the writers. Readers of the list do not wait while a partition is down.
        lock(&txn, pins_of(SYSTEM), LockMode::Update, deadline).await?;
        let before = self.kept(deadline).await?;
        let mut list = KeptList::clone(&before);
        let result = change(&mut list, &mut txn);
        if result.is_err() || list == *before {
            return Ok(result);
        }
        if list.pins() != before.pins() || list.meanings() != before.meanings() {
            list.version += 1;
            let groups = SYSTEM..=self.cluster.placement.partitions();
            let locks = groups.clone().skip(1);
            let locks = locks.map(|group| lock(&txn, pins_of(group), LockMode::Update, deadline));
            try_join_all(locks).await?;
            for (group, key) in groups.map(pins_of) {
                txn.write(group, key, Some(list.pins().to_bytes()));
            }
        }
        lock(&txn, (SYSTEM, KEY), LockMode::Update, deadline).await?;
        txn.write(SYSTEM, KEY, Some(encode(&list)?));
        txn.commit(&[], &bounds(deadline)).await?;
        Ok(result)
    }

    /// Reads the catalogue of an earlier time from the system group.
    pub async fn catalog_at(&self, ts: u64, deadline: Instant) -> Result<Arc<Catalog>> {
        let mut store = self.open(&[SYSTEM], ts, Arc::default(), deadline).await?;
        let mut env = self.cluster.txn_env(None);
        let read = move || stored_catalog(&mut store.only(SYSTEM), &mut env).map(Arc::new);
        let read = spawn_blocking(read).await;
        read.unwrap_or_else(|_| Err(gone()))
    }

    /// The catalogue of a whole moment.
    pub async fn catalog_of(&self, kept: &Kept, deadline: Instant) -> Result<Arc<Catalog>> {
        let key = (kept.stamp.unwrap_or(0), kept.erasures);
        if let Some(catalog) = self.caches.catalogues.borrow_mut().get(&key) {
            return Ok(Arc::clone(catalog));
        }
        let catalog = self.catalog_at(key.0, deadline).await?;
        self.caches
            .catalogues
            .borrow_mut()
            .put(key, Arc::clone(&catalog));
        Ok(catalog)
    }

    /// The catalogue at a stamp, if that can still be read.
    pub async fn catalog_as_of(&self, ts: u64, deadline: Instant) -> Result<Arc<Catalog>> {
        let moment = kernel_sql::settings::Moment::Stamp(ts);
        let (_, kept) = self
            .resolve(&moment, kernel_host::clock::wall_us(), deadline)
            .await?;
        if let Some(kept) = kept {
            return self.catalog_of(&kept, deadline).await;
        }
        // No snapshot has so many erasures.
        let key = (ts, u64::MAX);
        if let Some(catalog) = self.caches.catalogues.borrow_mut().get(&key) {
            return Ok(Arc::clone(catalog));
        }
        let catalog = self.catalog_at(ts, deadline).await?;
        self.caches
            .catalogues
            .borrow_mut()
            .put(key, Arc::clone(&catalog));
        Ok(catalog)
    }

    /// The number of partitions under the catalogue of an earlier time.
    pub fn partitions_in(&self, then: &Catalog) -> u32 {
        then.layout()
            .map_or(self.cluster.config.partitions, |own| own.partitions)
    }

    /// Splits garbage, which was listed before this call, into what some whole moment sees and the rest.
    pub async fn split_garbage(
        &self,
        garbage: Vec<Garbage>,
        deadline: Instant,
    ) -> Result<(Vec<Garbage>, Vec<Garbage>)> {
        let list = self.kept(deadline).await?;
        list.require_stamps()?;
        self.caches
            .storage
            .borrow_mut()
            .retain(|ts, _| list.at(*ts).is_some());
        let whole = list.moments.iter().filter(|kept| kept.is_whole);
        let mut seen = Vec::new();
        for ts in whole.filter_map(|kept| kept.stamp) {
            let known = self.caches.storage.borrow().get(&ts).cloned();
            let storage = match known {
                Some(storage) => storage,
                None => Rc::new(self.catalog_at(ts, deadline).await?.storage()),
            };
            self.caches
                .storage
                .borrow_mut()
                .insert(ts, Rc::clone(&storage));
            seen.push(storage);
        }
        let is_seen = |own: &Garbage| seen.iter().any(|ids| ids.contains(&(own.table, own.index)));
        Ok(garbage.into_iter().partition(is_seen))
    }
}
