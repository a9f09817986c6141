//! The work beside a stream of changes.
//!
//! One task takes the backups that a restore starts from, applies the retention, and reads the newest
//! backup and its segments back. Damage makes it take a new backup at once. The other task copies
//! erasures, and reports to the cluster.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Result, TRY_AGAIN, notify};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::stream::ROUND;
use super::{Continuous, Coverage};
use crate::chain::{self, Damage};
use crate::manifest::Summary;
use crate::prune::prune_locked;
use crate::segments::{self, SegmentId};
use crate::session::Session;
use crate::store::{Store, manifest_name};
use crate::watch::Status;
use crate::{create, erasures};

const BACKUP_RETRY_PAUSE: Duration = Duration::from_secs(30);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// After a check of the chain, the task rests this many times as long as the check took.
const CHECK_REST_FACTOR: u32 = 100;
const CHECK_REST_MIN: Duration = Duration::from_secs(10);
/// After a signal, the command gives up when it has stored no segment for so long.
const STOP_SILENCE_MAX: Duration = Duration::from_secs(20);
/// It then reads the chain back for at most so long.
const STOP_CHECK_MAX: Duration = Duration::from_secs(10);

/// The newest backup of the stream.
#[derive(Clone, Copy)]
pub struct Base {
    number: u32,
    stamp: i64,
    first: SegmentId,
}

impl Base {
    pub fn of(backup: &Summary) -> Option<Self> {
        Some(Self {
            number: backup.number,
            stamp: backup.stamp,
            first: backup.continued?.first,
        })
    }
}

pub struct Tasks<'a> {
    settings: &'a Continuous<'a>,
    store: &'a Arc<Store>,
    pub coverage: Coverage,
    /// Without an intact one, the stream restores nothing.
    base: Cell<Option<Base>>,
    /// Of the last backup, retention or check.
    failure: RefCell<Option<Failure>>,
    /// What the next report passes on.
    damage: RefCell<Vec<Damage>>,
    has_pruned: Cell<bool>,
    /// Ends a check on its thread.
    is_dropped: Arc<AtomicBool>,
}

impl Drop for Tasks<'_> {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::Relaxed);
    }
}

impl<'a> Tasks<'a> {
    pub fn new(
        settings: &'a Continuous<'a>,
        store: &'a Arc<Store>,
        coverage: Coverage,
        base: Option<Base>,
    ) -> Self {
        Self {
            settings,
            store,
            coverage,
            base: base.into(),
            failure: RefCell::default(),
            damage: RefCell::default(),
            has_pruned: false.into(),
            is_dropped: Arc::default(),
        }
    }

    pub async fn take_backups(&self) -> Infallible {
        let interval_us = self.settings.interval.as_micros();
        let interval_us = interval_us.try_into().unwrap_or(i64::MAX);
        let mut check_at = Instant::now();
        loop {
            let base = self.base.get();
            let due = base.map_or(0, |base| base.stamp.saturating_add(interval_us));
            let covered = self.coverage.stamp();
            if covered >= Some(due) {
                let failure = self.take_backup().await.err();
                let pause = failure.as_ref().map_or(ROUND, |_| BACKUP_RETRY_PAUSE);
                self.failure.replace(failure);
                check_at = check_at.max(Instant::now() + CHECK_REST_MIN);
                sleep(pause).await;
            } else if let Some((base, covered)) = base.zip(covered)
                && Instant::now() >= check_at
            {
                let started = Instant::now();
                // If the store cannot be read just now, the stream reports that.
                let rest = match self.check_chain(base, covered).await {
                    Ok(None) => started.elapsed() * CHECK_REST_FACTOR,
                    Ok(Some(damage)) => {
                        notify(format!("warning: {}; taking a new backup", damage.message));
                        self.note(damage);
                        Duration::ZERO
                    }
                    Err(_) => BACKUP_RETRY_PAUSE,
                };
                check_at = Instant::now() + rest.max(CHECK_REST_MIN);
            } else {
                sleep(ROUND).await;
            }
        }
    }

    async fn check_chain(&self, base: Base, covered: i64) -> Result<Option<Damage>> {
        let store = Arc::clone(self.store);
        let stop = Arc::clone(&self.is_dropped);
        let check = move || chain::check(&store, base.number, covered, &stop);
        spawn_blocking(check).await.map_err(Failure::new)?
    }

    fn note(&self, damage: Damage) {
        self.base.set(None);
        self.damage.borrow_mut().push(damage);
    }

