//! A rollback of chosen tables: which objects it takes, and what it must not break.

use std::collections::{BTreeMap, BTreeSet};

use super::{full_name, is_lasting, is_same, namesakes, parents};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, DEFAULT_DATABASE, ForeignKey, Object, PUBLIC, Table};
use kernel_sql_types::quote::identifier_list;

/// The unchosen tables that a foreign key links with a chosen one: their names by storage id. The
/// keys held at the earlier time, so they hold again unless these tables have changed.
#[derive(Debug, Default)]
pub struct Neighbours {
    /// They may only have gained rows.
    pub parents: BTreeMap<u32, String>,
    /// They must be as they were.
    pub children: BTreeMap<u32, String>,
}

impl Neighbours {
    /// The error for a change in one of the tables.
    pub fn changed(&self) -> Error {
        let names = self.parents.values().chain(self.children.values());
        linked(&names.map(String::as_str).collect())
    }
}

fn linked(names: &BTreeSet<&str>) -> Error {
    let names: Vec<&str> = names.iter().copied().collect();
    let message = format!(
        "the rollback could break a foreign key: {} has changed too, and is not chosen",
        names.join(" or ")
    );
    Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .hint(format!("add --table {}", names.join(" --table ")))
}

/// The oids of the tables that have or had these names, and of the sequences that they own.
pub(super) fn objects(now: &Catalog, then: &Catalog, names: &[String]) -> Result<BTreeSet<u32>> {
    let mut tables = BTreeSet::new();
    for name in names {
        let parts = identifier_list(name, '.').filter(|parts| (1..=3).contains(&parts.len()));
        let Some(parts) = parts else {
            return Err(Error::new(
                sqlstate::INVALID_NAME,
                format!("invalid table name {name:?}"),
            )
            .hint("write TABLE, SCHEMA.TABLE or DATABASE.SCHEMA.TABLE"));
        };
        let found = [now, then].map(|catalog| table_named(catalog, &parts));
        if found == [None, None] {
            let message = format!("table {name:?} does not exist, and did not exist at that time");
            return Err(Error::new(sqlstate::UNDEFINED_TABLE, message)
                .hint("outside the schema public, write SCHEMA.TABLE or DATABASE.SCHEMA.TABLE"));
        }
        tables.extend(found.into_iter().flatten());
    }
    let dependents = tables.iter();
    let dependents = dependents.flat_map(|oid| now.dependents(*oid).chain(then.dependents(*oid)));
    let sequences = dependents.filter(|object| object.as_sequence().is_some());
    let sequences: Vec<u32> = sequences.map(Object::oid).collect();
    tables.extend(sequences);
    Ok(tables)
}

fn table_named(catalog: &Catalog, parts: &[String]) -> Option<u32> {
    let mut parts = parts.iter().rev().map(String::as_str);
    let (name, schema) = (parts.next()?, parts.next().unwrap_or(PUBLIC));
    let database = match parts.next() {
        Some(database) => catalog.database(database)?.meta.oid,
        None => DEFAULT_DATABASE,
    };
    let schema = catalog.children(database).find(|o| o.name() == schema)?;
    let mut objects = catalog.children(schema.oid());
    let table = objects.find(|o| o.name() == name && o.as_table().is_some())?;
    is_lasting(catalog, table).then(|| table.oid())
}

/// Fails if `target`, in which only the `chosen` objects went back, is inconsistent.
pub(super) fn check(
    now: &Catalog,
    then: &Catalog,
    target: &Catalog,
    chosen: &BTreeSet<u32>,
) -> Result<Neighbours> {
    let check = Check {
        now,
        then,
        target,
        chosen,
    };
    let neighbours = check.foreign_keys()?;
    for &oid in chosen {
        if let Some(object) = target.object(oid) {
            check.needs(object)?;
            check.name(object)?;
        }
        check.dependents(oid)?;
    }
    Ok(neighbours)
}

struct Check<'a> {
    now: &'a Catalog,
    then: &'a Catalog,
    target: &'a Catalog,
    chosen: &'a BTreeSet<u32>,
}

