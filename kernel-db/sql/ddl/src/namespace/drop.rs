//! DROP SCHEMA, DROP PROCEDURE and `DROP [MATERIALIZED] VIEW`, and the views that go with a dropped object.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::target::{describe, find_target, is_missing};
use crate::Change;
use crate::dependents::{dependents_of, release, remove_dependents, still_needed};
use crate::tables::{drop_sequence, remove_tables};
use kernel_base::error::Result;
use kernel_sql_engine::bind::view::{ColumnUse, check, column_use, readers_through_functions};
use kernel_sql_engine::catalog::{Catalog, Object, Table, View};
use kernel_sql_engine::exec::Notice;
use kernel_sql_syntax::ddl::namespace::Target;
use kernel_sql_types::errors::no_function;

/// Objects that one message lists, as in PostgreSQL.
const LISTED_MAX: usize = 100;

/// An object that has to go, and the description of what it depends on.
type Dependent = (Object, String);

pub(super) fn drop_targets(
    change: &mut Change<'_>,
    targets: &[Target],
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    if targets.iter().all(|target| target.kind.is_routine()) {
        let mut targets = targets.iter();
        return targets.try_for_each(|target| {
            let found = find_target(change, target).and_then(|found| {
                found
                    .as_function()
                    .cloned()
                    .ok_or_else(|| no_function(target.name()))
            });
            crate::function::drop_routine(change, found, if_exists, cascade)
        });
    }
    let mut roots = Vec::new();
    for target in targets {
        match find_target(change, target) {
            Ok(object) => {
                if let Some(secured) = object.secured() {
                    change.catalog.require_droppable(secured)?;
                }
                roots.push(object);
            }
            Err(error) if if_exists && is_missing(&error) => {
                change.skip_missing(&error);
            }
            Err(error) => return Err(error),
        }
    }
    if roots.iter().any(|root| root.as_table().is_some()) {
        let materialized = Vec::from_iter(roots.iter().map(Object::oid));
        return remove_tables(change, &materialized, cascade);
    }
    let mut dependents = Vec::new();
    for root in &roots {
        let shown = describe(&change.catalog, root);
        let mut children: Vec<&Object> = change.catalog.children(root.oid()).collect();
        children.sort_by_key(|child| child.oid());
        // A sequence that belongs to a column goes with its table, unmentioned.
        children.retain(|child| child.as_sequence().is_none_or(|s| s.owner.is_none()));
        dependents.extend(
            children
                .into_iter()
                .map(|child| (child.clone(), shown.clone())),
        );
    }
    add_views(&change.catalog, &roots, &mut dependents);
    let what = match roots.as_slice() {
        [only] => describe(&change.catalog, only),
        _ => "desired object(s)".to_string(),
    };
    report(change, &what, &dependents, cascade)?;
    let views = roots
        .iter()
        .chain(dependents.iter().map(|(object, _)| object));
    for view in views.filter(|object| object.as_view().is_some()) {
        release_view(change, view, cascade)?;
        change.catalog.remove(view.oid());
    }
    let schemas = roots
        .iter()
        .filter_map(|root| Some(root.as_schema()?.meta.oid));
    remove_schemas(change, &schemas.collect::<Vec<_>>())
}

/// Makes an object, or a column of a table, free to be dropped. 2BP01 if views use it; under
/// CASCADE they are dropped.
pub(crate) fn drop_views_on(
    change: &mut Change<'_>,
    oid: u32,
    column: Option<&str>,
    cascade: bool,
) -> Result<()> {
    let Some(object) = change.catalog.object(oid) else {
        return Ok(());
    };
    let mut what = describe(&change.catalog, object);
    if let Some(column) = column {
        what = format!("column {column} of {what}");
    }
    let mut dependents = Vec::new();
    let views = change.catalog.dependents(oid).filter_map(Object::as_view);
    for view in views.filter(|view| !view.has_trigger_function(oid)) {
        let used = column.map(|name| column_use(&change.catalog, view, oid, name));
        if used.transpose()? != Some(ColumnUse::None) {
            dependents.push((Object::View(view.clone()), what.clone()));
        }
    }
    if let Some((table, column)) = object.as_table().zip(column) {
        for view in readers_through_functions(&change.catalog, table, column)? {
            if dependents
                .iter()
                .all(|(other, _)| other.oid() != view.oid())
            {
                dependents.push((view, what.clone()));
            }
        }
    }
    drop_views(change, &what, dependents, cascade)
}

