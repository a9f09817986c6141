//! What a rollback to an earlier time does to the catalogue.
//!
//! The objects of that time become the next schema version. A table gets its storage id of that time
//! back, and the partitions return the keys under that id to their state of then. The storage that
//! is left behind becomes garbage, so the rollback can be undone like any other schema change.
//!
//! Roles, temporary objects and `irreversible` tables do not go back. Neither does protection that
//! was added since: the modules `privileges`, `policies` and `personal` keep it in the catalogue,
//! and `rows` in the tables.

mod chosen;
mod irreversible;
mod last_seen;
mod personal;
mod policies;
mod privileges;
mod rows;
mod storage;

use std::collections::BTreeSet;
use std::sync::Arc;

use super::SchemaWork;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Store, Transaction, TxnEnv};
use kernel_sql_engine::catalog::{
    Catalog, DEFAULT_DATABASE, Database, Meta, NameScope, Object, PUBLIC_ROLE, READ_DROPPED_TABLE,
    Role, Table,
};
use kernel_sql_engine::exec::branch::is_temporary;
use kernel_sql_engine::schema::Uncommitted;
use kernel_sql_types::admin::ChangedObject;
use kernel_sql_types::settings::HELD_BEFORE;

pub use chosen::Neighbours;
pub use last_seen::LastSeen;
pub use storage::RollbackRows;

/// What the user has asked of a rollback.
#[derive(Clone, Debug, Default)]
pub struct RollbackChoice {
    /// The names of the chosen tables. If it is empty, everything goes back.
    pub tables: Vec<String>,
    /// Privileges, owners, policies and shares go back too.
    pub restores_access: bool,
}

/// The plan of one rollback.
pub struct WayBack {
    now: Arc<Catalog>,
    then: Catalog,
    /// Today's objects, and the dropped ones as they were last seen.
    latest: Catalog,
    restores_access: bool,
    change: Uncommitted,
    /// The oids of the objects that go back, whether or not their definitions change.
    oids: BTreeSet<u32>,
    /// No tables were chosen.
    is_whole: bool,
    pub neighbours: Neighbours,
    /// The protection that does not go back.
    pub kept: Vec<ChangedObject>,
    /// A snapshot retains the garbage of that time, whether or not it is due.
    pub is_retained: bool,
}

/// The catalogue that `store`, a snapshot of the system group, holds.
pub fn stored_catalog(store: &mut dyn Store, env: &mut TxnEnv) -> Result<Catalog> {
    let mut refresh = super::Refresh::of(&Catalog::new());
    loop {
        let request = refresh.request();
        if matches!(request, SchemaWork::Migrate) {
            return Err(Error::unsupported(
                "a rollback to before the upgrade of the catalogue",
            ));
        }
        if let Some(catalog) = refresh.receive(&request.run(store, env)?)? {
            return Ok(catalog);
        }
    }
}

impl WayBack {
    pub fn plan(
        now: &Arc<Catalog>,
        then: &Catalog,
        last_seen: &LastSeen,
        choice: &RollbackChoice,
    ) -> Result<Self> {
        check_same_cluster(now, then)?;
        let tables = &choice.tables;
        let mut oids = match tables.is_empty() {
            true => lasting(now).chain(lasting(then)).collect(),
            false => chosen::objects(now, then, tables)?,
        };
        let mut kept = personal::keep_new_opt_outs(now, then, &mut oids)?;
        if tables.is_empty() {
            irreversible::keep(now, then, &mut oids);
        }
        let mut target = Catalog::clone(now);
        target.take_changed();
        for &oid in &oids {
            let current = now.object(oid);
            match then.object(oid).map(|old| returned(old, current)) {
                None => drop(target.remove(oid)),
                Some(old) if is_same(&old, current)? => {}
                Some(old) => target.put(old),
            }
        }
        let latest = last_seen.latest(now, then);
        let mut keeper = Keeper {
            then,
            latest: &latest,
            target: &mut target,
            kept: &mut kept,
        };
        for &oid in &oids {
            if !choice.restores_access {
                let is_known = visible(now, oid).is_some() || last_seen.has(oid);
                keeper.keep_privileges(oid, is_known)?;
                keeper.keep_policies(oid);
            }
            keeper.keep_marks(oid, choice.restores_access)?;
        }
        let mut target = without_idle_changes(now, &target)?;
        let neighbours = match tables.is_empty() {
            true => Neighbours::default(),
            false => chosen::check(now, then, &target, &oids)?,
        };
        drop_broken_temporaries(now, &mut target);
        link_foreign_keys(&mut target);
        restore_missing_roles(then, &mut target);
        let changed = target.take_changed().into_iter().collect();
        let change = Uncommitted {
            changed,
            ..Uncommitted::over(Arc::new(target))
        };
        Ok(Self {
            now: Arc::clone(now),
            then: then.clone(),
            latest,
            restores_access: choice.restores_access,
            kept,
            change,
            oids,
            is_whole: tables.is_empty(),
            neighbours,
            is_retained: false,
        })
    }

    /// The catalogue after the rollback.
    pub fn target(&self) -> &Arc<Catalog> {
        &self.change.catalog
    }

