//! One event loop's way to the registry of branches, and what it remembers of their bases.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use lru::LruCache;
use tokio::time::Instant;

use super::Snapshots;
use super::kept::bounds;
use kernel_base::branch::Branch;
use kernel_base::branch::reads::ReadLog;
use kernel_base::branch::registry::{Kind, Mark, Record};
use kernel_base::error::Result;
use kernel_base::transaction::{Budget, Store};
use kernel_host::tasks::unbox;
use kernel_replication::txn_manager::{Body, Isolation, Job, may_pass};
use kernel_sql::catalog::Catalog;
use kernel_sql::exec::branch::{Base, OwnObjects};

const BASES_CACHED: NonZeroUsize = NonZeroUsize::new(16).unwrap();
const RETRY_PAUSE: Duration = Duration::from_millis(2);

pub struct Branches {
    snapshots: Rc<Snapshots>,
    /// By schema version.
    bases: RefCell<LruCache<u64, Rc<SharedBase>>>,
    /// The branches that this loop is a registered reader of, by the reader's id.
    pub readers: RefCell<BTreeMap<u64, (Branch, Arc<ReadLog>)>>,
}

/// A branch's catalogue, and the trunk's of the same version.
pub(super) type Catalogues = (Arc<Catalog>, Arc<Catalog>);

/// The branches of one schema version share their catalogue, and so their plans, until they run DDL.
pub struct SharedBase {
    pub base: Arc<Base>,
    newest: RefCell<Option<Catalogues>>,
}

/// The partitions that a transaction may read at a snapshot.
#[derive(Clone, Copy)]
pub enum Reach {
    Registry,
    All,
}

/// Work with a boxed result, so that the transaction manager is compiled once for all of it.
type AnyWork = dyn Fn(&mut dyn Store, Budget) -> Result<Box<dyn Any + Send>> + Send + Sync;

struct Work(Arc<AnyWork>);

impl Body for Work {
    type Output = Box<dyn Any + Send>;

    fn writes(&self) -> bool {
        true
    }

    fn run(&self, store: &mut dyn Store, budget: Budget) -> Result<Self::Output> {
        self.0(store, budget)
    }
}

impl Branches {
    pub(super) fn new(snapshots: &Rc<Snapshots>) -> Rc<Self> {
        Rc::new(Self {
            snapshots: Rc::clone(snapshots),
            bases: RefCell::new(LruCache::new(BASES_CACHED)),
            readers: RefCell::default(),
        })
    }

    /// Runs `work` as a transaction at READ COMMITTED. It may run several times.
    pub async fn transact<T: Send + 'static>(
        &self,
        (reach, deadline): (Reach, Instant),
        work: impl Fn(&mut dyn Store, Budget) -> Result<T> + Send + Sync + 'static,
    ) -> Result<T> {
        let work: Arc<AnyWork> = Arc::new(move |store, budget| Ok(Box::new(work(store, budget)?)));
        self.transact_any(reach, deadline, work).await.map(unbox)
    }

    fn transact_any(
        &self,
        reach: Reach,
        deadline: Instant,
        work: Arc<AnyWork>,
    ) -> LocalBoxFuture<'_, Result<Box<dyn Any + Send>>> {
        Box::pin(async move {
            let bounds = bounds(deadline);
            let last = match reach {
                Reach::Registry => 1,
                Reach::All => self.snapshots.cluster.placement.partitions(),
            };
            loop {
                let job = Job {
                    body: Work(Arc::clone(&work)),
                    scope: (1..=last).collect(),
                    read_only: false,
                    bounds: bounds.clone(),
                };
                let mut txn = self.snapshots.txns.begin(0);
                let done = match txn.run(job, Isolation::ReadCommitted).await {
                    Ok(output) => txn.commit(&[], &bounds).await.map(|_| output),
                    Err(error) => {
                        drop(txn);
                        Err(error)
                    }
                };
                if !done.as_ref().is_err_and(may_pass) || Instant::now() >= deadline {
                    return done;
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        })
    }

    pub async fn find(&self, name: &str, deadline: Instant) -> Result<Record> {
        let name = name.to_owned();
        (self.transact((Reach::Registry, deadline), move |store, _| {
            Record::find(&name, store)
        }))
        .await
    }

    /// Stores [`Mark::Locks`] before a program's first lock, in a transaction of its own. The mark
    /// therefore outlives a rollback, and a node that loses its log of reads.
    pub async fn mark_locks(&self, branch: Branch, deadline: Instant) -> Result<()> {
        let log = ReadLog::find(branch).filter(|log| !log.is_marked.load(Ordering::Relaxed));
        let Some(log) = log else {
            return Ok(());
        };
        let mark = move |store: &mut dyn Store, _| Mark::Locks.set(branch, store);
        self.transact((Reach::Registry, deadline), mark).await?;
        log.is_marked.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// True once the branch is merged, dropped or replaced.
    pub async fn has_ended(&self, branch: Branch, deadline: Instant) -> Result<bool> {
        let has_ended = move |store: &mut dyn Store, _| {
            let (key, slot) = branch.marker(0);
            let marker = store.get(&key, slot)?;
            Ok(branch.check_marker(marker.as_deref()).is_err())
        };
        self.transact((Reach::Registry, deadline), has_ended).await
    }

    /// The open or the ended branches.
    pub async fn list(&self, kind: Kind, deadline: Instant) -> Result<Vec<Record>> {
        (self.transact((Reach::Registry, deadline), move |store, _| {
            kind.records(store)
        }))
        .await
    }

    /// `today` is a catalogue of the trunk.
    pub async fn base(
        &self,
        record: &Record,
        today: Arc<Catalog>,
        deadline: Instant,
    ) -> Result<Rc<SharedBase>> {
        if let Some(known) = self.bases.borrow_mut().get(&record.schema_version) {
            return Ok(Rc::clone(known));
        }
        let then = if today.version == record.schema_version {
            today
        } else {
            self.snapshots
                .catalog_at(record.branch.stamp, deadline)
                .await?
        };
        let (base, newest) = (Arc::new(Base::new(then)?), RefCell::default());
        let shared = Rc::new(SharedBase { base, newest });
        self.bases
            .borrow_mut()
            .put(record.schema_version, Rc::clone(&shared));
        Ok(shared)
    }
}

impl SharedBase {
    /// `earlier` is what the branch had before.
    pub(super) fn catalog(
        &self,
        today: Arc<Catalog>,
        own: &OwnObjects,
        earlier: Option<Catalogues>,
    ) -> Catalogues {
        let after = |earlier: &Option<Catalogues>| {
            let earlier = earlier.as_ref().map(|(own, trunk)| (&**own, &**trunk));
            (
                Arc::new(self.base.catalog(&today, own, earlier)),
                Arc::clone(&today),
            )
        };
        if !own.is_empty() {
            return after(&earlier);
        }
        let mut newest = self.newest.borrow_mut();
        let current = newest
            .clone()
            .filter(|(own, _)| own.version == today.version);
        let current = current.unwrap_or_else(|| after(&newest));
        newest.insert(current).clone()
    }
}