/// As [`drop_views_on`], for the primary key `what`. A view needs it if it groups by the
/// key and selects other columns. `keyless` is the table without the key.
pub(crate) fn drop_views_grouping_by_key(
    change: &mut Change<'_>,
    keyless: &Table,
    what: &str,
    cascade: bool,
) -> Result<()> {
    let mut without = Catalog::clone(&change.shared());
    without.put(keyless.clone());
    let without = Arc::new(without);
    let is_ungrouped = |view: &View| {
        check(&without, view).is_err_and(|e| e.sqlstate() == sqlstate::GROUPING_ERROR)
    };
    let users = change.catalog.dependents(keyless.meta.oid);
    let views = users.filter(|user| user.as_view().is_some_and(|view| is_ungrouped(view)));
    let dependents = views.map(|view| (view.clone(), what.to_string())).collect();
    drop_views(change, what, dependents, cascade)
}

/// Drops the views that need `what`, and those that need them. 2BP01 without `cascade`.
fn drop_views(
    change: &mut Change<'_>,
    what: &str,
    mut dependents: Vec<Dependent>,
    cascade: bool,
) -> Result<()> {
    add_views(&change.catalog, &[], &mut dependents);
    report(change, what, &dependents, cascade)?;
    for (view, _) in dependents {
        release_view(change, &view, cascade)?;
        change.catalog.remove(view.oid());
    }
    Ok(())
}

/// A `regclass` constant in a default or a check does not keep a view.
fn release_view(change: &mut Change<'_>, view: &Object, cascade: bool) -> Result<()> {
    let mut users = dependents_of(change, view.oid());
    users.retain(|own| {
        !matches!(
            own,
            crate::dependents::Dependent::Default(..) | crate::dependents::Dependent::Check(..)
        )
    });
    remove_dependents(change, users, &describe(&change.catalog, view), cascade)
}

/// Adds the views that depend on `roots` or on `found`, directly or through other views.
fn add_views(catalog: &Catalog, roots: &[Object], found: &mut Vec<Dependent>) {
    let known = roots.iter().chain(found.iter().map(|(object, _)| object));
    let mut queue: Vec<Object> = known.cloned().collect();
    let mut seen: BTreeSet<u32> = queue.iter().map(Object::oid).collect();
    let mut next = 0;
    while let Some(used) = queue.get(next).cloned() {
        for view in catalog.dependents(used.oid()) {
            let is_reader = |own: &Arc<View>| !own.has_trigger_function(used.oid());
            if view.as_view().is_some_and(is_reader) && seen.insert(view.oid()) {
                queue.push(view.clone());
                found.push((view.clone(), describe(catalog, &used)));
            }
        }
        next += 1;
    }
}

/// Refuses to drop `what`, or tells the client what goes with it.
fn report(
    change: &mut Change<'_>,
    what: &str,
    dependents: &[Dependent],
    cascade: bool,
) -> Result<()> {
    let line = |(object, used): &Dependent| match cascade {
        true => format!("drop cascades to {}", describe(&change.catalog, object)),
        false => format!("{} depends on {used}", describe(&change.catalog, object)),
    };
    let lines: Vec<String> = dependents.iter().take(LISTED_MAX).map(line).collect();
    let lines = lines.join("\n");
    match dependents.len() {
        0 => {}
        _ if !cascade => {
            return Err(still_needed(what)
                .detail(lines)
                .hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        1 => change.tell(lines),
        count => {
            let message = format!("drop cascades to {count} other objects");
            change.notices.push(Notice {
                detail: Some(lines),
                ..Notice::new("NOTICE", sqlstate::SUCCESSFUL_COMPLETION, message)
            });
        }
    }
    Ok(())
}

/// Removes schemas, their objects and all that depends on those, without notices.
pub(crate) fn remove_schemas(change: &mut Change<'_>, schemas: &[u32]) -> Result<()> {
    let children = schemas.iter().flat_map(|&oid| change.catalog.children(oid));
    remove_objects(change, children.cloned().collect())?;
    for &oid in schemas {
        change.catalog.remove(oid);
    }
    Ok(())
}

/// Removes objects and all that depends on them, without notices.
pub(crate) fn remove_objects(change: &mut Change<'_>, objects: Vec<Object>) -> Result<()> {
    let notices = change.notices.len();
    let tables: Vec<u32> = objects
        .iter()
        .filter_map(|o| Some(o.as_table()?.meta.oid))
        .collect();
    remove_tables(change, &tables, true)?;
    // An object may be gone by its turn, because it depended on an earlier one.
    for oid in objects.iter().map(Object::oid) {
        match change.catalog.object(oid).cloned() {
            Some(Object::Sequence(sequence)) => drop_sequence(change, &sequence, true)?,
            Some(other) => {
                release(change, oid, &describe(&change.catalog, &other), true)?;
                change.catalog.remove(oid);
            }
            None => {}
        }
    }
    change.notices.truncate(notices);
    Ok(())
}
