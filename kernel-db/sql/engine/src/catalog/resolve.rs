//! Name resolution within the handle's database and along its search path.
//!
//! `pg_catalog`, `information_schema` and `dbos` exist in every database without being stored.
//! Users may create objects in `dbos`; it is stored from the first of them on.

use std::sync::Arc;

use super::KERNEL_SCHEMA;
use super::names::Space;
use super::{
    AUDIT, AclKind, Catalog, Database, FunctionDef, Index, Meta, Object, Privileges, Schema,
    Sequence, Table, View, system,
};
use kernel_base::error::{Error, Result};
use kernel_base::schema_version::FIRST_VERSION;

pub const PG_CATALOG: &str = "pg_catalog";
/// The alias of the connection's temporary schema.
pub const PG_TEMP: &str = "pg_temp";

/// The name of the function that a DO block becomes. No text can contain it, and it is in no schema.
pub const DO_BLOCK: &str = "\0do";

/// True for the schemas that exist without being stored.
pub fn is_built_in_schema(name: &str) -> bool {
    matches!(name, PG_CATALOG | "information_schema" | KERNEL_SCHEMA)
}

/// What a relation's name means.
#[derive(Clone, Copy, Debug)]
pub enum Relation<'a> {
    /// A user's table or a system table.
    Table(&'a Arc<Table>),
    View(&'a Arc<View>),
    Sequence(&'a Arc<Sequence>),
    Composite(&'a Arc<super::CompositeDef>),
    /// An index of the table, or its primary key (`None`).
    Index(&'a Arc<Table>, Option<&'a Index>),
}

impl<'a> Relation<'a> {
    /// An index has the owner of its table. None for a system table.
    pub fn secured(self) -> Option<super::Secured<'a>> {
        match self {
            Self::Table(table) | Self::Index(table, _) => {
                (!table.is_system).then(|| table.secured())
            }
            Self::View(view) => Some(view.secured()),
            Self::Composite(def) => Some(def.secured()),
            Self::Sequence(sequence) => Some(sequence.secured()),
        }
    }

    /// None for an index or a system table.
    pub fn oid(self) -> Option<u32> {
        match self {
            Self::Table(table) => (!table.is_system).then_some(table.meta.oid),
            Self::View(view) => Some(view.meta.oid),
            Self::Composite(def) => Some(def.meta.oid),
            Self::Sequence(sequence) => Some(sequence.meta.oid),
            Self::Index(..) => None,
        }
    }

    /// The kind as messages name it.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Table(_) => "table",
            Self::View(_) => "view",
            Self::Composite(_) => "composite type",
            Self::Sequence(_) => "sequence",
            Self::Index(..) => "index",
        }
    }
}

impl Catalog {
    fn first_named(&self, space: Space, parent: u32, name: &str) -> Option<&Object> {
        self.object(*self.names.named(space, parent, name).first()?)
    }

    /// The database of this name, or its tombstone.
    pub fn database_entry(&self, name: &str) -> Option<&Arc<Database>> {
        self.first_named(Space::Database, 0, name)?.as_database()
    }

    pub fn database(&self, name: &str) -> Option<&Arc<Database>> {
        self.database_entry(name).filter(|found| !found.dropped)
    }

    /// The database of an object that is in a schema.
    pub fn database_of(&self, meta: &super::Meta) -> Option<u32> {
        // The object of a schema never moves, so plans need not depend on it.
        Some(self.objects.get(&meta.parent)?.as_schema()?.meta.parent)
    }

    /// The handle's database, unless it was dropped.
    pub fn current_database(&self) -> Option<&Arc<Database>> {
        let found = self.object(self.scope.database)?.as_database();
        found.filter(|found| !found.dropped)
    }

    /// Whether letters beyond ASCII have a case and a class. Plans depend on the database's row
    /// only while that may change: before a node has loaded the catalogue, and during a restore.
    pub fn knows_unicode(&self) -> bool {
        let database = self
            .objects
            .get(&self.scope.database)
            .and_then(Object::as_database);
        let Some(database) = database else {
            return false;
        };
        let is_restoring = database
            .restore
            .as_ref()
            .is_some_and(|restore| !restore.finished);
        if self.version == FIRST_VERSION || is_restoring {
            super::dependencies::note(|| super::Key::object(database.meta.oid));
        }
        database.ctype.is_some()
    }

