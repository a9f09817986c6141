//! The catalogue: the roles, databases, schemas, tables, views, sequences, functions and types that
//! exist at one version.
//!
//! A catalogue is an immutable value behind an `Arc`. Its maps are persistent, so a clone costs
//! O(1) and a change O(log n). Every object has a stable oid and is changed only by
//! [`Catalog::put`] and [`Catalog::remove`], which record the oid.
//!
//! A catalogue holds the objects of all databases. It also has a [`NameScope`]: the database and
//! the search path in which it resolves names. [`Catalog::scoped`] gives a handle with another one.

mod access;
mod acl;
mod audit;
mod casts;
mod column_access;
mod declared;
mod dependencies;
mod enums;
mod extension;
mod function;
mod held;
mod layout;
mod materialized;
mod names;
mod object;
pub mod oid;
mod options;
mod past;
mod polymorphic;
mod quota;
mod resolve;
mod restore;
mod result;
mod role;
mod scope;
mod serial;
mod since;
mod stored;
pub mod system;
mod table;
mod types;
pub mod upgrade;
mod view;

use std::sync::Arc;

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use serde::{Deserialize, Serialize};

pub use access::denied;
pub use acl::{Acl, AclKind, Grant, Privileges, Secured};
pub use audit::{AUDIT, auditor};
pub use dependencies::{Dependencies, Flag, Key};
pub use enums::{EnumDef, EnumLabel};
pub use extension::Extension;
pub use function::{
    ArgMode, ColumnType, FunctionArg, FunctionDef, Language, Procedure, Returned, Returns,
    RoutineKind,
};
pub use kernel_sql_syntax::ddl::options::{
    Deferral, Identity, IndexMethod, OnCommit, PolicyCommand, ReferentialAction, TriggerEvent,
};
pub use kernel_sql_types::scope::{Actor, DEFAULT_DATABASE, KERNEL_SCHEMA, NameScope, PUBLIC};
pub use layout::{COPY_IDS, Growth, Layout, TableMove};
pub use materialized::Materialized;
pub use object::{Database, Meta, Object, Schema, View};
pub use options::{FunctionOptions, Parallel, Support, UserAggregate};
pub use past::{Past, READ_DROPPED_TABLE};
pub use quota::Quotas;
pub use resolve::{DO_BLOCK, PG_CATALOG, PG_TEMP, Relation, is_built_in_schema, no_schema};
pub use restore::Restore;
pub use role::{
    BOOTSTRAP_ROLE, DATABASE_OWNER_ROLE, DefaultAcl, MONITOR_ROLE, PUBLIC_ROLE, READ_ALL_ROLE,
    Role, WRITE_ALL_ROLE,
};
pub use since::{Cause, Since, Start};
pub use table::{
    CLOCKS_APART_US, Capture, CaptureLevel, CapturedSince, CheckDef, ColumnDef, Emptied,
    ForeignKey, Index, IndexColumn, IndexState, Personal, Policy, Restriction, RowSecurity,
    Sequence, SequenceType, Table, Trigger, TriggerCall,
};
pub use types::{CompositeDef, DomainDef};

use names::{Names, Space};
use scope::Cache;

/// Table ids below are the kernel's own.
pub const FIRST_TABLE_ID: u32 = 100;
/// Table id under which every partition keeps its own metadata, and the system group the catalogue.
pub const META_TABLE_ID: u32 = 0;
/// Table id of the counters behind sequences and hidden row ids; one row per sequence or table and partition.
pub const COUNTER_TABLE_ID: u32 = 1;
// 2 is the table of unfinished transactions (`partition::records`).

/// The locale that classifies the characters of a new database.
pub const DEFAULT_CTYPE: &str = "C.UTF-8";

/// The oid of the schema `public` that the database `dbos` starts with.
pub const PUBLIC_SCHEMA: u32 = 91;

/// A dropped table (`index` none) or index, so that partitions can drop its keys when they install `version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dropped {
    pub table: u32,
    pub index: Option<u16>,
    pub version: u64,
}

