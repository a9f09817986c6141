//! Moves each sequence past the values that its columns hold.
//!
//! `nextval` commits in the sequence's partition alone. It can be lost while the row that has its
//! value survives in another partition.

use std::collections::BTreeMap;

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_base::link::Link;
use kernel_base::sequence::{Position, SequenceRow};
use kernel_base::topology::SYSTEM;
use kernel_replication::partition::records::{self, Record};
use kernel_sql::catalog::{CLOCKS_APART_US, Catalog, Object, Sequence, Table};
use kernel_sql::codec::row;
use kernel_sql::exec::sequences::sequence_key;
use kernel_sql::quote::{plain_literal, qualified};
use kernel_sql::transaction::meta_key;
use kernel_storage::StateSnapshot;

use super::survivor::Replica;

/// The new rows of one group's sequences, by their keys.
pub type Advanced = BTreeMap<Bytes, SequenceRow>;

/// The sequences that are behind, by their groups. The replicas must be back at `cut`.
pub fn advanced(replicas: &[Replica], cut: u64) -> Result<BTreeMap<usize, Advanced>> {
    let mut catalog = Catalog::new();
    replicas[SYSTEM as usize].each_row(&meta_key(b"object/"), |_, row| {
        catalog.install(Object::from_bytes(&row.value)?);
        Ok(())
    })?;
    let recorded = catalog.layout().map(|layout| layout.partitions as usize);
    let partitions = recorded.unwrap_or(replicas.len() - 1);
    let prepared = prepared_rows(replicas)?;
    let mut advanced: BTreeMap<usize, Advanced> = BTreeMap::new();
    for sequence in catalog.objects().filter_map(Object::as_sequence) {
        let group = usize::from(sequence.slot()) % partitions + 1;
        // No older row has a value whose `nextval` is lost.
        let kept_until = replicas[group].evidence.covered_ts.min(cut);
        let since = kept_until.saturating_sub(CLOCKS_APART_US.unsigned_abs());
        let key = sequence_key(sequence.id);
        let stored = replicas[group].store.get(&key)?.map(|row| row.value);
        let stored = SequenceRow::from_bytes(stored.as_ref())?;
        // Without a row, a sequence with counters follows those of all partitions.
        if sequence.cycle || sequence.has_counters() && stored.is_none() {
            continue;
        }
        let initial = Position {
            last: sequence.restart.unwrap_or(sequence.start),
            called: false,
        };
        let before = stored.map_or(initial, |row| row.position);
        let mut position = before;
        for (table, column) in columns(&catalog, sequence) {
            let (prefix, types) = (
                [&table.id.to_be_bytes()[..], &[0, 0]].concat(),
                table.types(),
            );
            let mut visit = |stored: &Bytes| -> Result<()> {
                let values = row::decode(&*table.arranged(stored)?, &types[..=column])?;
                if let Some(last) = values[column].as_int()
                    && would_return(sequence, position, last)
                {
                    position = Position { last, called: true };
                }
                Ok(())
            };
            for replica in replicas {
                replica.each_row(&prefix, |_, row| {
                    if row.ts > since {
                        visit(&row.value)
                    } else {
                        Ok(())
                    }
                })?;
            }
            for replica in replicas {
                each_staged_row(replica, &prefix, &mut visit)?;
            }
            let mut own = prepared.iter().filter(|(key, _)| key.starts_with(&prefix));
            own.try_for_each(|(_, row)| visit(row))?;
        }
        if position != before {
            let row = SequenceRow::after(stored, position);
            advanced.entry(group).or_default().insert(key, row);
        }
    }
    Ok(advanced)
}

/// Visits the rows with `prefix` that large transactions have staged. Such a transaction need not
/// write to the sequence's partition, if its table has a home.
fn each_staged_row(
    replica: &Replica,
    prefix: &[u8],
    mut visit: impl FnMut(&Bytes) -> Result<()>,
) -> Result<()> {
    for txn in records::stagers(&replica.store)? {
        replica.each_row(&records::staged_key(txn, &[]), |key, row| {
            for (key, value) in records::staged_writes(key, &row.value)? {
                // A link stands for a stored row.
                if let Some(value) = value.filter(|value| Link::of(value).is_none())
                    && key.starts_with(prefix)
                {
                    visit(&value)?;
                }
            }
            Ok(())
        })?;
    }
    Ok(())
}

/// The rows that small transactions may still commit.
fn prepared_rows(replicas: &[Replica]) -> Result<Vec<(Bytes, Bytes)>> {
    let mut rows = Vec::new();
    for replica in replicas {
        for (_, _, record) in records::load(&replica.store)? {
            let Record::Prepared(record) = record else {
                continue;
            };
            let whole = (0..)
                .zip(record.writes)
                .filter(|(index, _)| !record.patched.contains(index));
            rows.extend(whole.filter_map(|(_, write)| Some((write.key, write.value?))));
        }
    }
    Ok(rows)
}

/// The columns that own the sequence, or whose default is its next value.
fn columns<'c>(catalog: &'c Catalog, sequence: &Sequence) -> Vec<(&'c Table, usize)> {
    let name = plain_literal(&qualified(
        catalog.schema_name(&sequence.meta),
        &sequence.name,
    ));
    let calls = [
        format!("nextval({name})"),
        format!("nextval({name}::regclass)"),
    ];
    let database = |schema| catalog.object(schema).map(|schema| schema.meta().parent);
    let mut found = Vec::new();
    for table in catalog.all_tables() {
        if database(table.meta.parent) != database(sequence.meta.parent) {
            continue;
        }
        let owner = sequence
            .owner_column
            .filter(|_| sequence.meta.depends.contains(&table.meta.oid));
        for (position, column) in table.visible_columns().iter().enumerate() {
            let default = column
                .default
                .as_deref()
                .unwrap_or_default()
                .trim_start_matches("pg_catalog.");
            if owner == Some(table.number_of(position))
                || calls.iter().any(|call| call.eq_ignore_ascii_case(default))
            {
                found.push((&**table, position));
            }
        }
    }
    found
}

/// True if `value` follows `position`. The sequence's limit does not count: a row that uses it as a
/// sentinel must not exhaust the sequence.
fn would_return(sequence: &Sequence, position: Position, value: i64) -> bool {
    let (distance, step) = (
        i128::from(value) - i128::from(position.last),
        i128::from(sequence.increment),
    );
    let is_within = if step > 0 {
        value < sequence.max
    } else {
        value > sequence.min
    };
    is_within && distance % step == 0 && distance / step >= i128::from(position.called)
}
