//! Sequences at run time.
//!
//! A sequence has one row, in the home of its database, so its values are dense and increase in real time. A
//! transaction of that partition changes the row itself, and its leader keeps that change even if
//! the transaction fails. Any other runs at the gateway, which takes values in separate steps that
//! no rollback undoes.

use bytes::Bytes;

use super::{ExecCtx, keys};
use crate::Value;
use crate::catalog::Sequence;
use kernel_base::error::{Error, Restart, Result};
use kernel_base::sequence::{Drawn, Position, SequenceRow, Series, count_of, session_value};
use kernel_base::transaction::{Purpose, Slot};

/// What a transaction has done to sequences.
#[derive(Default)]
pub(super) struct Touched {
    all: super::Seldom<Entry>,
    /// The oid of the sequence of the last `nextval`.
    last: Option<u32>,
}

struct Entry {
    id: u32,
    oid: u32,
    key: Bytes,
    slot: Slot,
    position: Position,
    /// What `currval` returns.
    current: Option<i64>,
}

/// The key of the sequence with this storage id.
pub fn sequence_key(id: u32) -> Bytes {
    [&keys::counter_key(id)[..], b"s"].concat().into()
}

/// A partition's leader sees only its own rows, so it returns other statements to the gateway.
/// Without a `slot`, the statement needs all partitions.
fn require_reach(slot: Option<Slot>, ctx: &ExecCtx<'_>) -> Result<()> {
    let partitions = ctx.env.partitions.max(1);
    let is_elsewhere = |slot| u32::from(slot) % partitions != ctx.env.partition;
    let elsewhere = slot.map_or(partitions > 1, is_elsewhere);
    match ctx.env.wait.is_some() && !ctx.store.kind().takes_locks() && elsewhere {
        true => Err(Error::restart(
            Restart::TooLong,
            "the sequence is in another partition",
        )),
        false => Ok(()),
    }
}

/// The position of a sequence that has no row.
fn initial(sequence: &Sequence, ctx: &mut ExecCtx<'_>) -> Result<Position> {
    let mut counts = Vec::new();
    if sequence.has_counters() {
        require_reach(None, ctx)?;
        let key = keys::counter_key(sequence.id);
        let layout = ctx.committed.layout();
        let partitions = layout.map_or(ctx.env.partitions, |layout| layout.first);
        for partition in 0..partitions {
            let row = ctx
                .store
                .get_for(Purpose::Counter, &key, Some(partition as Slot))?;
            counts.push(count_of(row.as_ref())?);
        }
    }
    Ok(sequence.initial_position(&counts))
}

/// PostgreSQL's `last_value` and `is_called`.
pub fn position(sequence: &Sequence, ctx: &mut ExecCtx<'_>) -> Result<Position> {
    require_reach(Some(sequence.slot()), ctx)?;
    let row = ctx.store.get_for(
        Purpose::Counter,
        &sequence_key(sequence.id),
        Some(sequence.slot()),
    )?;
    match SequenceRow::from_bytes(row.as_ref())? {
        Some(row) => Ok(row.position),
        None => initial(sequence, ctx),
    }
}

pub fn next_value(sequence: &Sequence, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    ctx.require_present("change a sequence")?;
    require_reach(Some(sequence.slot()), ctx)?;
    ctx.step()?;
    let known = ctx.sequences.all.iter().find(|e| e.id == sequence.id);
    let (key, initial) = match known {
        Some(entry) => (entry.key.clone(), entry.position),
        None if sequence.has_counters() => (sequence_key(sequence.id), position(sequence, ctx)?),
        None => (sequence_key(sequence.id), initial(sequence, ctx)?),
    };
    let series = Series {
        increment: sequence.increment,
        min: sequence.min,
        max: sequence.max,
        cycle: sequence.cycle,
        initial,
    };
    let last = ctx.store.next_value(&key, sequence.slot(), series)?;
    let last = last.ok_or_else(|| exhausted(sequence))?;
    ctx.sequences.last = Some(sequence.meta.oid);
    note(sequence, key, Position { last, called: true }, ctx);
    Ok(Value::Int8(last))
}

