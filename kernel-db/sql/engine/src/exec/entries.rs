//! The index entries of a row, and the uniqueness of their keys.
//!
//! Uniqueness is checked where the entry is stored: with the row if the index has the partition
//! key, and otherwise in the partition that the hash of the key selects.

use bytes::Bytes;

use super::arena::Pooled;
use super::eval::eval;
use super::truth::truth;
use super::violations::UniqueKey;
use super::{ExecCtx, Frame, deferrable_keys, keys};
use crate::Value;
use crate::catalog::Index;
use crate::codec::{self, key};
use crate::functions::inverted::Class;
use crate::plan::RowRules;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Property, Purpose, RowWrite, Scan, Slot, Store};

/// The bytes of a value whose terms take one step.
const TERM_BYTES_PER_STEP: usize = 8;
/// The limit of a scan for a unique value. After one entry, which the transaction may have deleted,
/// the store would have to ask whether another follows.
pub(super) const UNIQUE_SCAN_LIMIT: usize = 2;

/// A row's entry in one index.
pub struct Entry {
    pub key: Pooled<u8>,
    /// The offset in `key` at which the row's primary key begins.
    begins: usize,
    pub slot: Option<Slot>,
    /// No other entry may have the same indexed values.
    pub exclusive: bool,
    is_stamped: bool,
}

