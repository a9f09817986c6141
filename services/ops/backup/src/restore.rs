//! Checks a backup, and then sends it to a new cluster.

use std::collections::HashSet;
use std::time::Duration;

use dbos_operation::{Failure, Progress, Result, Servers, notify};
use futures::future::LocalBoxFuture;
use indicatif::HumanBytes;
use kernel_api::records::{Erasure, Step};
use provenance::{forget, governance};

use crate::manifest::{Reader, Summary, time};
use crate::replay::Replay;
use crate::scan::{Piece, Scan};
use crate::session::Session;
use crate::store::{Location, Store, manifest_name};
use crate::timeline::{self, Wanted};
use crate::verify::check;
use crate::{Catalogues, erasures};

const PURGE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

pub struct Restored {
    pub summary: Summary,
    /// The restored stamp, if changes were added to the backup.
    pub to: Option<i64>,
    /// False if an earlier call had finished this restore.
    pub is_new: bool,
    /// The number of erasures after the backup, which the restore has repeated.
    pub erasures: usize,
}

/// Fills the new cluster `target`. It repeats the `known` erasures besides the store's. It needs a
/// superuser. Repeating it finishes an interrupted restore.
pub fn restore<'a>(
    target: &'a dyn Servers,
    location: Location<'a>,
    wanted: Wanted,
    known: &'a [Erasure],
    catalogues: &'a dyn Catalogues,
) -> LocalBoxFuture<'a, Result<Restored>> {
    Box::pin(async move {
        let store = Store::open(location)?;
        if let Some(to) = wanted.to {
            timeline::clock_warning(&store, to)?
                .into_iter()
                .for_each(notify);
        }
        let (number, to) = timeline::choose(&store, wanted)?;
        let session = Session::open(target).await?;
        let summary = check(&store, number, catalogues, &mut HashSet::new())?;
        erasures::after(&store, summary.stamp, known)?;
        let mut loader = Loader {
            session,
            store: &store,
            backup: &summary,
            id: summary.id.clone(),
            stamp: to.unwrap_or(summary.stamp),
            replay: None,
        };
        if let Some(to) = to {
            loader.replay = Some(Replay::new(&store, number, to, catalogues)?);
            loader.id = store.checksum(format!("{} {to}", summary.id).as_bytes());
            // An age, or the end of a growing stream, is another moment in the next run.
            notify(format!("the exact moment is --to {}", time(to)));
        }
        let (is_new, erasures) = loader.send(Some(known), catalogues).await?;
        if erasures > 0 {
            purge_erased(target).await?;
        }
        Ok(Restored {
            summary,
            to,
            is_new,
            erasures,
        })
    })
}

/// What [`restore_and_compare`] has found.
pub struct Compared {
    pub summary: Summary,
    /// The keys and values that match the backup's checksum. `None` if it has no checksum.
    pub records: Option<u64>,
    /// A real restore would also add changes, or repeat erasures.
    pub has_more: bool,
}

/// Fills the temporary cluster `target` with exactly the snapshot of one backup, reads it back, and
/// compares it with the checksum that was taken at the backup. The default is the newest.
pub fn restore_and_compare<'a>(
    target: &'a dyn Servers,
    location: Location<'a>,
    number: Option<u32>,
    catalogues: &'a dyn Catalogues,
) -> LocalBoxFuture<'a, Result<Compared>> {
    Box::pin(async move {
        let store = Store::open(location)?;
        let (number, to) = timeline::choose(&store, Wanted { number, to: None })?;
        let summary = Reader::open(&store, number)?.finish()?.summary;
        let loader = Loader {
            session: Session::open(target).await?,
            store: &store,
            backup: &summary,
            id: summary.id.clone(),
            stamp: summary.stamp,
            replay: None,
        };
        loader.send(None, catalogues).await?;
        let _progress = Progress::start("comparing the restored rows");
        let mut session = Session::open(target).await?;
        let scan = Scan::start(&mut session, catalogues).await?;
        let found = scan.run(&mut |_: Piece<'_>| Ok(())).await?;
        if let Some(expected) = summary.checksum.filter(|expected| *expected != found) {
            let cause = format!(
                "restores {} keys that do not match the checksum of the {} that were backed up",
                found.records, expected.records
            );
            return Err(store.damaged(&manifest_name(number), &cause));
        }
        Ok(Compared {
            records: summary.checksum.map(|checksum| checksum.records),
            has_more: to.is_some() || !erasures::after(&store, summary.stamp, &[])?.is_empty(),
            summary,
        })
    })
}

