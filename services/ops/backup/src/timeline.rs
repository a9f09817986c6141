//! Which moments a store can restore, and from which backup.

use dbos_operation::{Failure, Result, TRY_AGAIN};

use crate::manifest::{Continued, Reader, time};
use crate::segments;
use crate::store::{Store, is_damage};

/// What to restore. With neither field, it is the latest moment of the store.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wanted {
    /// Use this backup. Without `to`, no later changes are added.
    pub number: Option<u32>,
    /// A commit stamp.
    pub to: Option<i64>,
}

/// The last stamp that a backup's stream covers. A backup is committed only after its first moment
/// is stored, so a stream that ends before that has lost files.
pub fn end(store: &Store, continued: Continued) -> Result<i64> {
    let last = segments::last(store, continued.first.stream)?;
    match last.unwrap_or(continued.first).load(store) {
        Ok(last) => Ok(last.header.covered.max(continued.from)),
        // The walk ends at the first damage, and names the last moment before it.
        Err(failure) if is_damage(&failure) => {
            segments::walk(store, continued, i64::MAX, &mut |_| Ok(())).and(Err(failure))
        }
        Err(failure) => Err(failure),
    }
}

/// A warning if the clock of the backup's machine differed from the cluster's time around `to`. A user
/// who has read `to` from that clock means another moment.
pub fn clock_warning(store: &Store, to: i64) -> Result<Option<String>> {
    for stream in segments::streams(store)?.into_iter().rev() {
        let last = segments::last(store, stream)?.map(|id| id.load(store));
        let header = match last {
            None => continue,
            Some(Err(failure)) if is_damage(&failure) => continue,
            Some(segment) => segment?.header,
        };
        let mut until = header.covered;
        for offset in header.clock.iter().rev() {
            let period = offset.since..=std::mem::replace(&mut until, offset.since);
            let meant = to.saturating_sub(offset.ahead_us);
            if offset.ahead_us != 0 && (period.contains(&meant) || period.contains(&to)) {
                let side = if offset.ahead_us > 0 {
                    "ahead of"
                } else {
                    "behind"
                };
                return Ok(Some(format!(
                    "warning: the clock of the backup's machine was {:.0} s {side} the cluster's time, \
                     which --to means. If you read the time from such a clock, use --to {}",
                    offset.ahead_us.abs() as f64 / 1e6,
                    time(meant)
                )));
            }
        }
    }
    Ok(None)
}

/// Returns the number of the backup, and the stamp up to which changes must be added to it.
pub fn choose(store: &Store, wanted: Wanted) -> Result<(u32, Option<i64>)> {
    let mut later = None;
    for number in store.select(wanted.number)?.into_iter().rev() {
        let backup = Reader::open(store, number)?.summary;
        let Some(to) = wanted.to else {
            let continued = backup.continued.filter(|_| wanted.number.is_none());
            return Ok((number, continued.map(|own| end(store, own)).transpose()?));
        };
        match backup.continued {
            _ if to == backup.stamp => return Ok((number, None)),
            Some(continued) if to < continued.from => later = Some(continued.from),
            Some(continued) => {
                return match end(store, continued) {
                    Ok(end) if end < to => Err(not_covered(store, to, Some(end), later)),
                    Err(failure) if failure.code == TRY_AGAIN => Err(failure),
                    // Damage of the last segment matters only if the restore gets that far.
                    _ => Ok((number, Some(to))),
                };
            }
            None => {}
        }
    }
    Err(not_covered(
        store,
        wanted.to.unwrap_or_default(),
        None,
        later,
    ))
}

fn not_covered(store: &Store, stamp: i64, earlier: Option<i64>, later: Option<i64>) -> Failure {
    let nearest: Vec<String> = earlier.into_iter().chain(later).map(time).collect();
    let failure = Failure::not_found(format!("{store} does not cover {}", time(stamp)));
    if nearest.is_empty() {
        return failure.hint(
            "--to needs a backup from `create --continuous`; select any other with --number",
        );
    }
    failure.hint(format!(
        "use --to {}; `dbos backup verify` lists all periods",
        nearest.join(" or ")
    ))
}
