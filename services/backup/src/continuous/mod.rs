//! A continuous backup: a stream of changes, and a new backup from time to time.
//!
//! Three tasks share the store's lock. The first stores the changes (`stream`). The second takes the
//! backups that a restore starts from, and applies the retention. The third copies erasures, and reports
//! to the cluster. After a failure the command opens the store again, and continues after its last
//! segment. It does the same after a kill, so it has no state of its own.

mod stream;

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dbos_operation::{Failure, Interrupts, Result, Servers, TRY_AGAIN, notify};
use futures::future::LocalBoxFuture;
use kernel_api::records::changes::Subscription;
use tokio::time::{sleep, timeout};

use crate::create::{self, CreateOptions, Created};
use crate::prune::prune_locked;
use crate::segments::{self, Header, SegmentId};
use crate::session::Session;
use crate::store::{Location, Store, new_owner};
use crate::watch::Status;
use crate::{Catalogues, erasures, manifest, ownership};
pub use stream::Coverage;
use stream::{ROUND, Reader, Stream};

const RETRY_PAUSE: Duration = Duration::from_secs(2);
const BACKUP_RETRY_PAUSE: Duration = Duration::from_secs(30);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const DEFAULT_AGE_MAX: Duration = Duration::from_secs(60);
/// For storing the last changes after a signal.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// The settings of a continuous backup. It needs a superuser.
#[derive(Clone, Copy)]
pub struct Continuous<'a> {
    pub target: &'a dyn Servers,
    pub location: Location<'a>,
    pub options: CreateOptions,
    /// The time between two backups.
    pub interval: Duration,
    pub catalogues: &'a dyn Catalogues,
    pub on_backup: &'a dyn Fn(Created),
}

/// What outlasts one opening of the store.
struct Runner<'a> {
    settings: &'a Continuous<'a>,
    interrupts: Interrupts,
    reader: Reader,
    status: Status<'a>,
    /// The stream that the nodes cannot continue.
    lost: Option<u64>,
    /// Before this, a failure is a mistake in the command.
    has_started: bool,
}

impl Continuous<'_> {
    /// Runs until a signal arrives. Returns the last stamp that the store covers.
    pub fn run(&self) -> LocalBoxFuture<'_, Result<i64>> {
        Box::pin(async move {
            let name = self.location.absolute()?;
            // Two machines may each have a directory of this name.
            let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
            let subscription = Subscription {
                reader: format!("{}:{name}", host.trim()),
                stored: Vec::new(),
            };
            let runner = Runner {
                settings: self,
                interrupts: Interrupts::listen()?,
                reader: Reader {
                    subscription,
                    unconfirmed: None,
                },
                status: Status::new(
                    self.target,
                    name,
                    self.options.age_max.unwrap_or(DEFAULT_AGE_MAX),
                ),
                lost: None,
                has_started: false,
            };
            runner.run().await
        })
    }
}

impl Runner<'_> {
    async fn run(mut self) -> Result<i64> {
        let (
            Continuous {
                target, location, ..
            },
            owner,
        ) = (*self.settings, new_owner()?);
        // This checks the cluster and the role before the store is created.
        Session::open(target)
            .await?
            .run(kernel_api::records::Step::Cut, &[])
            .await?;
        loop {
            let failure = match self.attempt(&owner).await {
                Ok(Some(stopped)) => return stopped,
                Ok(None) => continue,
                Err(failure) => failure,
            };
            if !(self.has_started || location.is_bucket() && failure.code == TRY_AGAIN) {
                return Err(failure);
            }
            let pause = async {
                self.status.report(Some(failure.message)).await;
                // The nodes keep buffering only while the subscription is renewed.
                if let Ok(mut session) = Session::open(target).await {
                    let _ = self.reader.subscribe(&mut session).await;
                }
                sleep(RETRY_PAUSE).await;
                Ok(())
            };
            self.interrupts.during(pause).await?;
        }
    }

    /// Returns the command's result after a signal, and none if the stream is lost.
    async fn attempt(&mut self, owner: &str) -> Result<Option<Result<i64>>> {
        let store = Arc::new(Store::for_writing_as(self.settings.location, owner)?);
        self.status.registered_as.clone_from(&store.canonical);
        let witness = ownership::witness(self.settings.target, &store).await?;
        self.status.witness = witness.map(|(stamp, _)| stamp);
        if let Some((_, false)) = witness {
            return Err(ownership::foreign(&store));
        }
        let ended = self.follow(&store).await;
        // Retention may still be deleting chunks that the next backup would reuse.
        while Arc::strong_count(&store) > 1 {
            sleep(ROUND).await;
        }
        ended
    }

    async fn follow(&mut self, store: &Arc<Store>) -> Result<Option<Result<i64>>> {
        let mut session = Session::open(self.settings.target).await?;
        let (next, header, backed_up) = match self.resume(store) {
            Ok(Some(resumed)) => resumed,
            Err(failure) if failure.code == TRY_AGAIN || self.reader.unconfirmed.is_some() => {
                return Err(failure);
            }
            other => {
                if let Err(failure) = other {
                    notify(format!(
                        "warning: {failure}; starting over with a new backup"
                    ));
                }
                let positions = self.reader.ends(&mut session).await?;
                (
                    new_stream(store)?,
                    Header {
                        positions,
                        ..Header::default()
                    },
                    None,
                )
            }
        };
        self.has_started = true;
        let tasks = Tasks {
            settings: self.settings,
            store,
            coverage: Coverage::new(next),
            backed_up: Cell::new(backed_up),
            failure: RefCell::default(),
        };
        let stream = Stream {
            session,
            store,
            reader: &mut self.reader,
            coverage: &tasks.coverage,
            header,
            changes: Vec::new(),
        };
        let mut stream = std::pin::pin!(stream.run());
        tokio::select! {
            lost = &mut stream => lost?,
            never = tasks.take_backups() => match never {},
            never = tasks.report(&mut self.status) => match never {},
            () = self.interrupts.recv() => return Ok(Some(tasks.stop(stream).await)),
        }
        self.lost = Some(next.stream);
        notify(
            "warning: the nodes no longer have the changes that come next; starting over with a new backup",
        );
        Ok(None)
    }

    /// The next segment of the newest backup's stream, its header, and the stamp of that backup.
    fn resume(&mut self, store: &Store) -> Result<Option<(SegmentId, Header, Option<i64>)>> {
        // Another command may have continued the stream meanwhile.
        if let Some((id, _)) = self.reader.unconfirmed
            && segments::last(store, id.stream)?.map(SegmentId::next) != Some(id)
        {
            self.reader.unconfirmed = None;
        }
        self.reader.confirm(store)?;
        let Some(&number) = store.numbers()?.last() else {
            return Ok(None);
        };
        let backup = manifest::Reader::open(store, number)?.summary;
        let Some(continued) = backup
            .continued
            .filter(|own| self.lost < Some(own.first.stream))
        else {
            return Ok(None);
        };
        let last = segments::last(store, continued.first.stream)?.unwrap_or(continued.first);
        let segment = last.load(store)?;
        let header = Header {
            previous: segment.checksum,
            ..segment.header
        };
        Ok(Some((last.next(), header, Some(backup.stamp))))
    }
}

