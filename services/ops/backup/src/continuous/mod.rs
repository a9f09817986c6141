//! A continuous backup: a stream of changes, and a new backup from time to time.
//!
//! Three tasks share the store's lock. The first stores the changes (`stream`), and `tasks` has the
//! others. After a failure the command opens the store again, and continues after its last segment. It
//! does the same after a kill, so it has no state of its own.

mod stream;
mod tasks;

use std::sync::Arc;
use std::time::Duration;

use dbos_operation::{Interrupts, Result, Servers, TRY_AGAIN, notify};
use futures::future::LocalBoxFuture;
use kernel_api::records::changes::Subscription;
use tokio::time::sleep;

use crate::create::{CreateOptions, Created};
use crate::ownership::Claimant;
use crate::segments::{self, Header, SegmentId};
use crate::session::Session;
use crate::store::{Location, Store, new_holder};
use crate::watch::{self, Status};
use crate::{Catalogues, manifest};
pub use stream::Coverage;
use stream::{ROUND, Reader, Stream};
use tasks::{Base, Tasks};

const RETRY_PAUSE: Duration = Duration::from_secs(2);
const DEFAULT_AGE_MAX: Duration = Duration::from_secs(60);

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
            self.location.refuse_remote()?;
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
                    self.options.without_branches,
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
        let Continuous {
            target, location, ..
        } = *self.settings;
        let holder = new_holder()?;
        // This checks the cluster and the role before the store is created.
        Session::open(target)
            .await?
            .run(kernel_api::records::Step::Cut, &[])
            .await?;
        loop {
            let failure = match self.attempt(&holder).await {
                Ok(Some(stopped)) => return stopped,
                Ok(None) => continue,
                Err(failure) => failure,
            };
            if !(self.has_started || location.is_bucket() && failure.code == TRY_AGAIN) {
                // A restored copy has the original's watch. A second command must not disturb the first.
                if failure.code != TRY_AGAIN {
                    let _ =
                        watch::record(target, &location.absolute()?, None, Some(&failure)).await;
                }
                return Err(failure);
            }
            let pause = async {
                self.status.report(None, Some(&failure)).await;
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
    async fn attempt(&mut self, holder: &str) -> Result<Option<Result<i64>>> {
        let mut store = Store::create(self.settings.location)?;
        self.status.registered_as.clone_from(&store.canonical);
        self.status.covered = None;
        let claimant = Claimant::read(self.settings.target).await?;
        self.status.witness = claimant.witness(&store)?.map(|(stamp, _)| stamp);
        claimant.check(&store)?;
        claimant.claim(&mut store, holder)?;
        self.status.report(Some(&store), None).await;
        let store = Arc::new(store);
        let ended = self.follow(&store).await;
        // Retention may still be deleting chunks that the next backup would reuse.
        while Arc::strong_count(&store) > 1 {
            sleep(ROUND).await;
        }
        ended
    }

    async fn follow(&mut self, store: &Arc<Store>) -> Result<Option<Result<i64>>> {
        let mut session = Session::open(self.settings.target).await?;
        let (next, header, base) = match self.resume(store) {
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
        let tasks = Tasks::new(self.settings, store, Coverage::new(next), base);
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
            failure = tasks.report(&mut self.status) => return Err(failure),
            () = self.interrupts.recv() => {
                let stop = tasks.stop(stream, &mut self.status);
                return Ok(Some(self.interrupts.during(stop).await));
            }
        }
        self.lost = Some(next.stream);
        notify(
            "warning: the nodes no longer have the changes that come next; starting over with a new backup",
        );
        Ok(None)
    }

    /// The next segment of the newest backup's stream, its header, and that backup.
    fn resume(&mut self, store: &Store) -> Result<Option<(SegmentId, Header, Option<Base>)>> {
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
        Ok(Some((last.next(), header, Base::of(&backup))))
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
