//! Finds stored rows that break a foreign key. It reads a snapshot and takes no lock.

use std::collections::BTreeMap;

use super::super::{ExecCtx, violations};
use super::{constrained_key, probe};
use crate::plan::Link;
use crate::{Value, codec};
use kernel_base::error::{Error, Result};

/// The position of each of `rows` that has no parent, with the error that describes it.
pub fn orphans(
    link: &Link,
    rows: &[Vec<Value>],
    ctx: &mut ExecCtx<'_>,
) -> Result<Vec<(usize, Error)>> {
    // Each distinct key is looked up once.
    let mut keys: BTreeMap<_, (Vec<Value>, Vec<usize>)> = BTreeMap::new();
    for (position, row) in rows.iter().enumerate() {
        if let Some(key) = constrained_key(link, row) {
            let entry = keys.entry(codec::key::encode(&key, &[]));
            entry.or_insert((key, Vec::new())).1.push(position);
        }
    }
    // Only MATCH FULL constrains a key with a NULL, and no parent satisfies it.
    let is_complete = |key: &[Value]| !key.iter().any(Value::is_null);
    let wanted = keys.values().map(|(key, _)| &key[..]);
    probe::prefetch(&link.parent, wanted.filter(|key| is_complete(key)), ctx)?;
    let mut found = Vec::new();
    for (key, positions) in keys.values() {
        if !is_complete(key) || probe::first_row(&link.parent, key, false, ctx)?.is_none() {
            let error = violations::parent_missing(link, key);
            found.extend(positions.iter().map(|position| (*position, error.clone())));
        }
    }
    found.sort_by_key(|(position, _)| *position);
    Ok(found)
}