/// All objects at one version. The default value has no objects, not even a database.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Grows by one with every change.
    pub version: u64,
    /// The next oid or storage id.
    pub next_id: u32,
    /// Some partition may still hold their keys.
    pub dropped: Vec<Dropped>,
    /// Functions are compiled so that a replay can show their statements.
    pub traces: bool,
    /// Some in the catalogue of a branch.
    pub branch: Option<Arc<crate::exec::branch::Rules>>,
    /// Some in a catalogue for the past. See [`Catalog::set_rights_version`].
    rights_version: Option<u64>,
    /// See [`Catalog::described`]. It has the same scope.
    earlier: Option<Arc<Catalog>>,
    objects: RedBlackTreeMapSync<u32, Object>,
    names: Names,
    /// The oids that were put or removed since [`Catalog::take_changed`].
    changed: RedBlackTreeSetSync<u32>,
    /// The last version at which this catalogue has seen a table's rows change their partitions.
    pub moved_version: u64,
    /// That of the default database.
    layout: Option<Layout>,
    scope: Arc<NameScope>,
    cache: Cache,
}

impl Catalog {
    /// The catalogue of a new cluster: version 1, with the database `dbos` and its schema `public`.
    /// The first schema change stores the database, and so its locale.
    pub fn new() -> Self {
        let mut catalog = Self {
            version: 1,
            next_id: FIRST_TABLE_ID,
            ..Self::default()
        };
        catalog.install(Object::from(Database {
            meta: Meta::new(DEFAULT_DATABASE, 0),
            name: "dbos".to_string(),
            ctype: Some(DEFAULT_CTYPE.to_string()),
            ..Database::default()
        }));
        catalog.install(Object::from(Schema {
            meta: Meta::new(PUBLIC_SCHEMA, DEFAULT_DATABASE),
            name: PUBLIC.to_string(),
        }));
        catalog
    }

    pub fn object(&self, oid: u32) -> Option<&Object> {
        dependencies::note(|| Key::object(oid));
        self.objects.get(&oid)
    }

    /// The objects of all databases, by oid.
    pub fn objects(&self) -> impl Iterator<Item = &Object> {
        dependencies::note(|| Key::ALL);
        self.objects.values()
    }

    fn stamp(&self, key: Key) -> u64 {
        self.names.stamps.get(key)
    }

    pub fn take_id(&mut self) -> u32 {
        self.next_id += 1;
        self.next_id - 1
    }

    /// Adds an object or replaces the one with its oid, as a change of the next version.
    pub fn put(&mut self, object: impl Into<Object>) {
        let mut object = object.into();
        object.meta_mut().version = self.version + 1;
        self.changed.insert_mut(object.oid());
        self.install(object);
    }

    /// Removes one object, as a change. What it contains and what depends on it stays.
    pub fn remove(&mut self, oid: u32) -> Option<Object> {
        let removed = self.uninstall(oid)?;
        self.changed.insert_mut(oid);
        Some(removed)
    }

    /// Adds or replaces an object as it was stored. This is not recorded as a change.
    pub fn install(&mut self, mut object: Object) {
        if let Object::Table(table) = &mut object {
            Table::inherit_marks(table);
        }
        if let (Some(Object::Table(old)), Object::Table(new)) =
            (self.uninstall(object.oid()), &object)
            && new.has_moved_from(&old)
        {
            self.moved_version = new.meta.version;
        }
        self.names.add(&object);
        if let (Object::Database(database), DEFAULT_DATABASE) = (&object, object.oid()) {
            self.layout = database.layout;
        }
        self.objects.insert_mut(object.oid(), object);
    }

    /// Removes an object without recording a change.
    pub fn uninstall(&mut self, oid: u32) -> Option<Object> {
        self.cache = Cache::default();
        let old = self.objects.get(&oid)?.clone();
        self.names.remove(&old);
        self.objects.remove_mut(&oid);
        Some(old)
    }

