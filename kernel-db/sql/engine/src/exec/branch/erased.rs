//! Fits a delta to a base in which an erasure has changed rows.
//!
//! The key of a tombstone may hold an erased value, and the base may have new index entries for rows
//! that the branch has replaced. Tables and indexes that the branch has dropped or rewritten leave
//! their keys in the delta, and the stored reads hold the values of keys.

use std::sync::Arc;

use super::diff::written_ids;
use super::{Base, handle_for, hide_personal_keys};
use crate::bind;
use crate::catalog::{Catalog, Table};
use crate::exec::ExecCtx;
use crate::exec::entries;
use kernel_base::branch::reads::TableReads;
use kernel_base::branch::registry::HOME;
use kernel_base::branch::{
    Branch, BranchStore, Changes, Lane, LockKind, Pages, Space, row_of, trunk_key,
};
use kernel_base::error::Result;
use kernel_base::transaction::{Purpose, Store, TxnEnv};

/// `catalog` is the branch's, and `store` a transaction on the trunk that has fenced the branch.
pub fn repair_delta(
    (branch, base): (Branch, &Base),
    catalog: &Arc<Catalog>,
    store: &mut dyn Store,
    env: &mut TxnEnv,
) -> Result<()> {
    let mut ids = written_ids(branch, Space::Rows, store)?;
    ids.extend(written_ids(branch, Space::IndexEntries, store)?);
    for id in ids {
        let table = catalog.table_by_id(id);
        let is_affected =
            table.is_none_or(|table| table.personal.is_some() || !table.foreign_keys.is_empty());
        let Some(lane) = base.rules.modes.of(id).lane(branch).filter(|_| is_affected) else {
            continue;
        };
        delete_unused((branch, lane), (id, table), store)?;
        if let Some(table) = table {
            hide_base_entries(
                (branch, lane),
                base,
                &handle_for(catalog, table, table.meta.owner),
                table,
                store,
                env,
            )?;
        }
    }
    let stored = Pages::new(branch.services_lane().bounds(Space::Reads, None), HOME);
    for (key, row) in stored.collect(store)? {
        let mut reads = TableReads::from_bytes(&row)?;
        hide_personal_keys(catalog, &mut reads);
        // The table of a locked row may have been marked since.
        if LockKind::of(&reads) == Some(LockKind::Rows) {
            reads.widen();
        }
        store.put(&key, reads.to_bytes(), HOME)?;
    }
    Ok(())
}

/// Deletes the keys of dropped storage, and the tombstones that hide nothing.
fn delete_unused(
    (branch, lane): (Branch, Lane),
    (id, table): (u32, Option<&Arc<Table>>),
    store: &mut dyn Store,
) -> Result<()> {
    let is_stored = |key: &[u8]| {
        let index = u16::from_be_bytes([key[4], key[5]]);
        table.is_some_and(|table| index == 0 || table.all_indexes().any(|own| own.id == index))
    };
    for space in [Space::Rows, Space::IndexEntries] {
        for slot in branch.slots().map(Some) {
            let mut pages = Pages::new(lane.bounds(space, Some(id)), slot);
            while let Some(page) = pages.next(store)? {
                for (place, value) in page {
                    let key = trunk_key(&place);
                    if !is_stored(&key)
                        || row_of(value).is_none()
                            && store.get_for(Purpose::Base(branch), &key, slot)?.is_none()
                    {
                        store.delete(&place, slot)?;
                    }
                }
            }
        }
    }
    Ok(())
}

/// Gives each changed row exactly its own index entries.
fn hide_base_entries(
    (branch, lane): (Branch, Lane),
    base: &Base,
    catalog: &Arc<Catalog>,
    table: &Arc<Table>,
    store: &mut dyn Store,
    env: &mut TxnEnv,
) -> Result<()> {
    let rules = bind::table_rules(catalog, table)?;
    let mut changes = Changes::of_table(branch, lane, table.id);
    while let Some(page) = changes.next(store)? {
        let mut own = BranchStore::new(store, branch, &base.rules.modes, 0);
        let ctx = &mut ExecCtx::new(&mut own, env, catalog, None);
        for change in page.iter().filter(|change| change.base.is_some()) {
            for index in table.all_indexes() {
                let decode =
                    |stored: &Option<_>| stored.as_ref().map(|own| rules.decode(own)).transpose();
                let (old, new) = (decode(&change.base)?, decode(&change.row)?);
                entries::exchange(&rules, index, (old.as_deref(), new.as_deref()), ctx)?;
            }
        }
    }
    Ok(())
}