/// The erased values were never visible, but they have passed through the nodes' files.
async fn purge_erased(target: &dyn Servers) -> Result<()> {
    let mut session = governance::Session::open(target).await?;
    let progress = Progress::start("purging erased values");
    let report = forget::purge_nodes(&mut session, PURGE_TIMEOUT, &progress).await?;
    progress.finish();
    report.obstacle().map_or(Ok(()), |cause| {
        let message =
            format!("the backup is restored, but files still hold erased values: {cause}");
        Err(Failure::new(message).hint("run the same command again"))
    })
}

/// The restore of one moment.
struct Loader<'a> {
    session: Session<'a>,
    store: &'a Store,
    backup: &'a Summary,
    /// Identifies the moment, so that the cluster refuses to finish with another.
    id: String,
    stamp: i64,
    replay: Option<Replay>,
}

impl Loader<'_> {
    /// Returns false if an earlier command has finished this restore, and the number of erasures.
    /// Without `known`, it repeats no erasure.
    async fn send(
        mut self,
        known: Option<&[Erasure]>,
        catalogues: &dyn Catalogues,
    ) -> Result<(bool, usize)> {
        let store = self.store;
        let stamp = self.stamp;
        let erasures =
            || known.map_or(Ok(Vec::new()), |known| erasures::after(store, stamp, known));
        let manifest = Reader::open(self.store, self.backup.number)?;
        let catalogue = match &self.replay {
            Some(replay) => replay.catalogue.clone(),
            None => manifest.catalogue.load(self.store)?,
        };
        let next_id = i64::from(catalogues.next_id(&catalogue).map_err(Failure::new)?);
        let begun = self
            .session
            .run(Step::BeginRestore, &[&self.id, &next_id])
            .await?;
        if begun.get("finished") {
            return Ok((false, erasures()?.len()));
        }
        let progress = Progress::start("restoring");
        self.send_rows(manifest, &progress).await?;
        progress.update("committing the catalogue");
        self.session.register(self.backup.stamp, self.store).await?;
        // The original cluster may have added an erasure while the rows were loading.
        let erasures = erasures()?;
        let json = serde_json::json!(erasures).to_string();
        self.session
            .run(Step::FinishRestore, &[&self.id, &catalogue, &json])
            .await?;
        Ok((true, erasures.len()))
    }

    async fn send_rows(&mut self, mut manifest: Reader<'_>, progress: &Progress) -> Result<()> {
        let (total, mut sent) = (HumanBytes(self.backup.bytes), 0);
        let mut load = async |chunks: Vec<Vec<u8>>| -> Result<HumanBytes> {
            for records in chunks {
                self.session
                    .run(Step::RestoreRows, &[&self.id, &records])
                    .await?;
                sent += records.len() as u64;
            }
            Ok(HumanBytes(sent))
        };
        while let Some(chunk) = manifest.next_chunk()? {
            let records = chunk.load(self.store)?;
            load(match &mut self.replay {
                Some(replay) => replay.unchanged(&records)?,
                None => vec![records],
            })
            .await?;
            progress.update(format!(
                "restoring: {} of {total}",
                HumanBytes(manifest.summary.bytes)
            ));
        }
        if manifest.summary.id != self.backup.id {
            return Err(self.store.damaged(
                &manifest_name(self.backup.number),
                "has changed during the restore",
            ));
        }
        if let Some(mut replay) = self.replay.take() {
            while let Some(chunks) = replay.changed()? {
                progress.update(format!(
                    "restoring changed rows: {} in all",
                    load(chunks).await?
                ));
            }
            load(replay.finish()).await?;
        }
        Ok(())
    }
}
