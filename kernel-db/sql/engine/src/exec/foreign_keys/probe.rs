//! Finds the parent row or the child rows of a key. Both sides have an index that begins with it.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::super::entries::UNIQUE_SCAN_LIMIT;
use super::super::write::WRITE_LOCK;
use super::super::{ExecCtx, keys, rows_within};
use crate::Value;
use crate::cast::{self, CastContext};
use crate::codec;
use crate::plan::{Link, Placement, Side};
use kernel_base::error::Result;
use kernel_base::locks::LockMode;
use kernel_base::transaction::{Purpose, RowLock, Scan, Slot};

const KEY_SHARE: RowLock = RowLock {
    mode: LockMode::KeyShare,
    ..WRITE_LOCK
};

/// Index entries that the first scan of a range returns.
const PAGE_ENTRIES: usize = 512;
/// A later scan returns so many times more than the one before, up to so many bytes.
const PAGE_GROWTH: usize = 16;
const PAGE_BYTES: usize = 4 << 20;
/// Up to so many keys, a search first waits for the transactions that hold the child rows.
const WAITING_KEYS_MAX: usize = 16;
/// For more keys than this, a search joins the ranges that touch each other.
const SEPARATE_RANGES_MAX: usize = 512;

/// The index entries of one key.
struct Range {
    from: Vec<u8>,
    to: Vec<u8>,
    slot: Option<Slot>,
}

impl Range {
    /// None if a value is out of its column's range, so that no row has the key.
    fn of(side: &Side, key: &[Value]) -> Option<Self> {
        let mut from = keys::start(side.table.id, side.index);
        let mut slot = side.table.home;
        for part in &side.parts {
            let value = cast::cast(&key[part.field], part.data_type, CastContext::Assignment);
            let value = value.ok()?;
            if side.placement == Placement::Field(part.field) {
                slot = Some(codec::slot(&value));
            }
            codec::key::encode_value(&mut from, &value, part.desc);
        }
        if side.placement == Placement::Hashed {
            slot = Some(codec::slot_of_entry(&from));
        }
        let to = keys::end_of(&from);
        Some(Self { from, to, slot })
    }

    fn scan(&self, limit: usize) -> Scan<'_> {
        Scan::forward(&self.from, &self.to, limit, self.slot)
    }

    /// True if no entry can lie between this range and `next`, as for consecutive integers.
    fn touches(&self, next: &Self) -> bool {
        let gap = next.from.strip_prefix(&self.to[..]);
        self.from.len() == next.from.len() && gap.is_some_and(|gap| gap.iter().all(|b| *b == 0))
    }

    /// Calls `visit` with the newest entries, and locks the range against writers.
    fn each_newest(
        &self,
        mut page: usize,
        ctx: &mut ExecCtx<'_>,
        mut visit: impl FnMut(&Bytes, &Bytes) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let mut next = self.from.clone();
        let mut found = Vec::new();
        loop {
            found.clear();
            let scan = Scan {
                from: &next,
                ..self.scan(page)
            };
            ctx.store.scan_for(Purpose::Write, scan, &mut found)?;
            ctx.steps(1 + found.len() as u64)?;
            for (key, value) in &found {
                if visit(key, value)?.is_break() {
                    return Ok(());
                }
            }
            match found.last() {
                Some((last, _)) if found.len() >= page => next = [&last[..], &[0]].concat(),
                _ => return Ok(()),
            }
            // The order of a recorded call's reads is a stored format.
            if !ctx.is_taped {
                page = rows_within(PAGE_BYTES, &found).min(page * PAGE_GROWTH);
            }
        }
    }
}

fn row_key(side: &Side, key: &Bytes, value: &Bytes) -> Result<Bytes> {
    match side.index {
        0 => Ok(key.clone()),
        _ => keys::row_key_of_entry(side.table.id, key, value)
            .map(|key| Bytes::copy_from_slice(&key)),
    }
}

fn with_slot(side: &Side, row_key: Bytes) -> (Bytes, Option<Slot>) {
    let slot = keys::slot_of_key(&side.table, &row_key);
    (row_key, slot)
}

