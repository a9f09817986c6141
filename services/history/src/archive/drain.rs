//! Copies the change feed into the archive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use tokio::task::block_in_place;

use super::append::append;
use super::columns::{Text, keep, numbers, raw_bytes, schema};
use super::directory::{Cursor, Manifest};
use super::fetch::{column, to_batch};
use super::segment::{FEED, RAW_BYTES_FULL};
use super::setup::{Admin, is_on, not_ready};
use crate::error::SqlState;

const PAGE_EVENTS_FIRST: i32 = 256;
const PAGE_EVENTS_MAX: i32 = 8192;
const PAGE_BYTES: usize = 8 << 20;
/// A node that hangs must not keep the directory locked.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// Archives at least the events that exist now, and counts them in `drained`.
pub async fn drain(admin: &Admin, drained: &AtomicUsize) -> Result<()> {
    let mut goals = BTreeMap::new();
    loop {
        // H2: an erasure waits for the events that this round reads.
        let mut writer = admin.writer().await?;
        let partitions = in_time(admin.partitions(&writer.manifest)).await?;
        let off = not_ready("the archive is off: it was disabled, or another cluster feeds it");
        ensure!(
            is_on(&partitions),
            off.hint("`dbos history enable` lets this cluster feed it")
        );
        in_time(admin.capture_jobs()).await?;
        for partition in &partitions {
            let behind = not_ready(format!(
                "the archive is ahead of partition {}",
                partition.id
            ))
            .hint("if the nodes' files were replaced, run `dbos history disable` and `enable`");
            ensure!(
                writer.manifest.position(partition.id) <= partition.last,
                behind
            );
            goals.entry(partition.id).or_insert(partition.last);
        }
        if !pending(&writer.manifest, &goals).is_empty() {
            let events = read(admin, &mut writer.manifest, &goals).await?;
            let count = events.num_rows();
            block_in_place(|| append(&mut writer, events).and_then(|()| writer.commit()))?;
            drained.fetch_add(count, Ordering::Relaxed);
        }
        // H1: only now may the kernel remove the events.
        in_time(admin.acknowledge(&writer.manifest, &partitions)).await?;
        if pending(&writer.manifest, &goals).is_empty() {
            let name = Some(admin.session.database.clone());
            if writer.manifest.database_name != name {
                writer.manifest.database_name = name;
                block_in_place(|| writer.commit())?;
            }
            return Ok(());
        }
    }
}

pub async fn in_time<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    let response = tokio::time::timeout(RESPONSE_TIMEOUT, request).await;
    response.context("the cluster does not respond")?
}

/// The partitions that have not reached their goal, the one with the oldest events first.
fn pending(manifest: &Manifest, goals: &BTreeMap<i32, i64>) -> Vec<i32> {
    let behind = goals
        .iter()
        .filter(|(id, goal)| manifest.position(**id) < **goal);
    let mut ids: Vec<i32> = behind.map(|(id, _)| *id).collect();
    ids.sort_by_key(|id| manifest.cursors.get(id).map(|cursor| cursor.at));
    ids
}

/// Reads up to a segment of this database's events, and advances the cursors in memory.
async fn read(
    admin: &Admin,
    manifest: &mut Manifest,
    goals: &BTreeMap<i32, i64>,
) -> Result<RecordBatch> {
    let (mut pages, mut bytes, mut limit) = (Vec::new(), 0, PAGE_EVENTS_FIRST);
    let tables = in_time(own_tables(admin)).await?;
    let former = manifest.database_name.clone();
    let namesake = in_time(database_named(admin, former.as_deref())).await?;
    while let Some(&id) = pending(manifest, goals)
        .first()
        .filter(|_| bytes < RAW_BYTES_FULL)
    {
        let page = in_time(page(admin, id, manifest.position(id), &mut limit)).await?;
        let last = page.num_rows().checked_sub(1);
        let last = last.with_context(|| format!("the feed of partition {id} ends too early"))?;
        let [position, at] = ["position", "at"].map(|name| numbers(&page, name)[last]);
        manifest.cursors.insert(id, Cursor { position, at });
        bytes += raw_bytes(&page);
        let database = Text::of(&page, "database_name");
        let oids = numbers(&page, "table_oid");
        // An event has the name that its database had then. Another database may have taken that
        // name since, but none of its tables is older than it.
        let is_ours = |row| {
            let (name, oid) = (database.get(row), oids[row]);
            name.is_none_or(|name| name == admin.session.database)
                || tables.contains(&oid)
                || name == former.as_deref() && namesake.is_none_or(|other| oid < other)
        };
        pages.push(keep(&page, is_ours)?);
    }
    Ok(concat_batches(&schema(FEED), &pages)?)
}

async fn own_tables(admin: &Admin) -> Result<BTreeSet<i64>> {
    let rows = admin.sql().query(sql!("archive/tables"), &[]).await?;
    Ok(BTreeSet::from_iter(column::<i64>(&rows, 0)?))
}

/// The oid of the database that has a name now.
async fn database_named(admin: &Admin, name: Option<&str>) -> Result<Option<i64>> {
    let rows = admin
        .sql()
        .query(sql!("archive/namesake"), &[&name])
        .await?;
    Ok(column(&rows, 0)?.pop())
}

/// Reads at most `limit` events, and adapts that number to their size.
async fn page(admin: &Admin, partition: i32, after: i64, limit: &mut i32) -> Result<RecordBatch> {
    loop {
        let result = admin
            .sql()
            .query(sql!("archive/feed"), &[&partition, &after, &*limit])
            .await;
        let state = result.as_ref().err().and_then(|error| error.code());
        if *limit > 1 && state == Some(&SqlState::PROGRAM_LIMIT_EXCEEDED) {
            *limit /= 2;
            continue;
        }
        let page = to_batch(&schema(FEED), &result?)?;
        let wanted = if raw_bytes(&page) < PAGE_BYTES {
            *limit * 2
        } else {
            *limit / 2
        };
        *limit = wanted.clamp(1, PAGE_EVENTS_MAX);
        return Ok(page);
    }
}