    /// 0A000 unless `name`, the first part of `database.schema.object`, reaches this database.
    pub fn check_database(&self, name: &str) -> Result<()> {
        let reached = self.database_entry(name).map(|entry| entry.meta.oid);
        if reached.unwrap_or(super::DEFAULT_DATABASE) == self.scope.database {
            return Ok(());
        }
        let message = format!("cross-database references are not implemented: \"{name}\"");
        Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
    }

    /// A stored schema of the handle's database.
    pub fn schema(&self, name: &str) -> Option<&Arc<Schema>> {
        let name = match name {
            PG_TEMP => self.scope.temp.as_deref()?,
            name => name,
        };
        self.first_named(Space::Schema, self.scope.database, name)?
            .as_schema()
    }

    pub fn has_schema(&self, name: &str) -> bool {
        is_built_in_schema(name) || self.schema(name).is_some()
    }

    /// The name of the schema that holds an object.
    pub fn schema_name(&self, meta: &Meta) -> &str {
        self.object(meta.parent).map_or(PG_CATALOG, Object::name)
    }

    /// The schemas to search: the given one, or the path. As in PostgreSQL, the temporary schema
    /// and `pg_catalog` come first unless the path places them, and a schema that the role may not
    /// use is skipped.
    pub fn search<'a>(&'a self, schema: Option<&'a str>) -> Vec<&'a str> {
        if let Some(schema) = schema {
            return vec![schema];
        }
        let path = self.scope.path.iter().map(String::as_str);
        let implicit = [PG_TEMP, PG_CATALOG].into_iter();
        let implicit = implicit.filter(|name| !self.scope.path.iter().any(|on| on == name));
        implicit
            .chain(path.filter(|name| self.may_search(name)))
            .collect()
    }