    async fn take_backup(&self) -> Result<()> {
        let Continuous {
            target,
            options,
            catalogues,
            on_backup,
            ..
        } = *self.settings;
        let session = Session::open(target).await?;
        let stream = Some(&self.coverage);
        let mut created = create::add(session, self.store, options, catalogues, stream).await?;
        let mut retention = options.retention;
        // After a gap, the earlier stream may have commits that the cluster has lost.
        if self.base.replace(Base::of(&created.summary)).is_none()
            && let Some(retention) = &mut retention
        {
            retention.count = retention.count.max(2);
        }
        // `dbos forget` skips a store until its first manifest is there.
        self.coverage.has_purge.set(true);
        let store = Arc::clone(self.store);
        let prune = move || {
            retention
                .map(|retention| prune_locked(&store, retention))
                .transpose()
        };
        let pruned = spawn_blocking(prune).await.map_err(Failure::new)?;
        self.has_pruned.set(true);
        let outcome = pruned.map(|pruned| created.pruned = pruned);
        on_backup(created);
        outcome
    }

    /// Returns when the command must open the store again, as after a takeover.
    pub async fn report(&self, status: &mut Status<'_>) -> Failure {
        let mut must_copy = false;
        loop {
            if let Err(failure) = self.check_store() {
                return failure;
            }
            let mut failure = None;
            if self.coverage.has_purge.take() || must_copy {
                let copied = erasures::catch_up(self.settings.target, self.store).await;
                must_copy = copied.is_err();
                match copied {
                    Ok(newest_us) => status.erased_at_us = newest_us,
                    Err(cause) => failure = Some(cause),
                }
            }
            self.send_status(status, failure).await;
            let reported = Instant::now();
            while reported.elapsed() < REPORT_INTERVAL && !self.coverage.has_purge.get() {
                sleep(ROUND).await;
            }
        }
    }

    /// What a few requests can tell: the store is still this cluster's, and has the backup.
    fn check_store(&self) -> Result<()> {
        self.store.check_owner()?;
        if let Some(Base { number, .. }) = self.base.get()
            && !self.store.numbers()?.contains(&number)
        {
            return Err(self.store.damaged(&manifest_name(number), "is missing"));
        }
        Ok(())
    }

    async fn send_status(&self, status: &mut Status<'_>, failure: Option<Failure>) {
        let failure = failure.or_else(|| self.failure.borrow().clone());
        let base = self.base.get();
        status.witness = base.map(|base| base.stamp).or(status.witness);
        status.covered = base.map(|base| base.number).zip(self.coverage.stamp());
        status.damage.extend(self.damage.take());
        status.has_pruned |= self.has_pruned.take();
        status.report(Some(self.store), failure.as_ref()).await;
    }

    /// Stores all that was committed before the signal, and checks that the store has it.
    pub async fn stop(
        &self,
        stream: impl Future<Output = Result<()>>,
        status: &mut Status<'_>,
    ) -> Result<i64> {
        let Some(base) = self.base.get() else {
            if !self.damage.borrow().is_empty() {
                self.send_status(status, None).await;
            }
            return Err(Failure::interrupted()
                .hint("no backup covers the latest changes; run the same command again"));
        };
        let covered = tokio::select! {
            lost = stream => lost.map(|()| None)?,
            covered = self.present_unless_silent() => covered,
        };
        let covered = covered.ok_or_else(|| {
            Failure::with_code(TRY_AGAIN, "stopped before the last changes were stored")
        })?;
        self.check_store()?;
        segments::check_listed(self.store, base.first, self.coverage.next.get().number)?;
        erasures::catch_up(self.settings.target, self.store).await?;
        let checked = self.check_at_stop(base, covered).await;
        self.send_status(status, None).await;
        checked.map(|()| covered)
    }

    async fn check_at_stop(&self, base: Base, covered: i64) -> Result<()> {
        let Ok(checked) = timeout(STOP_CHECK_MAX, self.check_chain(base, covered)).await else {
            notify("only a part of the store was read back; `dbos backup verify` reads all of it");
            return Ok(());
        };
        let Some(damage) = checked? else {
            return Ok(());
        };
        let failure = Failure::new(&damage.message);
        self.note(damage);
        Err(failure.hint("run the same command again, which takes a new backup"))
    }

    async fn present_unless_silent(&self) -> Option<i64> {
        let mut present = std::pin::pin!(self.coverage.present());
        loop {
            let next = self.coverage.next.get();
            match timeout(STOP_SILENCE_MAX, &mut present).await {
                Ok(stamp) => return Some(stamp),
                Err(_) if self.coverage.next.get() == next => return None,
                Err(_) => {}
            }
        }
    }
}
