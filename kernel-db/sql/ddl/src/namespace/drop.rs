//! DROP SCHEMA and DROP VIEW, and the views that go with a dropped object.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::target::{describe, is_missing};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::view::{ColumnUse, check, column_use, readers_through_functions};
use kernel_sql_engine::catalog::{Catalog, Object, Table, View};
use kernel_sql_engine::exec::Notice;
use kernel_sql_syntax::ddl::namespace::Target;

/// Objects that one message lists, as in PostgreSQL.
const LISTED_MAX: usize = 100;

/// An object that has to go, and the description of what it depends on.
type Dependent = (Object, String);

impl Change<'_> {
    pub(super) fn drop_targets(
        &mut self,
        targets: &[Target],
        if_exists: bool,
        cascade: bool,
    ) -> Result<()> {
        let mut roots = Vec::new();
        for target in targets {
            match self.find_target(target) {
                Ok(object) => {
                    if let Some(secured) = object.secured() {
                        self.catalog.require_droppable(secured)?;
                    }
                    roots.push(object);
                }
                Err(error) if if_exists && is_missing(&error) => {
                    self.tell(
                        sqlstate::SUCCESSFUL_COMPLETION,
                        format!("{}, skipping", error.message()),
                    );
                }
                Err(error) => return Err(error),
            }
        }
        let mut dependents = Vec::new();
        for root in &roots {
            let shown = describe(&self.catalog, root);
            let mut children: Vec<&Object> = self.catalog.children(root.oid()).collect();
            children.sort_by_key(|child| child.oid());
            // A sequence that belongs to a column goes with its table, unmentioned.
            children.retain(|child| child.as_sequence().is_none_or(|s| s.owner.is_none()));
            dependents.extend(
                children
                    .into_iter()
                    .map(|child| (child.clone(), shown.clone())),
            );
        }
        self.add_views(&roots, &mut dependents);
        let what = match roots.as_slice() {
            [only] => describe(&self.catalog, only),
            _ => "desired object(s)".to_string(),
        };
        self.report(&what, &dependents, cascade)?;
        let views = roots
            .iter()
            .chain(dependents.iter().map(|(object, _)| object));
        for view in views.filter(|object| object.as_view().is_some()) {
            self.release_policies(view, cascade)?;
            self.catalog.remove(view.oid());
        }
        let schemas = roots
            .iter()
            .filter_map(|root| Some(root.as_schema()?.meta.oid));
        self.remove_schemas(&schemas.collect::<Vec<_>>())
    }

    /// Makes an object, or a column of a table, free to be dropped. 2BP01 if views use it; under
    /// CASCADE they are dropped.
    pub fn drop_views_on(&mut self, oid: u32, column: Option<&str>, cascade: bool) -> Result<()> {
        let Some(object) = self.catalog.object(oid) else {
            return Ok(());
        };
        let mut what = describe(&self.catalog, object);
        if let Some(column) = column {
            what = format!("column {column} of {what}");
        }
        let mut dependents = Vec::new();
        for view in self.catalog.dependents(oid).filter_map(Object::as_view) {
            let used = column.map(|name| column_use(&self.catalog, view, oid, name));
            if used.transpose()? != Some(ColumnUse::None) {
                dependents.push((Object::View(view.clone()), what.clone()));
            }
        }
        if let Some((table, column)) = object.as_table().zip(column) {
            for view in readers_through_functions(&self.catalog, table, column)? {
                if dependents
                    .iter()
                    .all(|(other, _)| other.oid() != view.oid())
                {
                    dependents.push((view, what.clone()));
                }
            }
        }
        self.drop_views(&what, dependents, cascade)
    }

    /// As [`Self::drop_views_on`], for the primary key `what`. A view needs it if it groups by the
    /// key and selects other columns. `keyless` is the table without the key.
    pub fn drop_views_grouping_by_key(
        &mut self,
        keyless: &Table,
        what: &str,
        cascade: bool,
    ) -> Result<()> {
        let mut without = Catalog::clone(&self.shared());
        without.put(keyless.clone());
        let without = Arc::new(without);
        let is_ungrouped = |view: &View| {
            check(&without, view).is_err_and(|e| e.sqlstate() == sqlstate::GROUPING_ERROR)
        };
        let users = self.catalog.dependents(keyless.meta.oid);
        let views = users.filter(|user| user.as_view().is_some_and(|view| is_ungrouped(view)));
        let dependents = views.map(|view| (view.clone(), what.to_string())).collect();
        self.drop_views(what, dependents, cascade)
    }

    /// Drops the views that need `what`, and those that need them. 2BP01 without `cascade`.
    fn drop_views(
        &mut self,
        what: &str,
        mut dependents: Vec<Dependent>,
        cascade: bool,
    ) -> Result<()> {
        self.add_views(&[], &mut dependents);
        self.report(what, &dependents, cascade)?;
        for (view, _) in dependents {
            self.release_policies(&view, cascade)?;
            self.catalog.remove(view.oid());
        }
        Ok(())
    }

    /// Apart from other views, only policies and `regclass` constants can depend on a view.
    fn release_policies(&mut self, view: &Object, cascade: bool) -> Result<()> {
        let mut policies = self.dependents_of(view.oid());
        policies.retain(|own| matches!(own, crate::dependents::Dependent::Policy(..)));
        self.remove_dependents(policies, &describe(&self.catalog, view), cascade)
    }

    /// Adds the views that depend on `roots` or on `found`, directly or through other views.
    fn add_views(&self, roots: &[Object], found: &mut Vec<Dependent>) {
        let known = roots.iter().chain(found.iter().map(|(object, _)| object));
        let mut queue: Vec<Object> = known.cloned().collect();
        let mut seen: BTreeSet<u32> = queue.iter().map(Object::oid).collect();
        let mut next = 0;
        while let Some(used) = queue.get(next).cloned() {
            for view in self.catalog.dependents(used.oid()) {
                if view.as_view().is_some() && seen.insert(view.oid()) {
                    queue.push(view.clone());
                    found.push((view.clone(), describe(&self.catalog, &used)));
                }
            }
            next += 1;
        }
    }

    /// Refuses to drop `what`, or tells the client what goes with it.
    fn report(&mut self, what: &str, dependents: &[Dependent], cascade: bool) -> Result<()> {
        let line = |(object, used): &Dependent| match cascade {
            true => format!("drop cascades to {}", describe(&self.catalog, object)),
            false => format!("{} depends on {used}", describe(&self.catalog, object)),
        };
        let lines: Vec<String> = dependents.iter().take(LISTED_MAX).map(line).collect();
        let lines = lines.join("\n");
        match dependents.len() {
            0 => {}
            _ if !cascade => {
                let message = format!("cannot drop {what} because other objects depend on it");
                return Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .detail(lines)
                    .hint("Use DROP ... CASCADE to drop the dependent objects too."));
            }
            1 => self.tell(sqlstate::SUCCESSFUL_COMPLETION, lines),
            count => self.notify(Notice {
                severity: "NOTICE".to_string(),
                sqlstate: sqlstate::SUCCESSFUL_COMPLETION.to_string(),
                message: format!("drop cascades to {count} other objects"),
                detail: Some(lines),
                hint: None,
            }),
        }
        Ok(())
    }

    /// Removes schemas, their objects and all that depends on those, without notices.
    pub(crate) fn remove_schemas(&mut self, schemas: &[u32]) -> Result<()> {
        let children = schemas.iter().flat_map(|&oid| self.catalog.children(oid));
        self.remove_objects(children.cloned().collect())?;
        for &oid in schemas {
            self.catalog.remove(oid);
        }
        Ok(())
    }

    /// Removes objects and all that depends on them, without notices.
    pub(crate) fn remove_objects(&mut self, objects: Vec<Object>) -> Result<()> {
        let notices = self.notices.len();
        let tables: Vec<u32> = objects
            .iter()
            .filter_map(|o| Some(o.as_table()?.meta.oid))
            .collect();
        self.remove_tables(&tables, true)?;
        // An object may be gone by its turn, because it depended on an earlier one.
        for oid in objects.iter().map(Object::oid) {
            match self.catalog.object(oid).cloned() {
                Some(Object::Sequence(sequence)) => self.drop_sequence(&sequence, true)?,
                Some(other) => {
                    self.release(oid, &describe(&self.catalog, &other), true)?;
                    self.catalog.remove(oid);
                }
                None => {}
            }
        }
        self.notices.truncate(notices);
        Ok(())
    }
}
