//! Retention and compaction. Each step commits, so that a drain or an erasure can come between.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::Result;
use datafusion::arrow::compute::concat_batches;
use tokio::task::block_in_place;

use super::columns::{DAY, SECOND, keep, numbers, schema};
use super::directory::Writer;
use super::segment::{FEED, RAW_BYTES_FULL, Segment};
use super::setup::Admin;

/// This many segments of a similar size are merged, so each event is rewritten only a few times.
const FAN_IN: usize = 8;

#[derive(Clone, Copy, PartialEq)]
pub enum Effort {
    /// What is cheap enough after each drain.
    Routine,
    Full,
}

/// Counts the segments that it removes or merges in `replaced`.
pub async fn maintain(admin: &Admin, effort: Effort, replaced: &AtomicUsize) -> Result<()> {
    let now = chrono::Utc::now().timestamp_micros();
    loop {
        let mut writer = admin.writer().await?;
        let count = block_in_place(|| match expire(&mut writer, effort, now)? {
            0 => merge(&mut writer, effort, now),
            count => Ok(count),
        })?;
        if count == 0 {
            return Ok(());
        }
        block_in_place(|| writer.commit())?;
        replaced.fetch_add(count, Ordering::Relaxed);
    }
}

fn expire(writer: &mut Writer, effort: Effort, now: i64) -> Result<usize> {
    // H4: the retention is in the manifest, where a rollback cannot shorten it.
    let Some(retention_s) = writer.manifest.retention_s else {
        return Ok(0);
    };
    let cutoff = now - i64::from(retention_s) * SECOND;
    let slack = if effort == Effort::Full { 0 } else { DAY };
    let mut due = writer.manifest.segments.clone();
    due.retain(|segment| segment.last_at < cutoff || segment.first_at < cutoff - slack);
    for segment in &due {
        let until = Some(segment.last_at.min(cutoff));
        writer.manifest.removed_until = writer.manifest.removed_until.max(until);
        writer.remove(segment);
        if segment.last_at >= cutoff {
            let events = segment.events(&writer.root)?;
            let at = numbers(&events, "at");
            writer.replace(&[], &keep(&events, |row| at[row] >= cutoff)?)?;
        }
    }
    Ok(due.len())
}

fn merge(writer: &mut Writer, effort: Effort, now: i64) -> Result<usize> {
    let group = choose(&writer.manifest.segments, effort, now);
    let parts = group.iter().map(|segment| segment.events(&writer.root));
    let events = concat_batches(&schema(FEED), &parts.collect::<Result<Vec<_>>>()?)?;
    writer.replace(&group, &events)?;
    Ok(group.len())
}

/// The segments to merge next. They end on the same day, so that retention can drop whole files.
fn choose(segments: &[Segment], effort: Effort, now: i64) -> Vec<Segment> {
    let mut groups = BTreeMap::<_, Vec<Segment>>::new();
    let is_full =
        |group: &[Segment]| group.iter().map(|s| s.raw_bytes).sum::<usize>() >= RAW_BYTES_FULL;
    for segment in segments.iter().filter(|s| s.raw_bytes < RAW_BYTES_FULL / 2) {
        let day = segment.last_at / DAY;
        let may_grow = effort == Effort::Routine && day >= now / DAY;
        let tier = may_grow.then(|| segment.raw_bytes.max(1 << 16).ilog(FAN_IN));
        let group = groups.entry((day, tier)).or_default();
        if !is_full(group) {
            group.push(segment.clone());
        }
    }
    let mut groups = groups.into_iter();
    let due = groups
        .find(|((_, tier), group)| is_full(group) || group.len() >= tier.map_or(2, |_| FAN_IN));
    due.map(|(_, group)| group).unwrap_or_default()
}