impl Entry {
    /// The row's entries in an index of any kind, in the order of their keys.
    pub fn all(
        rules: &RowRules,
        index: &Index,
        row: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<Self>> {
        let Some(computed) = rules.computed(index).filter(|_| index.is_inverted()) else {
            return Ok(Vec::from_iter(Self::of(rules, index, row, ctx)?));
        };
        let (table, frame, mut all) = (&rules.table, Frame::new(&[]).with_row(row), Vec::new());
        let _rules = index.enter_build_rules();
        if let Some(predicate) = &computed.predicate
            && truth(predicate, &frame, ctx)? != Some(true)
        {
            return Ok(all);
        }
        let (row_key, slot) = (keys::pooled_row_key(table, row), keys::slot_of(table, row));
        for ((position, column), (expr, data_type)) in (0..).zip(&index.columns).zip(&computed.keys)
        {
            let class = Class::of(column.operator_class.as_deref(), *data_type);
            let class = class.ok_or_else(|| Error::internal("a key has no operator class"))?;
            let value = eval(expr, &frame, ctx)?;
            pay_for_terms(&value, ctx)?;
            for term in class.terms(&value)? {
                ctx.steps(1 + super::cost::of_row(row_key.len()))?;
                let mut key = keys::pooled(table.id, index.id);
                key.push(position);
                key.extend_from_slice(&term);
                let begins = key.len();
                key.extend_from_slice(&row_key[keys::PREFIX..]);
                all.push(Self {
                    key,
                    begins,
                    slot,
                    exclusive: false,
                    is_stamped: false,
                });
            }
        }
        Ok(all)
    }

    /// True if the result of [`Entry::all`] has this entry's key.
    pub(super) fn is_among(&self, all: &[Self]) -> bool {
        all.binary_search_by(|other| other.key[..].cmp(&self.key[..]))
            .is_ok()
    }

    /// The only entry in an index without terms. None if its predicate excludes the row.
    #[inline]
    pub fn of(
        rules: &RowRules,
        index: &Index,
        row: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Self>> {
        let entry = Self::compute(rules, index, row, ctx)?;
        if entry.is_some() {
            reach(rules, index, ctx)?;
        }
        Ok(entry)
    }

    /// As [`Entry::of`], without a check of the statement's route.
    pub(super) fn compute(
        rules: &RowRules,
        index: &Index,
        row: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Self>> {
        let table = &rules.table;
        let mut key = keys::pooled(table.id, index.id);
        let mut has_null = false;
        let mut append = |value: &Value, desc: bool| {
            has_null |= value.is_null();
            key::encode_value(&mut key, value, desc);
        };
        match rules.computed(index) {
            None => index
                .columns
                .iter()
                .for_each(|c| append(&row[c.column], c.desc)),
            Some(computed) => {
                let frame = Frame::new(&[]).with_row(row);
                let _rules = index.enter_build_rules();
                if let Some(predicate) = &computed.predicate
                    && truth(predicate, &frame, ctx)? != Some(true)
                {
                    return Ok(None);
                }
                for ((expr, _), column) in computed.keys.iter().zip(&index.columns) {
                    append(&eval(expr, &frame, ctx)?, column.desc);
                }
            }
        }
        let slot = match table.is_global(index) {
            true => Some(codec::slot_of_entry(&key)),
            false => keys::slot_of(table, row),
        };
        let begins = key.len();
        keys::append_primary(&mut key, table, row);
        Ok(Some(Self {
            key,
            begins,
            slot,
            exclusive: index.unique && (!has_null || index.nulls_not_distinct),
            is_stamped: table.is_stamped(index),
        }))
    }

    /// The part of the key before the row's primary key.
    pub fn prefix(&self) -> &[u8] {
        &self.key[..self.begins]
    }

    #[inline]
    pub(super) fn value(&self, ctx: &mut ExecCtx<'_>) -> Result<Bytes> {
        if !self.is_stamped {
            return keys::entry_value(self.begins);
        }
        ctx.state.stamps = ctx.state.stamps.saturating_add(1);
        keys::stamped_value(self.begins, ctx.env.wall_us, ctx.state.stamps)
    }

    pub fn put(self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let value = self.value(ctx)?;
        ctx.write(&self.key, self.slot, RowWrite::Put(value))
    }

    /// Writes the entry of a new row. It ends with the row's primary key, so it is new too.
    pub fn put_new(&self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let value = self.value(ctx)?;
        ctx.write(&self.key, self.slot, RowWrite::PutNew(value))
    }

    /// The stored entry that has the same values, if they must be unique. Other transactions that
    /// want these values wait until this one ends.
    pub fn rival(&self, store: &mut dyn Store) -> Result<Option<(Bytes, Bytes)>> {
        if !self.exclusive {
            return Ok(None);
        }
        let (mut found, mut end) = (Pooled::new(), Pooled::copy_of(self.prefix()));
        keys::move_to_end(&mut end);
        store.scan_for(Purpose::Write, self.rivals(&end), &mut found)?;
        found.truncate(1);
        Ok(found.pop())
    }

    /// For a deleted entry in a branch. Unique values that a program inserts and deletes again are a
    /// lock, which leaves no write. This read lets a serializable merge find a holder on the trunk.
    pub fn read_freed_values(&self, store: &mut dyn Store) -> Result<()> {
        if !self.exclusive {
            return Ok(());
        }
        let mut end = Pooled::copy_of(self.prefix());
        keys::move_to_end(&mut end);
        store.scan(self.rivals(&end), &mut Vec::new())
    }

    fn rivals<'a>(&'a self, end: &'a [u8]) -> Scan<'a> {
        Scan::forward(self.prefix(), end, UNIQUE_SCAN_LIMIT, self.slot)
    }

    /// Makes other transactions that want the entry's values wait until this one ends.
    #[inline]
    pub fn hold(&self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if !self.exclusive || !ctx.store.kind().takes_locks() {
            return Ok(());
        }
        if holds_by_reading(ctx) {
            return self.rival(ctx.store).map(drop);
        }
        let mut end = Pooled::copy_of(self.prefix());
        keys::move_to_end(&mut end);
        let range = Scan::forward(self.prefix(), &end, 0, self.slot);
        ctx.store.announce(Purpose::Write, &[], &[range])
    }
}

/// The tape of a recorded call has the read of each hold, and the merge of a branch validates it.
fn holds_by_reading(ctx: &ExecCtx<'_>) -> bool {
    ctx.is_taped || ctx.committed.branch.is_some()
}

/// A statement's route covers a global index only if the statement is certain to use it.
#[inline]
fn reach(rules: &RowRules, index: &Index, ctx: &mut ExecCtx<'_>) -> Result<()> {
    match rules.table.is_global(index) {
        true => ctx.leave_partition(),
        false => Ok(()),
    }
}

/// The stored row that has the same values as `row` in a unique index. A deferrable index has none:
/// it is checked later.
pub(super) fn rival_row(
    rules: &RowRules,
    index: &Index,
    row: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Bytes>> {
    let Some(entry) = Entry::of(rules, index, row, ctx)? else {
        return Ok(None);
    };
    let Some((key, value)) = entry.rival(ctx.store)? else {
        return Ok(None);
    };
    if index.is_deferrable() {
        return deferrable_keys::note(rules, index, &entry, row, ctx).map(|()| None);
    }
    let row_key = keys::row_key_of_entry(rules.table.id, &key, &value)?;
    let slot = keys::slot_of_key(&rules.table, &row_key);
    let row = ctx.store.get_to_write(&row_key, slot)?;
    row.map(Some).ok_or_else(|| {
        let name = &index.name;
        let message = format!("index \"{name}\" has an entry for a row that does not exist");
        Error::new(sqlstate::DATA_CORRUPTED, message)
    })
}

/// 40001 if the transaction has looked where the stored row `rival` is now, and did not see it.
/// No serial order gives a unique violation after such a read.
pub(super) fn check_rival_unread(
    rules: &RowRules,
    rival: &Bytes,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if !ctx.store.kind().takes_locks() {
        return Ok(());
    }
    let (table, row) = (&rules.table, rules.decode(rival)?);
    let (key, slot) = (keys::row_key(table, &row), keys::slot_of(table, &row));
    let mut has_read = ctx.store.has(Property::HasRead(&key, slot));
    for index in table.all_indexes() {
        if index.is_inverted() {
            let all = Entry::all(rules, index, &row, ctx)?;
            has_read |= all
                .iter()
                .any(|own| ctx.store.has(Property::HasRead(&own.key, own.slot)));
        } else if let Some(entry) = Entry::compute(rules, index, &row, ctx)? {
            has_read |= ctx.store.has(Property::HasRead(&entry.key, entry.slot));
        }
    }
    if !has_read || ctx.store.get_for(Purpose::Unrecorded, &key, slot)?.as_ref() == Some(rival) {
        return Ok(());
    }
    let message = "could not serialize access due to read/write dependencies among transactions";
    Err(Error::retry(sqlstate::SERIALIZATION_FAILURE, message).hint("run the transaction again"))
}

/// Announces calls of [`Entry::rival`] for all of `entries`.
pub(super) fn expect_entries(entries: &[Entry], ctx: &mut ExecCtx<'_>) -> Result<()> {
    announce_values(entries, UNIQUE_SCAN_LIMIT, ctx)
}

/// Announces calls of [`Entry::hold`] for all of `entries`.
pub(super) fn announce_holds(entries: &[Entry], ctx: &mut ExecCtx<'_>) -> Result<()> {
    if holds_by_reading(ctx) {
        return expect_entries(entries, ctx);
    }
    announce_values(entries, 0, ctx)
}

/// Locks the unique values of `entries`, and fetches up to `limit` stored entries of each.
fn announce_values(entries: &[Entry], limit: usize, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let exclusive = entries.iter().filter(|entry| entry.exclusive);
    let ends: Vec<_> = exclusive.map(|e| (keys::end_of(e.prefix()), e)).collect();
    let scans: Vec<_> = ends
        .iter()
        .map(|(end, entry)| Scan::forward(entry.prefix(), end, limit, entry.slot))
        .collect();
    ctx.store.announce(Purpose::Write, &[], &scans)
}

/// The values of `row` in an index, for an error message.
pub fn unique_key<'a>(
    rules: &'a RowRules,
    index: &'a Index,
    row: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<UniqueKey<'a>> {
    let values = match rules.computed(index) {
        None => index
            .columns
            .iter()
            .map(|c| row[c.column].clone())
            .collect(),
        Some(computed) => {
            let frame = Frame::new(&[]).with_row(row);
            let values = computed.keys.iter().map(|(e, _)| eval(e, &frame, ctx));
            values.collect::<Result<_>>()?
        }
    };
    Ok(UniqueKey {
        table: &rules.table,
        index: Some(index),
        values,
    })
}

/// Replaces the entry of `old` by that of `new`, if they differ. 23505 if the new values are taken.
pub(super) fn replace(
    rules: &RowRules,
    index: &Index,
    (old, new): (&[Value], &[Value]),
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if index.is_inverted() {
        // Equal values of other types may differ in an expression, as 1.0 and 1.00 do.
        let is_same = |at: &usize| {
            old[*at] == new[*at]
                && (matches!(
                    old[*at],
                    Value::Null
                        | Value::Text(_)
                        | Value::Jsonb(_)
                        | Value::Packed(_)
                        | Value::Uuid(_)
                ) || old[*at].as_int().is_some())
        };
        if rules
            .index_inputs(index)
            .iter()
            .chain(&rules.table.primary_key)
            .all(is_same)
        {
            return Ok(());
        }
        return exchange(rules, index, (Some(old), Some(new)), ctx);
    }
    let before = Entry::compute(rules, index, old, ctx)?;
    let after = Entry::compute(rules, index, new, ctx)?;
    if before.as_ref().map(|e| &e.key) == after.as_ref().map(|e| &e.key) {
        return Ok(());
    }
    reach(rules, index, ctx)?;
    if before.as_ref().map(Entry::prefix) != after.as_ref().map(Entry::prefix) {
        if let Some(after) = &after {
            claim(rules, index, after, new, ctx)?;
        }
        if let Some(before) = &before {
            before.hold(ctx)?;
        }
    }
    if let Some(before) = before {
        ctx.write(&before.key, before.slot, RowWrite::Delete)?;
    }
    after.map_or(Ok(()), |after| after.put(ctx))
}

/// Locks the values of the new `entry` of an updated row. 23505 if they are taken.
fn claim(
    rules: &RowRules,
    index: &Index,
    entry: &Entry,
    row: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let Some((key, value)) = entry.rival(ctx.store)? else {
        return Ok(());
    };
    if index.is_deferrable() {
        return deferrable_keys::note(rules, index, entry, row, ctx);
    }
    let row_key = keys::row_key_of_entry(rules.table.id, &key, &value)?;
    let slot = keys::slot_of_key(&rules.table, &row_key);
    if ctx.store.has(Property::HasRead(&key, entry.slot))
        || ctx.store.has(Property::HasRead(&row_key, slot))
    {
        let rival = ctx.store.get_to_write(&row_key, slot)?;
        rival.map_or(Ok(()), |rival| check_rival_unread(rules, &rival, ctx))?;
    }
    Err(unique_key(rules, index, row, ctx)?.already_exists())
}

/// Deletes the entries that only `old` has, and writes those that only `new` has. It does not check
/// uniqueness.
pub(super) fn exchange(
    rules: &RowRules,
    index: &Index,
    (old, new): (Option<&[Value]>, Option<&[Value]>),
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    let mut all =
        |row: Option<_>| row.map_or(Ok(Vec::new()), |row| Entry::all(rules, index, row, ctx));
    let (before, after) = (all(old)?, all(new)?);
    for gone in before.iter().filter(|entry| !entry.is_among(&after)) {
        ctx.write(&gone.key, gone.slot, RowWrite::Delete)?;
    }
    let mut added = after.into_iter().filter(|entry| !entry.is_among(&before));
    added.try_for_each(|entry| entry.put(ctx))
}

/// Writes the entries of a new row, or those of any row in a new index.
#[inline]
pub(super) fn put_new(
    rules: &RowRules,
    index: &Index,
    row: &[Value],
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    if index.is_inverted() {
        return Entry::all(rules, index, row, ctx)?
            .iter()
            .try_for_each(|entry| entry.put_new(ctx));
    }
    Entry::of(rules, index, row, ctx)?.map_or(Ok(()), |entry| entry.put_new(ctx))
}

/// Takes the steps for splitting a value into terms, so that a large one leaves the event loop.
pub(super) fn pay_for_terms(value: &Value, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let steps = value.bytes() / TERM_BYTES_PER_STEP;
    super::cost::pay(steps as u64, std::slice::from_ref(value), ctx)
}
