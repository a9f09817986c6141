//! Checks what a restore of the latest moment needs: one backup, and the segments after it.

use std::sync::atomic::{AtomicBool, Ordering};

use dbos_operation::{Failure, Result};

use crate::manifest::Reader;
use crate::segments;
use crate::store::{Store, is_damage};

pub struct Damage {
    /// Of the backup.
    pub number: u32,
    /// The last stamp that the backup still restores. `None` if it is damaged itself.
    pub reached: Option<i64>,
    pub message: String,
}

/// Reads all files of the backup, and its changes up to the stamp `until`. It fails once `stop` is set.
pub fn check(store: &Store, number: u32, until: i64, stop: &AtomicBool) -> Result<Option<Damage>> {
    let mut reached = None;
    match read(store, number, until, stop, &mut reached) {
        Err(failure) if is_damage(&failure) => Ok(Some(Damage {
            number,
            reached,
            message: failure.message,
        })),
        read => read.map(|()| None),
    }
}

fn read(
    store: &Store,
    number: u32,
    until: i64,
    stop: &AtomicBool,
    reached: &mut Option<i64>,
) -> Result<()> {
    let check_wanted = || {
        let is_wanted = !stop.load(Ordering::Relaxed);
        is_wanted.then_some(()).ok_or_else(Failure::interrupted)
    };
    let mut manifest = Reader::open(store, number)?;
    while let Some(chunk) = manifest.next_chunk()? {
        check_wanted()?;
        chunk.load(store)?;
    }
    for chunk in manifest.unlisted.iter().chain([&manifest.catalogue]) {
        check_wanted()?;
        chunk.load(store)?;
    }
    let Some(continued) = manifest.summary.continued else {
        return Ok(());
    };
    *reached = Some(continued.from);
    segments::walk(store, continued, until, &mut |segment| {
        *reached = Some(segment.header.covered.max(continued.from));
        check_wanted()
    })
}