/// The storage key of the first row that has `key`: among the `newest` rows, or in the snapshot.
pub(super) fn first_row(
    side: &Side,
    key: &[Value],
    newest: bool,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Bytes>> {
    let Some(range) = Range::of(side, key) else {
        return Ok(None);
    };
    ctx.step()?;
    if side.index == 0 && side.parts.len() == side.table.primary_key.len() {
        let found = match newest {
            true => ctx.store.get_to_write(&range.from, range.slot)?,
            false => ctx.store.get(&range.from, range.slot)?,
        };
        return Ok(found.map(|_| range.from.into()));
    }
    let mut found = Vec::new();
    let scan = range.scan(UNIQUE_SCAN_LIMIT);
    match newest {
        true => ctx.store.scan_for(Purpose::Write, scan, &mut found)?,
        false => ctx.store.scan(scan, &mut found)?,
    }
    let first = found.first().map(|(key, value)| row_key(side, key, value));
    first.transpose()
}

/// Lets the store fetch together what [`first_row`] reads in the snapshot for each of `keys`.
pub(super) fn prefetch<'k>(
    side: &Side,
    keys: impl Iterator<Item = &'k [Value]>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    announce(side, Purpose::Look, keys, ctx)
}

/// Announces calls of [`first_row`]. [`Purpose::Write`] is for the newest rows.
fn announce<'k>(
    side: &Side,
    purpose: Purpose,
    keys: impl Iterator<Item = &'k [Value]>,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let ranges = keys.filter_map(|key| Range::of(side, key));
    if side.index == 0 && side.parts.len() == side.table.primary_key.len() {
        let rows: Vec<_> = ranges.map(|r| (Bytes::from(r.from), r.slot)).collect();
        return ctx.store.announce(purpose, &rows, &[]);
    }
    let ranges: Vec<Range> = ranges.collect();
    let scans: Vec<_> = ranges
        .iter()
        .map(|range| range.scan(UNIQUE_SCAN_LIMIT))
        .collect();
    ctx.store.announce(purpose, &[], &scans)
}

/// Returns the keys that no parent row has, and locks the parent rows of the others.
pub(super) fn without_parent<'k>(
    link: &Link,
    keys: &'k [Vec<Value>],
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<&'k [Value]>> {
    let parent = &link.parent;
    let is_batch = keys.len() > 1 && ctx.store.kind().takes_locks();
    let is_complete = |key: &&[Value]| !key.iter().any(Value::is_null);
    if is_batch && parent.index != 0 {
        prefetch(
            parent,
            keys.iter().map(Vec::as_slice).filter(is_complete),
            ctx,
        )?;
    }
    let mut rows = Vec::with_capacity(keys.len());
    for key in keys {
        rows.push(match parent.index {
            _ if key.iter().any(Value::is_null) => None,
            0 => Range::of(parent, key).map(|range| (Bytes::from(range.from), range.slot)),
            _ => first_row(parent, key, false, ctx)?.map(|row| with_slot(parent, row)),
        });
    }
    ctx.steps(keys.len() as u64)?;
    let known: Vec<_> = rows.iter().flatten().cloned().collect();
    let mut stored = ctx.store.get_referenced(&known)?.into_iter();
    let mut unseen = Vec::new();
    for (key, row) in keys.iter().zip(rows) {
        let found = match row.and_then(|_| stored.next().flatten()) {
            Some(row) => parent.index == 0 || has_key(parent, &row, key)?,
            None => false,
        };
        if !found {
            unseen.push(&key[..]);
        }
    }
    if is_batch && !unseen.is_empty() {
        let complete = unseen.iter().copied().filter(is_complete);
        announce(parent, Purpose::Write, complete, ctx)?;
    }
    let mut missing = Vec::new();
    for key in unseen {
        if !has_newer_parent(parent, key, ctx)? {
            missing.push(key);
        }
    }
    Ok(missing)
}

/// True if a stored row still has the key of the index entry that led to it.
fn has_key(side: &Side, stored: &Bytes, key: &[Value]) -> Result<bool> {
    let row = codec::row::decode(&*side.table.arranged(stored)?, &side.table.types())?;
    let entries = |key: &[Value]| Range::of(side, key).map(|range| range.from);
    Ok(entries(&super::key_of(side, &row)) == entries(key))
}