    /// The table, view, sequence or index that a name means.
    pub fn relation(&self, schema: Option<&str>, name: &str) -> Option<Relation<'_>> {
        self.search(schema).into_iter().find_map(|schema| {
            let stored = self.schema(schema);
            let stored = stored.and_then(|schema| self.relation_in(schema.meta.oid, name));
            stored.or_else(|| system::table(schema, name).map(Relation::Table))
        })
    }

    /// As [`Catalog::relation`], for a statement that reads. It also finds the audit table and the
    /// fallback relations of the schema `dbos`, which DDL does not see.
    pub fn readable_relation(&self, schema: Option<&str>, name: &str) -> Option<Relation<'_>> {
        self.relation(schema, name).or_else(|| {
            let searched = self.search(schema);
            let audit = (name == AUDIT.name && searched.contains(&PG_CATALOG)).then_some(&*AUDIT);
            // The view of a PostgreSQL extension needs no schema.
            let is_reached =
                searched.contains(&KERNEL_SCHEMA) || schema.is_none() && name.starts_with("pg_");
            let fallback = system::fallback(name).filter(|_| is_reached);
            audit.or(fallback).map(Relation::Table)
        })
    }

    /// The stored relation of this name in the schema with this oid.
    pub fn relation_in(&self, schema: u32, name: &str) -> Option<Relation<'_>> {
        match self.first_named(Space::Relation, schema, name) {
            Some(Object::Table(table)) => Some(Relation::Table(table)),
            Some(Object::View(view)) => Some(Relation::View(view)),
            Some(Object::Composite(def)) => Some(Relation::Composite(def)),
            Some(Object::Sequence(sequence)) => Some(Relation::Sequence(sequence)),
            _ => {
                let table = self.first_named(Space::Index, schema, name)?.as_table()?;
                let index = table.indexes.iter().find(|index| index.name == name);
                Some(Relation::Index(table, index))
            }
        }
    }

    pub fn table(&self, schema: Option<&str>, name: &str) -> Option<&Arc<Table>> {
        match self.relation(schema, name)? {
            Relation::Table(table) => Some(table),
            _ => None,
        }
    }

    pub fn view(&self, schema: Option<&str>, name: &str) -> Option<&Arc<View>> {
        match self.relation(schema, name)? {
            Relation::View(view) => Some(view),
            _ => None,
        }
    }

    /// The sequence of this name on the search path.
    pub fn sequence(&self, name: &str) -> Option<&Arc<Sequence>> {
        self.sequence_in(None, name)
    }

    pub fn sequence_in(&self, schema: Option<&str>, name: &str) -> Option<&Arc<Sequence>> {
        match self.relation(schema, name)? {
            Relation::Sequence(sequence) => Some(sequence),
            _ => None,
        }
    }

    /// The secondary index of this name on the search path, and its table.
    pub fn index(&self, name: &str) -> Option<(&Arc<Table>, &Index)> {
        match self.relation(None, name)? {
            Relation::Index(table, index) => Some((table, index?)),
            _ => None,
        }
    }

    /// The object that defines the type of this name. Enums and domains come before all row types.
    pub fn user_type(&self, schema: Option<&str>, name: &str) -> Option<&Object> {
        [Space::Type, Space::Relation]
            .into_iter()
            .find_map(|space| {
                self.search(schema).into_iter().find_map(|schema| {
                    let found = self.first_named(space, self.schema(schema)?.meta.oid, name);
                    found.filter(|own| own.data_type().is_some())
                })
            })
    }

    /// The callable overloads of `name` on the search path.
    pub fn functions_named(&self, name: &str) -> Vec<Arc<FunctionDef>> {
        self.functions_in(None, name)
    }

    /// The callable overloads of `name`. An overload hides those with the same argument types in
    /// later schemas. The temporary schema is searched only if it is named.
    pub fn functions_in(&self, schema: Option<&str>, name: &str) -> Vec<Arc<FunctionDef>> {
        let mut found: Vec<Arc<FunctionDef>> = Vec::new();
        let searched = self.search(schema).into_iter();
        let searched = searched.filter(|on| schema.is_some() || *on != PG_TEMP);
        let schemas = searched.filter_map(|schema| Some(self.schema(schema)?.meta.oid));
        for schema in schemas.chain((name == DO_BLOCK).then_some(0)) {
            let earlier = found.len();
            let oids = self.names.named(Space::Function, schema, name);
            for def in oids.iter().filter_map(|&o| self.object(o)?.as_function()) {
                let hides = |other: &Arc<FunctionDef>| other.arg_types() == def.arg_types();
                if !found[..earlier].iter().any(hides) {
                    found.push(self.callable(def));
                }
            }
        }
        found
    }

    /// The first schema on the path that exists: `current_schema()`.
    pub fn current_schema(&self) -> Option<&str> {
        let mut path = self.scope.path.iter().map(String::as_str);
        path.find(|name| *name == PG_TEMP || self.has_schema(name) && self.may_search(name))
    }

    /// The schema for a new object: the given one, or the current schema. The temporary schema and
    /// `dbos` are stored on first use. 42501 if the current role may not create there.
    pub fn creation_schema(&mut self, schema: Option<&str>) -> Result<Arc<Schema>> {
        let Some(name) = schema.or(self.current_schema()) else {
            let message = "no schema has been selected to create in";
            return Err(Error::new(sqlstate::INVALID_SCHEMA_NAME, message));
        };
        if name.starts_with("pg_temp_") && Some(name) != self.scope.temp.as_deref() {
            let message = "cannot create relations in temporary schemas of other sessions";
            return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
        }
        let is_temporary = name.starts_with(PG_TEMP);
        let (place, needed) = match self.schema(name) {
            Some(found) if !is_temporary => (Some(found.secured()), Privileges::CREATE),
            _ if name == KERNEL_SCHEMA => (self.secured_database(), Privileges::CREATE),
            _ if is_temporary => (self.secured_database(), Privileges::TEMPORARY),
            _ => (None, Privileges::NONE),
        };
        place.map_or(Ok(()), |place| self.require(place, needed))?;
        if let Some(found) = self.schema(name) {
            return Ok(Arc::clone(found));
        }
        let name = match (name, &self.scope.temp) {
            (PG_TEMP, Some(temp)) => temp.clone(),
            (PG_TEMP, None) => {
                return Err(Error::unsupported("a temporary object in this context"));
            }
            (KERNEL_SCHEMA, _) => name.to_string(),
            _ if is_built_in_schema(name) => {
                let message = "permission denied: the system's schemas cannot be changed";
                return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
            }
            _ => return Err(no_schema(name)),
        };
        let (oid, database) = (self.take_id(), self.scope.database);
        // A temporary schema grants nothing. Its connection reaches it by name.
        let meta = match is_temporary {
            true => Meta::new(oid, database),
            false => self.new_meta(oid, database, AclKind::Schema),
        };
        let schema = Arc::new(Schema { meta, name });
        self.put(Object::Schema(Arc::clone(&schema)));
        Ok(schema)
    }
}

/// 3F000.
pub fn no_schema(name: &str) -> Error {
    Error::new(
        sqlstate::INVALID_SCHEMA_NAME,
        format!("schema \"{name}\" does not exist"),
    )
}