    pub fn changes_schema(&self) -> bool {
        !self.change.changed.is_empty()
    }

    /// The storage ids whose keys go back.
    pub fn storage_ids(&self) -> Vec<u32> {
        let tables = self.oids.iter();
        let tables = tables.filter_map(|oid| self.target().table_by_oid(*oid));
        let tables = tables.filter(|table| !self.keeps_rows(table));
        tables.map(|table| table.id).collect()
    }

    /// The rows of a cluster-local table describe the running cluster, which a rollback does not
    /// change. They go back only if the table was chosen, or must match a parent or an older definition.
    fn keeps_rows(&self, table: &Table) -> bool {
        let oid = table.meta.oid;
        let versions = self.target().object(oid).zip(self.now.object(oid));
        self.is_whole
            && self.now.is_cluster_local(table)
            && table.foreign_keys.is_empty()
            && (!self.change.changed.contains(&oid)
                || versions
                    .is_some_and(|(old, new)| crate::namespace::differ_in_comments(old, new)))
    }

    pub fn changed_objects(&self) -> Vec<ChangedObject> {
        let (now, target) = (&*self.now, &**self.target());
        let describe = |oid: &u32| {
            let (change, object, catalog) = match (visible(now, *oid), visible(target, *oid)) {
                (None, None) => return None,
                (None, Some(new)) => ("restored", new, target),
                (Some(_), Some(new)) => ("reverted", new, target),
                (Some(old), None) => ("dropped", old, now),
            };
            Some(listed(catalog, object, change.to_string()))
        };
        self.change.changed.iter().filter_map(describe).collect()
    }
}

/// Carries the protection of `latest` into the objects that have gone back in `target`.
struct Keeper<'a> {
    then: &'a Catalog,
    latest: &'a Catalog,
    target: &'a mut Catalog,
    kept: &'a mut Vec<ChangedObject>,
}

impl Keeper<'_> {
    fn note(&mut self, oid: u32, change: String) {
        let object = self.target.object(oid);
        let entry = object.map(|object| listed(self.target, object, change));
        self.kept.extend(entry);
    }
}

fn listed(catalog: &Catalog, object: &Object, change: String) -> ChangedObject {
    ChangedObject {
        kind: object.kind().to_string(),
        name: full_name(catalog, object),
        change,
    }
}

/// `target`, in which only the objects that differ from those of `now` count as changed.
fn without_idle_changes(now: &Catalog, target: &Catalog) -> Result<Catalog> {
    let mut result = now.clone();
    result.take_changed();
    for oid in target.changed() {
        match target.object(oid) {
            None => drop(result.remove(oid)),
            Some(new) if is_same(new, now.object(oid))? => {}
            Some(new) => result.put(new.clone()),
        }
    }
    Ok(result)
}

/// The catalogue as the node itself sees it in the database of `table`.
fn in_database_of(catalog: &Catalog, table: &Table) -> Catalog {
    let mut scoped = catalog.clone();
    scoped.set_scope(Arc::new(NameScope {
        database: catalog.database_of(&table.meta).unwrap_or(DEFAULT_DATABASE),
        ..NameScope::default()
    }));
    scoped
}

/// The other objects of `catalog` that have a name of `object`.
fn namesakes(catalog: &Catalog, object: &Object) -> Vec<u32> {
    let names = object.name_keys();
    let siblings = catalog.children(object.meta().parent);
    let others = siblings.filter(|other| other.oid() != object.oid());
    let same = others.filter(|other| !other.name_keys().is_disjoint(&names));
    same.map(Object::oid).collect()
}

/// The object, unless it is the tombstone of a database.
fn visible(catalog: &Catalog, oid: u32) -> Option<&Object> {
    let object = catalog.object(oid)?;
    let is_tombstone = object.as_database().is_some_and(|own| own.dropped);
    (!is_tombstone).then_some(object)
}

/// The name as `--table` takes it. It includes the database unless that is the default one.
fn full_name(catalog: &Catalog, object: &Object) -> String {
    let name = kernel_sql_types::quote::quoted_identifier(object.name());
    let parent = catalog.object(object.meta().parent);
    match parent.filter(|parent| parent.oid() != DEFAULT_DATABASE) {
        Some(parent) => format!("{}.{name}", full_name(catalog, parent)),
        None => name,
    }
}

fn check_same_cluster(now: &Catalog, then: &Catalog) -> Result<()> {
    if let Some(restore) = now.unfinished_restore() {
        return Err(restore.unfinished_error());
    }
    if !now.routes_like(then) {
        let hint = format!("go back to a time after the repartitioning; {READ_DROPPED_TABLE}");
        Err(Error::unsupported("a rollback to before a repartitioning").hint(hint))
    } else if now.restore() != then.restore() {
        Err(
            Error::unsupported("a rollback to before a restore of a backup")
                .hint("go back to a time after the restore of a backup"),
        )
    } else {
        Ok(())
    }
}

/// True if a rollback can bring the object back.
pub(super) fn is_lasting(catalog: &Catalog, object: &Object) -> bool {
    object.as_role().is_none() && !is_temporary(catalog, object)
}

