//! Finds the rows of a system relation that a query names, without computing the others.
//!
//! 1. `columns` lists the columns of each relation that identify an object.
//! 2. `path` finds a condition that gives the values of such a column. They may come from a later
//!    step of the join, which is then searched first.
//! 3. `selection` finds the objects that these values name. The relation's usual function computes
//!    the rows of those objects.
//!
//! A column that leads to no object, such as the name of a constraint, is looked up in the cached
//! relation. The executor still tests every condition, so a search may return too many rows.

mod columns;
mod path;
mod selection;

pub(super) use selection::Selection;

use std::sync::Arc;

use super::model::members;
use super::oid;
use super::relations::{self, Source};
use super::rows::Rows;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, Table};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::steps::SystemSearch;
use kernel_sql_types::Value;
use path::Path;
use selection::Keys;

/// The steps that computing one row costs.
const STEPS_PER_ROW: u64 = 2;
/// A step reads its whole relation once its searches have cost so many steps for each object.
const SEARCH_STEPS_PER_OBJECT: u64 = 8;
/// In a catalogue that has used more ids, a thread computes the oids of indexes and constraints.
const IDS_ON_EVENT_LOOP_MAX: u32 = 10_000;

/// As `SystemExtension::search`.
pub(crate) fn search(
    search: &SystemSearch<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Vec<Vec<Value>>>> {
    let catalog = search.catalog.described_handle();
    if let Some(spent) = search.spent {
        let objects = usize::try_from(spent / SEARCH_STEPS_PER_OBJECT).unwrap_or(usize::MAX);
        if members(&catalog).nth(objects).is_none() {
            return Ok(None);
        }
    }
    match Path::find(search.steps) {
        Some(path) => path.rows(&catalog, &search.frame, ctx),
        None => Ok(None),
    }
}

/// The rows whose column has one of `keys`.
fn rows_with(
    path: &Path<'_>,
    keys: &Keys,
    catalog: &Arc<Catalog>,
    ctx: &mut ExecCtx<'_>,
) -> Result<Option<Vec<Vec<Value>>>> {
    let Some(fill) = relations::source(path.table) else {
        return Ok(None);
    };
    ctx.steps(1 + keys.values().len() as u64)?;
    if keys.values().is_empty() {
        return Ok(Some(Vec::new()));
    }
    if columns::shows_parts(path.table) && catalog.next_id > IDS_ON_EVENT_LOOP_MAX {
        oid::prepare_parts(catalog, &mut ctx.env.budget)?;
    }
    let Some(selection) = Selection::of_keys(catalog, path.meaning, keys) else {
        let whole = relations::computed(catalog, path.table, fill, ctx)?;
        return whole
            .find(path.column, keys.values(), &mut ctx.env.budget)
            .map(Some);
    };
    ctx.steps(selection.search_steps())?;
    let mut rows = compute(&selection, path.table, fill)?;
    ctx.steps(STEPS_PER_ROW * rows.len() as u64)?;
    rows.retain(|row| keys.contains(&row[path.column]));
    Ok(Some(rows))
}

/// The rows of `table` that describe the selected objects.
pub(super) fn compute(
    selection: &Selection<'_>,
    table: &Table,
    fill: Source,
) -> Result<Vec<Vec<Value>>> {
    let mut rows = Rows::new(selection, table)?;
    fill(&mut rows, selection.catalog());
    rows.finish()
}