impl Check<'_> {
    fn foreign_keys(&self) -> Result<Neighbours> {
        let mut neighbours = Neighbours::default();
        for child in self.target.all_tables() {
            for key in &child.foreign_keys {
                let is_chosen = |oid| self.chosen.contains(&oid);
                let (oid, list) = match (is_chosen(child.meta.oid), is_chosen(key.parent)) {
                    (true, false) => (key.parent, &mut neighbours.parents),
                    (false, true) => (child.meta.oid, &mut neighbours.children),
                    _ => continue,
                };
                let name = self.name_of(oid);
                let (old, new) = (self.then.table_by_oid(oid), self.now.table_by_oid(oid));
                let is_intact = |old: &Table, new: &Table| match oid == key.parent {
                    true => has_referenced_key(new, key),
                    false => old.foreign_keys.contains(key),
                };
                match old.zip(new) {
                    Some((old, new)) if old.id == new.id && is_intact(old, new) => {
                        list.insert(new.id, name);
                    }
                    _ => return Err(linked(&BTreeSet::from([name.as_str()]))),
                }
            }
        }
        Ok(neighbours)
    }

    /// The unchosen objects that `object` names must be as it knew them.
    fn needs(&self, object: &Object) -> Result<()> {
        let meta = object.meta();
        let needed = meta.depends.iter().chain([&meta.parent]);
        for &oid in needed.filter(|oid| !self.chosen.contains(oid)) {
            let Some(old) = self.then.object(oid) else {
                continue;
            };
            let is_usable = |new: &Object| match (old, new) {
                (Object::Domain(old), Object::Domain(new)) => {
                    (&old.value, &old.checks) == (&new.value, &new.checks)
                }
                _ if object.fields().iter().any(|(_, own)| {
                    old.as_enum().is_none() && own.data_type.user_id() == Some(oid)
                }) =>
                {
                    old.fields() == new.fields()
                }
                (Object::Enum(old), Object::Enum(new)) => {
                    old.labels.iter().all(|label| new.labels.contains(label))
                }
                _ => true,
            };
            let name = full_name(self.then, old);
            let new = self.now.object(oid);
            if !new.is_some_and(|new| full_name(self.now, new) == name && is_usable(new)) {
                let message = format!(
                    "{} needs {} {name}, which was dropped or changed since",
                    describe(self.then, object),
                    old.kind()
                );
                return Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .hint(self.widen(old)));
            }
        }
        Ok(())
    }

    fn name(&self, object: &Object) -> Result<()> {
        let others = namesakes(self.target, object);
        match others.first().and_then(|oid| self.target.object(*oid)) {
            None => Ok(()),
            Some(other) => {
                let message = format!(
                    "{} or one of its indexes needs a name that {} uses now",
                    describe(self.target, object),
                    describe(self.target, other)
                );
                Err(Error::new(sqlstate::DUPLICATE_TABLE, message)
                    .hint(self.change_or_widen(other)))
            }
        }
    }

    /// An unchosen object that uses a chosen one needs its name and columns of now, unless it is
    /// itself as it was then.
    fn dependents(&self, oid: u32) -> Result<()> {
        let Some(current) = self.now.object(oid) else {
            return Ok(());
        };
        let columns = |object: &Object| object.as_table().map(|table| table.columns.clone());
        let returned = self.target.object(oid);
        let looks_alike = returned.is_some_and(|old| {
            full_name(self.target, old) == full_name(self.now, current)
                && columns(old) == columns(current)
        });
        for user in self.now.dependents(oid).filter(|_| !looks_alike) {
            let is_exempt = self.chosen.contains(&user.oid())
                || !is_lasting(self.now, user)
                || parents(user).any(|parent| parent == oid);
            if is_exempt || returned.is_some() && is_same(user, self.then.object(user.oid()))? {
                continue;
            }
            let message = format!(
                "{} depends on the present definition of {}",
                describe(self.now, user),
                describe(self.now, current)
            );
            return Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .hint(self.change_or_widen(user)));
        }
        Ok(())
    }

    fn name_of(&self, oid: u32) -> String {
        let name = |catalog: &Catalog| Some(full_name(catalog, catalog.object(oid)?));
        name(self.now)
            .or_else(|| name(self.then))
            .unwrap_or_default()
    }

    fn widen(&self, object: &Object) -> String {
        match object.as_table() {
            Some(_) => format!("add --table {}", self.name_of(object.oid())),
            None => "roll back without --table".to_string(),
        }
    }

    fn change_or_widen(&self, object: &Object) -> String {
        let (what, otherwise) = (describe(self.now, object), self.widen(object));
        format!("drop or change {what} first, or {otherwise}")
    }
}

pub(super) fn describe(catalog: &Catalog, object: &Object) -> String {
    format!("{} {}", object.kind(), full_name(catalog, object))
}

fn has_referenced_key(parent: &Table, key: &ForeignKey) -> bool {
    let columns = parent.positions_of(&key.parent_columns);
    columns.is_some_and(|columns| match key.parent_index {
        0 => columns.iter().all(|c| parent.primary_key.contains(c)),
        id => parent.indexes.iter().any(|index| index.id == id),
    })
}