fn lasting(catalog: &Catalog) -> impl Iterator<Item = u32> {
    let objects = catalog.objects();
    let objects = objects.filter(|object| is_lasting(catalog, object));
    objects.map(Object::oid)
}

/// The definition that `old` has after the rollback.
fn returned(old: &Object, current: Option<&Object>) -> Object {
    match (old, current) {
        (Object::Table(old), _) => {
            let current = current.and_then(Object::as_table);
            storage::returned_table(old, current.map(Arc::as_ref)).into()
        }
        (Object::Database(old), Some(Object::Database(current))) => {
            let mut database = Database::clone(old);
            database.layout = current.layout;
            database.had_roles = current.had_roles;
            database.ctype.clone_from(&current.ctype);
            // A release of a restored cluster's work is final.
            if !current.settings.contains_key(HELD_BEFORE) {
                database.settings.remove(HELD_BEFORE);
            }
            database.into()
        }
        _ => old.clone(),
    }
}

/// True if the definitions differ at most in their versions and in the starts of their rights.
fn is_same(object: &Object, other: Option<&Object>) -> Result<bool> {
    let Some(other) = other else {
        return Ok(false);
    };
    let mut object = object.clone();
    object.meta_mut().version = other.meta().version;
    object.meta_mut().since.clone_from(&other.meta().since);
    Ok(object.to_bytes()? == other.to_bytes()?)
}

/// Drops the temporary objects that need something that the rollback removes or redefines.
fn drop_broken_temporaries(now: &Catalog, target: &mut Catalog) {
    loop {
        let is_lost = |oid: &u32| match (now.object(*oid), visible(target, *oid)) {
            (None, _) => false,
            (_, None) => true,
            (Some(Object::Composite(old)), Some(Object::Composite(new))) => old != new,
            (Some(Object::Domain(old)), Some(Object::Domain(new))) => old != new,
            (Some(Object::Enum(old)), Some(Object::Enum(new))) => old.labels != new.labels,
            (Some(Object::Table(old)), Some(Object::Table(new))) if old.columns != new.columns => {
                true
            }
            (Some(old), Some(new)) => old.name() != new.name(),
        };
        let is_broken = |object: &&Object| {
            let Meta {
                parent, depends, ..
            } = object.meta();
            is_temporary(now, object)
                && (visible(target, *parent).is_none()
                    || depends
                        .iter()
                        .copied()
                        .chain(parents(object))
                        .any(|oid| is_lost(&oid)))
        };
        let broken: Vec<u32> = target
            .objects()
            .filter(is_broken)
            .map(Object::oid)
            .collect();
        if broken.is_empty() {
            return;
        }
        for oid in broken {
            target.remove(oid);
        }
    }
}

/// The oids of the tables that an object's foreign keys refer to.
fn parents(object: &Object) -> impl Iterator<Item = u32> {
    let tables = object.as_table().into_iter();
    tables.flat_map(|table| table.foreign_keys.iter().map(|key| key.parent))
}

/// Makes `Table::referenced_by` agree with the foreign keys.
fn link_foreign_keys(target: &mut Catalog) {
    let links = target.objects().flat_map(|child| {
        let oid = child.oid();
        parents(child).map(move |parent| (parent, oid))
    });
    let links: BTreeSet<(u32, u32)> = links.collect();
    let tables: Vec<Arc<Table>> = target.all_tables().cloned().collect();
    for table in tables {
        let oid = table.meta.oid;
        let mut referenced_by = table.referenced_by.clone();
        referenced_by.retain(|child| links.contains(&(oid, *child)));
        for &(_, child) in links.range((oid, 0)..=(oid, u32::MAX)) {
            if child != oid && !referenced_by.contains(&child) {
                referenced_by.push(child);
            }
        }
        if referenced_by != table.referenced_by {
            target.put(Table {
                referenced_by,
                ..Table::clone(&table)
            });
        }
    }
}

/// A dropped role that a restored object names comes back as a name only: it has no login, no
/// password, no attributes and no memberships. Another owner would lend its own privileges to the
/// role's views and functions.
fn restore_missing_roles(then: &Catalog, target: &mut Catalog) {
    let mut named = BTreeSet::new();
    for object in target.changed().filter_map(|oid| target.object(oid)) {
        let meta = object.meta();
        named.insert(meta.owner);
        let grants = meta.all_grants();
        named.extend(grants.flat_map(|grant| [grant.grantee, grant.grantor]));
        if let Some(table) = object.as_table() {
            named.extend(table.row_security.policies.iter().flat_map(|p| &p.roles));
        }
    }
    named.retain(|oid| *oid != PUBLIC_ROLE && target.role_by_oid(*oid).is_none());
    for oid in named {
        // The last owner of a dropped object may be younger than the rollback's time.
        let old = then.role_by_oid(oid);
        let mut name = old.map_or_else(|| format!("dropped_{oid}"), |old| old.name.clone());
        while target.role(&name).is_some() {
            name = format!("{name}_{oid}");
        }
        target.put(Role {
            meta: Meta::new(oid, 0),
            name,
            inherit: true,
            ..Role::default()
        });
    }
}