/// Finds and locks a parent row that was committed after the snapshot or an earlier lookup.
fn has_newer_parent(parent: &Side, key: &[Value], ctx: &mut ExecCtx<'_>) -> Result<bool> {
    if !ctx.store.kind().takes_locks() || key.iter().any(Value::is_null) {
        return Ok(false);
    }
    let Some(row) = first_row(parent, key, true, ctx)? else {
        return Ok(false);
    };
    let stored = ctx.store.get_referenced(&[with_slot(parent, row)])?.pop();
    stored
        .flatten()
        .map_or(Ok(false), |row| has_key(parent, &row, key))
}

/// Which child rows a search is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wanted {
    /// The first one found.
    Any,
    All,
}

impl Wanted {
    /// The limit of the first scan for each of so many keys. A large statement often follows the
    /// deletion of the children, and each of those takes a place in a page.
    fn page(self, keys: usize) -> usize {
        match self {
            Self::Any if keys <= WAITING_KEYS_MAX => 1,
            Self::Any | Self::All => PAGE_ENTRIES,
        }
    }

    fn after_match(self) -> ControlFlow<()> {
        match self {
            Self::Any => ControlFlow::Break(()),
            Self::All => ControlFlow::Continue(()),
        }
    }
}

/// The newest child rows of `keys`, each as the key's index and the row's storage key, in the
/// order of `keys`.
pub(super) fn children(
    link: &Link,
    keys: &[&[Value]],
    wanted: Wanted,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<(usize, Bytes)>> {
    let child = &link.child;
    if !child.text_fields.is_empty() {
        return children_with_case(child, keys, ctx);
    }
    let range = |(i, key): (usize, &&[Value])| Some((i, Range::of(child, key)?));
    let ranges: Vec<(usize, Range)> = keys.iter().enumerate().filter_map(range).collect();
    let mut page = wanted.page(1);
    if ctx.store.kind().takes_locks() {
        page = wanted.page(ranges.len());
        if ranges.len() > SEPARATE_RANGES_MAX {
            return children_in_joined_ranges(child, ranges, wanted, ctx);
        }
        if ranges.len() <= WAITING_KEYS_MAX {
            wait_for_holders(child, &ranges, wanted, ctx)?;
        }
        expect(ranges.iter().map(|(_, range)| range), page, ctx)?;
    }
    let mut found = Vec::new();
    for (i, range) in &ranges {
        range.each_newest(page, ctx, |key, value| {
            found.push((*i, row_key(child, key, value)?));
            Ok(wanted.after_match())
        })?;
        if wanted == Wanted::Any && !found.is_empty() {
            break;
        }
    }
    Ok(found)
}

/// True if a child row has `key`.
pub(super) fn has_child(link: &Link, key: &[Value], ctx: &mut ExecCtx<'_>) -> Result<bool> {
    if link.child.text_fields.is_empty() {
        return Ok(first_row(&link.child, key, false, ctx)?.is_some());
    }
    Ok(!children_with_case(&link.child, &[key], ctx)?.is_empty())
}

/// As [`children`], where the index also finds rows whose key differs in case.
fn children_with_case(
    child: &Side,
    keys: &[&[Value]],
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<(usize, Bytes)>> {
    let range = |(i, key): (usize, &&[Value])| Some((i, Range::of(child, key)?));
    let ranges: Vec<(usize, Range)> = keys.iter().enumerate().filter_map(range).collect();
    // The order of a recorded call's reads is a stored format.
    let keys_at_once = if ctx.is_taped { 1 } else { keys.len().max(1) };
    let mut found = Vec::new();
    for batch in ranges.chunks(keys_at_once) {
        expect(batch.iter().map(|(_, range)| range), PAGE_ENTRIES, ctx)?;
        let mut candidates = Vec::new();
        let mut positions = Vec::new();
        for (position, range) in batch {
            range.each_newest(PAGE_ENTRIES, ctx, |entry, value| {
                candidates.push(with_slot(child, row_key(child, entry, value)?));
                positions.push(*position);
                Ok(ControlFlow::Continue(()))
            })?;
        }
        ctx.store.announce(Purpose::Write, &candidates, &[])?;
        for ((candidate, slot), position) in candidates.into_iter().zip(positions) {
            let key = keys[position];
            let Some(stored) = ctx.store.get_to_write(&candidate, slot)? else {
                continue;
            };
            let row = codec::row::decode(&*child.table.arranged(&stored)?, &child.table.types())?;
            let stored_key = super::key_of(child, &row);
            let is_same = |field: &usize| stored_key[*field].as_str() == key[*field].as_str();
            if child.text_fields.iter().all(is_same) {
                found.push((position, candidate));
            }
        }
    }
    Ok(found)
}

/// Locks the child rows that the snapshot shows. A transaction that is deleting one of them needs
/// its index entry to commit, so it must end before this one locks the entries' range.
fn wait_for_holders(
    child: &Side,
    ranges: &[(usize, Range)],
    wanted: Wanted,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let mut found = Vec::new();
    for (_, range) in ranges {
        ctx.store
            .scan(range.scan(wanted.page(ranges.len())), &mut found)?;
    }
    let lock = |(key, value): &(Bytes, Bytes)| Ok(with_slot(child, row_key(child, key, value)?));
    let rows: Vec<_> = found.iter().map(lock).collect::<Result<_>>()?;
    let lock = match wanted {
        Wanted::Any => KEY_SHARE,
        Wanted::All => WRITE_LOCK,
    };
    ctx.store.lock_rows(&rows, lock).map(drop)
}

/// Lets the store fetch the first page of all ranges together.
fn expect<'r>(
    ranges: impl Iterator<Item = &'r Range>,
    page: usize,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let mut scans = Vec::new();
    for range in ranges {
        let scan = range.scan(page);
        if scan.slot.is_some() {
            scans.push(scan);
            continue;
        }
        // Partition p owns slot p.
        let slots = (0..ctx.env.partitions).map(|p| Slot::try_from(p).ok());
        scans.extend(slots.map(|slot| Scan { slot, ..scan }));
    }
    ctx.store.announce(Purpose::Write, &[], &scans)
}

/// As [`children`], with one scan for each run of keys whose ranges touch. It locks no other keys.
fn children_in_joined_ranges(
    child: &Side,
    mut ranges: Vec<(usize, Range)>,
    wanted: Wanted,
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<(usize, Bytes)>> {
    ranges.sort_by(|(_, a), (_, b)| a.from.cmp(&b.from));
    let mut runs = Vec::new();
    for run in ranges.chunk_by(|(_, a), (_, b)| a.touches(b)) {
        // The scan of a run asks every partition, and that of one key perhaps only one.
        let is_short = run.len() < ctx.env.partitions as usize && run[0].1.slot.is_some();
        runs.extend(run.chunks(if is_short { 1 } else { run.len() }));
    }
    let joined: Vec<Range> = runs.iter().map(|run| joined(run)).collect();
    let page = wanted.page(ranges.len());
    expect(joined.iter(), page, ctx)?;
    let mut found = Vec::new();
    for (run, range) in runs.iter().zip(&joined) {
        range.each_newest(page, ctx, |key, value| {
            let next = run.partition_point(|(_, range)| range.to[..] <= key[..]);
            let Some((position, _)) = run.get(next) else {
                return Ok(ControlFlow::Break(()));
            };
            found.push((*position, row_key(child, key, value)?));
            Ok(wanted.after_match())
        })?;
    }
    found.sort_by_key(|(position, _)| *position);
    Ok(found)
}

/// The range from the first to the last of `run`, which is not empty.
fn joined(run: &[(usize, Range)]) -> Range {
    let first = &run[0].1;
    let is_in_one_slot = run.iter().all(|(_, range)| range.slot == first.slot);
    Range {
        from: first.from.clone(),
        to: run[run.len() - 1].1.to.clone(),
        slot: first.slot.filter(|_| is_in_one_slot),
    }
}