    /// The oids that were put or removed, in ascending order.
    pub fn changed(&self) -> impl Iterator<Item = u32> {
        self.changed.iter().copied()
    }

    /// Returns [`Catalog::changed`] and clears it.
    pub fn take_changed(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.changed).iter().copied().collect()
    }

    fn within(&self, space: Space, parent: u32) -> impl Iterator<Item = &Object> {
        let oids = self.names.within(space, parent);
        oids.filter_map(|oid| self.object(oid))
    }

    /// The schemas of a database, or the objects of a schema.
    pub fn children(&self, parent: u32) -> impl Iterator<Item = &Object> {
        let spaces = [
            Space::Schema,
            Space::Relation,
            Space::Function,
            Space::Type,
            Space::Installed,
        ];
        spaces
            .into_iter()
            .flat_map(move |space| self.within(space, parent))
    }

    /// The objects that list `oid` in [`Meta::depends`].
    pub fn dependents(&self, oid: u32) -> impl Iterator<Item = &Object> {
        self.within(Space::Dependent, oid)
    }

    /// The table whose rows are stored under `id`, in any database.
    pub fn table_by_id(&self, id: u32) -> Option<&Arc<Table>> {
        self.within(Space::Storage, id).next()?.as_table()
    }

    pub fn table_by_oid(&self, oid: u32) -> Option<&Arc<Table>> {
        self.object(oid)?.as_table()
    }

    /// The tables of all databases.
    pub fn all_tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.objects().filter_map(Object::as_table)
    }

    pub fn databases(&self) -> impl Iterator<Item = &Arc<Database>> {
        let entries = self.within(Space::Database, 0);
        entries
            .filter_map(Object::as_database)
            .filter(|database| !database.dropped)
    }

    /// The stored schemas of the handle's database.
    pub fn schemas(&self) -> impl Iterator<Item = &Arc<Schema>> {
        self.within(Space::Schema, self.scope.database)
            .filter_map(Object::as_schema)
    }

    /// Objects of the handle's database, ordered by schema and name.
    fn in_database(&self, space: Space) -> impl Iterator<Item = &Object> {
        self.schemas()
            .flat_map(move |schema| self.within(space, schema.meta.oid))
    }

    /// The tables of the handle's database.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.in_database(Space::Relation)
            .filter_map(Object::as_table)
    }

    pub fn views(&self) -> impl Iterator<Item = &Arc<View>> {
        self.in_database(Space::Relation)
            .filter_map(Object::as_view)
    }

    pub fn sequences(&self) -> impl Iterator<Item = &Arc<Sequence>> {
        self.in_database(Space::Relation)
            .filter_map(Object::as_sequence)
    }

    /// Definitions only: [`Catalog::callable`] gives the copy to compile.
    pub fn functions(&self) -> impl Iterator<Item = &Arc<FunctionDef>> {
        self.in_database(Space::Function)
            .filter_map(Object::as_function)
    }

    pub fn enums(&self) -> impl Iterator<Item = &Arc<EnumDef>> {
        self.in_database(Space::Type).filter_map(Object::as_enum)
    }

    pub fn domains(&self) -> impl Iterator<Item = &Arc<DomainDef>> {
        self.in_database(Space::Type).filter_map(Object::as_domain)
    }

    pub fn composites(&self) -> impl Iterator<Item = &Arc<CompositeDef>> {
        self.in_database(Space::Relation)
            .filter_map(Object::as_composite)
    }

    /// What TRUNCATE took out of the tables there are.
    pub fn emptied(&self) -> impl Iterator<Item = &Emptied> {
        self.all_tables().flat_map(|table| &table.emptied)
    }

    /// Indexes that still have to be filled: (table, index).
    pub fn unfinished_indexes(&self) -> Vec<(Arc<Table>, u16)> {
        let mut found = Vec::new();
        for table in self.all_tables() {
            for index in table
                .all_indexes()
                .filter(|i| i.state == IndexState::WriteOnly)
            {
                found.push((Arc::clone(table), index.id));
            }
        }
        found
    }
}