pub fn set_value(sequence: &Sequence, position: Position, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    ctx.require_present("change a sequence")?;
    let rules = ctx.committed.branch.as_ref();
    if rules.is_some_and(|rules| rules.shared_sequences.contains(&sequence.meta.oid)) {
        return Err(kernel_base::branch::refused(
            "set the value of a sequence of the trunk",
        ));
    }
    let Sequence { name, min, max, .. } = sequence;
    if !(*min..=*max).contains(&position.last) {
        let value = position.last;
        let message = format!(
            "setval: value {value} is out of bounds for sequence \"{name}\" ({min}..{max})"
        );
        return Err(Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    require_reach(Some(sequence.slot()), ctx)?;
    ctx.step()?;
    let key = sequence_key(sequence.id);
    ctx.store.set_position(&key, sequence.slot(), position)?;
    note(sequence, key, position, ctx);
    Ok(Value::Int8(position.last))
}

/// Records a step for the rest of the transaction, and for the connection.
fn note(sequence: &Sequence, key: Bytes, position: Position, ctx: &mut ExecCtx<'_>) {
    let (id, oid, touched) = (sequence.id, sequence.meta.oid, &mut ctx.sequences);
    let before = touched.all.iter().position(|entry| entry.id == id);
    let before = before.and_then(|index| touched.all.remove(index).current);
    touched.all.push(Entry {
        id,
        oid,
        key,
        slot: sequence.slot(),
        position,
        current: position.called.then_some(position.last).or(before),
    });
    if !position.called {
        return;
    }
    let drawn = Drawn {
        oid,
        value: position.last,
        is_last: touched.last == Some(oid),
    };
    // One notice for each sequence, in the order of their last use.
    let same = |notice: &_| Drawn::from_notice(notice).is_some_and(|old| old.oid == oid);
    if let Some(index) = ctx.notices.iter().rposition(same) {
        ctx.notices.remove(index);
    }
    ctx.notices.push(drawn.into_notice());
}

fn current_of(oid: u32, ctx: &ExecCtx<'_>) -> Option<i64> {
    let own = ctx.sequences.all.iter().rev().filter(|e| e.oid == oid);
    let earlier = || session_value(ctx.env.context.as_deref()?, Some(oid));
    own.filter_map(|entry| entry.current)
        .next()
        .or_else(earlier)
}

pub fn current_value(sequence: &Sequence, ctx: &ExecCtx<'_>) -> Result<Value> {
    let value = current_of(sequence.meta.oid, ctx).ok_or_else(|| {
        let name = &sequence.name;
        let message = format!("currval of sequence \"{name}\" is not yet defined in this session");
        Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
    });
    value.map(Value::Int8)
}

pub fn last_value(ctx: &ExecCtx<'_>) -> Result<Value> {
    let earlier = || u32::try_from(session_value(ctx.env.context.as_deref()?, None)?).ok();
    let oid = ctx.sequences.last.or_else(earlier);
    let exists = |oid: &u32| ctx.catalog().object(*oid).is_some();
    let value = oid.filter(exists).and_then(|oid| current_of(oid, ctx));
    let undefined = || {
        Error::new(
            sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "lastval is not yet defined in this session",
        )
    };
    value.map(Value::Int8).ok_or_else(undefined)
}

/// After a rollback to a savepoint: no value is given twice within a transaction.
pub(super) fn restore(ctx: &mut ExecCtx<'_>) -> Result<()> {
    for entry in ctx.sequences.all.iter() {
        ctx.store
            .set_position(&entry.key, entry.slot, entry.position)?;
    }
    Ok(())
}

fn exhausted(sequence: &Sequence) -> Error {
    let (bound, limit) = match sequence.increment > 0 {
        true => ("maximum", sequence.max),
        false => ("minimum", sequence.min),
    };
    let name = &sequence.name;
    Error::new(
        sqlstate::SEQUENCE_GENERATOR_LIMIT_EXCEEDED,
        format!("nextval: reached {bound} value of sequence \"{name}\" ({limit})"),
    )
}