/// A stream is named by its start, so that no name is used twice even if files are lost.
fn new_stream(store: &Store) -> Result<SegmentId> {
    let unused = segments::streams(store)?
        .pop()
        .unwrap_or(0)
        .saturating_add(1);
    let stream = unused.max(chrono::Utc::now().timestamp_micros().unsigned_abs());
    Ok(SegmentId { stream, number: 0 })
}

/// The work beside one stream.
struct Tasks<'a> {
    settings: &'a Continuous<'a>,
    store: &'a Arc<Store>,
    coverage: Coverage,
    /// The stamp of the stream's newest backup. Without one, the stream restores nothing.
    backed_up: Cell<Option<i64>>,
    /// Of the last backup or retention.
    failure: RefCell<Option<String>>,
}

impl Tasks<'_> {
    async fn take_backups(&self) -> Infallible {
        let interval_us = self
            .settings
            .interval
            .as_micros()
            .try_into()
            .unwrap_or(i64::MAX);
        loop {
            let due = self
                .backed_up
                .get()
                .map_or(0, |stamp| stamp.saturating_add(interval_us));
            if self.coverage.stamp() < Some(due) {
                sleep(ROUND).await;
                continue;
            }
            let failure = self.take_backup().await.err();
            let pause = failure.as_ref().map_or(ROUND, |_| BACKUP_RETRY_PAUSE);
            self.failure.replace(failure.map(|own| own.message));
            sleep(pause).await;
        }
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
        let mut created = create::add(
            session,
            self.store,
            options,
            catalogues,
            Some(&self.coverage),
        )
        .await?;
        let mut retention = options.retention;
        // After a gap, the earlier stream may have commits that the cluster has lost.
        if self
            .backed_up
            .replace(Some(created.summary.stamp))
            .is_none()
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
        let pruned = tokio::task::spawn_blocking(prune)
            .await
            .map_err(Failure::new)?;
        let outcome = pruned.map(|pruned| created.pruned = pruned);
        on_backup(created);
        outcome
    }

    async fn report(&self, status: &mut Status<'_>) -> Infallible {
        let mut must_copy = false;
        loop {
            let mut failure = self.failure.borrow().clone();
            if self.coverage.has_purge.take() || must_copy {
                let copied = erasures::catch_up(self.settings.target, self.store).await;
                must_copy = copied.is_err();
                match copied {
                    Ok(newest_us) => status.erased_at_us = newest_us,
                    Err(own) => failure = Some(own.message),
                }
            }
            status.witness = self.backed_up.get().or(status.witness);
            status.stamp = self.backed_up.get().and(self.coverage.stamp());
            status.report(failure).await;
            let reported = Instant::now();
            while reported.elapsed() < REPORT_INTERVAL && !self.coverage.has_purge.get() {
                sleep(ROUND).await;
            }
        }
    }

    /// Stores all that was committed before the signal.
    async fn stop(&self, stream: impl Future<Output = Result<()>>) -> Result<i64> {
        self.backed_up.get().ok_or_else(Failure::interrupted)?;
        let covered = tokio::select! {
            lost = stream => lost.map(|()| None)?,
            covered = timeout(STOP_TIMEOUT, self.coverage.present()) => covered.ok(),
        };
        let covered = covered.ok_or_else(|| {
            Failure::with_code(TRY_AGAIN, "stopped before the last changes were stored")
        })?;
        erasures::catch_up(self.settings.target, self.store).await?;
        Ok(covered)
    }
}
