//! The catalogue as PostgreSQL divides it: relations, indexes, constraints, schemas and comments.

use std::borrow::Cow;
use std::sync::Arc;

use super::kernel_comments;
use super::oid::{self, Part};
use kernel_base::context::Context;
use kernel_sql_engine::catalog::{
    BOOTSTRAP_ROLE, Catalog, CheckDef, ColumnDef, DEFAULT_DATABASE, Deferral, EnumDef, ForeignKey,
    FunctionDef, Index, IndexColumn, KERNEL_SCHEMA, Meta, Object, PUBLIC, Personal,
    ReferentialAction, Relation, Secured, Sequence, Table, is_built_in_schema, system,
};
use kernel_sql_types::quote::{qualified, quoted_identifier};

pub(super) fn database_name(catalog: &Catalog) -> &str {
    catalog.current_database().map_or("", |found| &found.name)
}

/// The kernel's relations can be read in every database. They are listed only in the default
/// database and where users have created the schema, so other databases look like PostgreSQL's.
pub(super) fn lists_kernel_schema(catalog: &Catalog) -> bool {
    catalog.scope().database == DEFAULT_DATABASE || catalog.schema(KERNEL_SCHEMA).is_some()
}

/// True if `pg_class` shows this system relation. Once users have created the schema `dbos`, it
/// omits the fallback relations: a program that looks before it creates must find their names free.
pub(super) fn is_listed(catalog: &Catalog, table: &Table) -> bool {
    if table.schema != KERNEL_SCHEMA {
        return true;
    }
    let is_left_to_users = system::is_fallback(table) && catalog.schema(KERNEL_SCHEMA).is_some();
    lists_kernel_schema(catalog) && !is_left_to_users
}

pub(super) fn schema_names(catalog: &Catalog) -> impl Iterator<Item = &str> {
    let fixed = oid::FIXED_SCHEMAS.into_iter().map(|(_, name)| name);
    let built_in = fixed.filter(|name| match *name {
        KERNEL_SCHEMA => lists_kernel_schema(catalog),
        name => is_built_in_schema(name),
    });
    let stored = catalog.schemas().map(|schema| schema.name.as_str());
    built_in.chain(stored.filter(|name| !is_built_in_schema(name)))
}

/// The objects of the current database's schemas.
pub(super) fn members(catalog: &Catalog) -> impl Iterator<Item = &Object> {
    catalog
        .schemas()
        .flat_map(|schema| catalog.children(schema.meta.oid))
}

pub(super) fn schema_by_oid(catalog: &Catalog, oid: u32) -> Option<&str> {
    match oid::FIXED_SCHEMAS.iter().find(|(fixed, _)| *fixed == oid) {
        Some((_, name)) => catalog.has_schema(name).then_some(name),
        None => Some(&object_by_oid(catalog, oid)?.as_schema()?.name),
    }
}

/// The role that owns an object. `dbos` owns the built-in ones.
pub(super) fn owner(object: Option<Secured<'_>>) -> u32 {
    object.map_or(BOOTSTRAP_ROLE, Secured::owner)
}

pub(super) fn secured_schema<'a>(catalog: &'a Catalog, name: &str) -> Option<Secured<'a>> {
    catalog.schema(name).map(|schema| schema.secured())
}

/// The name of the role with this `Meta::oid`.
pub(super) fn role_name(catalog: &Catalog, id: u32) -> &str {
    catalog.role_by_oid(id).map_or("unknown", |role| &role.name)
}

/// The connection's user, if no role has its name.
pub(super) fn user_without_role<'a>(
    catalog: &Catalog,
    context: Option<&'a Context>,
) -> Option<&'a str> {
    let context = context.filter(|own| own.role_id == 0 && catalog.role(&own.user).is_none());
    context.map(|own| own.user.as_str())
}

/// True if `information_schema` shows an object to the current role.
pub(super) fn is_accessible(catalog: &Catalog, object: Option<Secured<'_>>) -> bool {
    let role = catalog.current_role();
    object.is_none_or(|own| {
        catalog.has_privileges_of(role, own.owner()) || catalog.allows(role, own, own.all())
    })
}

pub(super) fn schema_comment<'a>(catalog: &'a Catalog, name: &str) -> Option<&'a str> {
    let stored = catalog.schema(name)?.meta.comment.as_deref();
    stored.or((name == PUBLIC).then_some("standard public schema"))
}

/// The oid of the schema that holds an object.
pub(super) fn namespace(catalog: &Catalog, meta: &Meta) -> u32 {
    oid::schema(catalog, catalog.schema_name(meta)).unwrap_or(0)
}

/// A database, or an object of the current database.
pub(super) fn object_by_oid(catalog: &Catalog, oid: u32) -> Option<&Object> {
    let object = catalog.object(oid::object_id(oid)?)?;
    let database = match object {
        Object::Database(database) => return (!database.dropped).then_some(object),
        Object::Schema(schema) => schema.meta.parent,
        _ => catalog.object(object.meta().parent)?.meta().parent,
    };
    (database == catalog.scope().database).then_some(object)
}

pub(super) fn function_by_oid(catalog: &Catalog, oid: u32) -> Option<&Arc<FunctionDef>> {
    object_by_oid(catalog, oid)?.as_function()
}

pub(super) fn labels(def: &EnumDef) -> impl Iterator<Item = &str> {
    def.labels.iter().map(|label| label.name.as_str())
}

/// The table and the column number that own a sequence.
pub(super) fn sequence_owner<'a>(
    catalog: &'a Catalog,
    sequence: &Sequence,
) -> Option<(&'a Arc<Table>, u16)> {
    let owner = catalog.relation_in(sequence.meta.parent, sequence.owner.as_deref()?)?;
    let Relation::Table(table) = owner else {
        return None;
    };
    // A released catalogue does not record the column.
    let call = format!("{}'", sequence.name);
    let draws = |column: &ColumnDef| column.default.as_ref().is_some_and(|d| d.contains(&call));
    let by_default = || Some(table.number_of(table.columns.iter().position(draws)?));
    Some((table, sequence.owner_column.or_else(by_default)?))
}

/// A row of `pg_class`.
#[derive(Clone, Copy)]
pub(super) struct Class<'a> {
    pub oid: u32,
    pub schema: &'a str,
    pub name: &'a str,
    pub relation: Relation<'a>,
}

impl<'a> Class<'a> {
    pub fn of(catalog: &'a Catalog, relation: Relation<'a>) -> Self {
        let (oid, meta, name) = match relation {
            Relation::Table(table) => (oid::table(table), &table.meta, &table.name),
            Relation::View(view) => (oid::object(&view.meta), &view.meta, &view.name),
            Relation::Sequence(def) => (oid::object(&def.meta), &def.meta, &def.name),
            Relation::Composite(def) => (oid::object(&def.meta), &def.meta, &def.name),
            Relation::Index(table, index) => {
                let part = Part::Index(index.map_or(0, |index| index.id));
                let name = index.map_or(&table.primary_key_name, |index| &index.name);
                (oid::part(catalog, &table.meta, part), &table.meta, name)
            }
        };
        let schema = match relation {
            Relation::Table(table) if table.is_system => &table.schema,
            _ => catalog.schema_name(meta),
        };
        Self {
            oid,
            schema,
            name,
            relation,
        }
    }

    pub fn by_oid(catalog: &'a Catalog, oid: u32) -> Option<Self> {
        let relation = match (system::by_oid(oid), oid::part_of(catalog, oid)) {
            (Some(table), _) => Relation::Table(table),
            (_, Some((owner, Part::Index(id)))) => {
                let table = catalog.table_by_oid(owner)?;
                let is_wanted = |index: &Option<&Index>| index.map_or(0, |index| index.id) == id;
                Relation::Index(table, indexes(table).find(is_wanted)?)
            }
            _ => match object_by_oid(catalog, oid)? {
                Object::Table(table) => Relation::Table(table),
                Object::View(view) => Relation::View(view),
                Object::Composite(def) => Relation::Composite(def),
                Object::Sequence(sequence) => Relation::Sequence(sequence),
                _ => return None,
            },
        };
        Some(Self::of(catalog, relation))
    }

    /// The system relations that the catalogue lists.
    fn of_system(catalog: &'a Catalog) -> impl Iterator<Item = Self> {
        let listed = system::all().filter(|table| is_listed(catalog, table));
        listed.map(|table| Self::of(catalog, Relation::Table(table)))
    }

    /// The relations of the current database, then the system's.
    pub fn all(catalog: &'a Catalog) -> impl Iterator<Item = Self> {
        let tables = catalog.tables().flat_map(|table| {
            let indexes = indexes(table).map(move |index| Relation::Index(table, index));
            [Relation::Table(table)].into_iter().chain(indexes)
        });
        tables
            .chain(catalog.views().map(Relation::View))
            .chain(catalog.composites().map(Relation::Composite))
            .chain(catalog.sequences().map(Relation::Sequence))
            .map(|relation| Self::of(catalog, relation))
            .chain(Self::of_system(catalog))
    }

    pub fn secured(self) -> Option<Secured<'a>> {
        self.relation.secured()
    }

    /// `pg_class.relkind`.
    pub fn kind(self) -> &'static str {
        match self.relation {
            Relation::Table(table) if table.is_system && !table.hidden_row_id => "v",
            Relation::Table(table) if table.materialized.is_some() => "m",
            Relation::Table(_) => "r",
            Relation::View(_) => "v",
            Relation::Sequence(_) => "S",
            Relation::Composite(_) => "c",
            Relation::Index(..) => "i",
        }
    }

    pub fn is_temporary(self) -> bool {
        self.schema.starts_with("pg_temp_")
    }

    /// True if the unqualified name means this relation.
    pub fn is_visible(self, catalog: &Catalog) -> bool {
        // `pg_stat_statements` needs no schema, but tools must not list it among the user's views.
        if self.schema == KERNEL_SCHEMA && !catalog.search(None).contains(&KERNEL_SCHEMA) {
            return false;
        }
        let found = catalog.readable_relation(None, self.name);
        found.is_some_and(|found| Class::of(catalog, found).schema == self.schema)
    }

    /// The name, with its schema if it is not visible.
    pub fn shown_name(self, catalog: &Catalog) -> String {
        match self.is_visible(catalog) {
            true => quoted_identifier(self.name),
            false => qualified(self.schema, self.name),
        }
    }

    /// The numbers and definitions of a table's or a view's columns.
    pub fn columns(self) -> Vec<(u16, &'a ColumnDef)> {
        match self.relation {
            Relation::Table(table) => {
                let columns = table.visible_columns().iter().enumerate();
                columns.map(|(at, c)| (table.number_of(at), c)).collect()
            }
            Relation::View(view) => (1..).zip(&view.columns).collect(),
            Relation::Composite(def) => def.numbered(),
            Relation::Sequence(_) | Relation::Index(..) => Vec::new(),
        }
    }

    /// The comment on the relation (`column` 0) or on one of its columns.
    pub fn comment(self, column: u16) -> Option<&'a str> {
        let comment = match self.relation {
            _ if column != 0 => {
                let mut columns = self.columns().into_iter();
                return self.column_comment(columns.find(|(number, _)| *number == column)?.1);
            }
            Relation::Table(table) if table.is_system => return kernel_comments::find(table, None),
            Relation::Table(table) => &table.meta.comment,
            Relation::View(view) => &view.meta.comment,
            Relation::Composite(_) => &None,
            Relation::Sequence(sequence) => &sequence.meta.comment,
            Relation::Index(table, None) => &table.primary_index_comment,
            Relation::Index(_, Some(index)) => &index.comment,
        };
        comment.as_deref()
    }

    /// The comment on one of the relation's [columns](Self::columns).
    pub fn column_comment(self, column: &'a ColumnDef) -> Option<&'a str> {
        match self.relation {
            Relation::Table(table) if table.is_system => {
                kernel_comments::find(table, Some(&column.name))
            }
            _ => column.comment.as_deref(),
        }
    }
}

/// A table's primary key (`None`), if it has one, and its secondary indexes.
pub(super) fn indexes(table: &Table) -> impl Iterator<Item = Option<&Index>> {
    let primary = (!table.is_system && !table.hidden_row_id).then_some(None);
    primary.into_iter().chain(table.indexes.iter().map(Some))
}

/// An entry of [`indexes`] as an index definition.
pub(super) fn index_or_primary<'a>(table: &Table, index: Option<&'a Index>) -> Cow<'a, Index> {
    let primary = || Index {
        name: table.primary_key_name.clone(),
        columns: (table.primary_key.iter().copied().map(IndexColumn::of)).collect(),
        include: table.primary_key_include.clone(),
        unique: true,
        is_constraint: true,
        ..Index::default()
    };
    index.map_or_else(|| Cow::Owned(primary()), Cow::Borrowed)
}

/// A row of `pg_constraint`.
#[derive(Clone, Copy)]
pub(super) struct Constraint<'a> {
    pub table: &'a Table,
    pub kind: ConstraintKind<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum ConstraintKind<'a> {
    /// The primary key (`None`) or a UNIQUE or EXCLUDE constraint.
    Key(Option<&'a Index>),
    /// `None` stands for the marks of personal data.
    Check(Option<&'a CheckDef>),
    Foreign(&'a ForeignKey),
}

/// A table's CHECK constraints, and its marks of personal data (`None`), if it has any.
pub(super) fn checks(table: &Table) -> impl Iterator<Item = Option<&CheckDef>> {
    let marks = table.marks_as_check().map(|_| None);
    table.checks.iter().map(Some).chain(marks)
}

/// The condition of an entry of [`checks`].
pub(super) fn condition(table: &Table, check: Option<&CheckDef>) -> String {
    let declared = check.map(|check| check.expr.clone());
    declared
        .or_else(|| table.marks_as_check())
        .unwrap_or_default()
}

pub(super) fn constraints(table: &Table) -> impl Iterator<Item = Constraint<'_>> {
    let keys = indexes(table).filter(|index| index.is_none_or(|index| index.is_constraint));
    keys.map(ConstraintKind::Key)
        .chain(checks(table).map(ConstraintKind::Check))
        .chain(table.foreign_keys.iter().map(ConstraintKind::Foreign))
        .map(move |kind| Constraint { table, kind })
}

impl<'a> Constraint<'a> {
    pub fn by_oid(catalog: &'a Catalog, oid: u32) -> Option<Self> {
        let (owner, part) = oid::part_of(catalog, oid)?;
        constraints(catalog.table_by_oid(owner)?).find(|constraint| constraint.part() == part)
    }

    pub fn part(self) -> Part {
        match self.kind {
            ConstraintKind::Key(index) => Part::Key(index.map_or(0, |index| index.id)),
            ConstraintKind::Check(_) => Part::check(self.name()),
            ConstraintKind::Foreign(key) => Part::ForeignKey(key.id),
        }
    }

    pub fn oid(self, catalog: &Catalog) -> u32 {
        oid::part(catalog, &self.table.meta, self.part())
    }

    pub fn name(self) -> &'a str {
        match self.kind {
            ConstraintKind::Key(None) => &self.table.primary_key_name,
            ConstraintKind::Key(Some(index)) => &index.name,
            ConstraintKind::Check(None) => Personal::CHECK,
            ConstraintKind::Check(Some(check)) => &check.name,
            ConstraintKind::Foreign(key) => &key.name,
        }
    }

    pub fn is_exclusion(self) -> bool {
        matches!(self.kind, ConstraintKind::Key(Some(index)) if index.is_exclusion)
    }

    /// `pg_constraint.contype`, and the keywords that declare the constraint.
    pub fn kind_names(self) -> (&'static str, &'static str) {
        match self.kind {
            ConstraintKind::Key(None) => ("p", "PRIMARY KEY"),
            _ if self.is_exclusion() => ("x", "EXCLUDE"),
            ConstraintKind::Key(Some(_)) => ("u", "UNIQUE"),
            ConstraintKind::Check(_) => ("c", "CHECK"),
            ConstraintKind::Foreign(_) => ("f", "FOREIGN KEY"),
        }
    }

    /// The numbers of the constrained columns.
    pub fn columns(self) -> Vec<u16> {
        let positions = match self.kind {
            ConstraintKind::Foreign(key) => return key.columns.clone(),
            ConstraintKind::Key(None) => self.table.primary_key.clone(),
            ConstraintKind::Key(Some(index)) => {
                (index.columns.iter().filter_map(IndexColumn::position)).collect()
            }
            ConstraintKind::Check(check) => self.table.columns_in(&condition(self.table, check)),
        };
        let numbers = positions.into_iter().map(|at| self.table.number_of(at));
        numbers.collect()
    }

    pub fn deferral(self) -> Deferral {
        match self.kind {
            ConstraintKind::Foreign(key) => key.deferral,
            ConstraintKind::Key(Some(index)) => index.deferral,
            _ => Deferral::NotDeferrable,
        }
    }

    pub fn is_validated(self) -> bool {
        match self.kind {
            ConstraintKind::Key(_) => true,
            ConstraintKind::Check(check) => check.is_none_or(|check| !check.not_valid),
            ConstraintKind::Foreign(key) => !key.not_valid,
        }
    }

    pub fn comment(self) -> Option<&'a str> {
        match self.kind {
            ConstraintKind::Key(None) => self.table.primary_key_comment.as_deref(),
            ConstraintKind::Key(Some(index)) => index.constraint_comment.as_deref(),
            ConstraintKind::Check(check) => check?.comment.as_deref(),
            ConstraintKind::Foreign(key) => key.comment.as_deref(),
        }
    }
}

/// The code of an action in `pg_constraint`, and its keywords.
pub(super) fn action_names(action: ReferentialAction) -> (&'static str, &'static str) {
    match action {
        ReferentialAction::NoAction => ("a", "NO ACTION"),
        ReferentialAction::Restrict => ("r", "RESTRICT"),
        ReferentialAction::Cascade => ("c", "CASCADE"),
        ReferentialAction::SetNull => ("n", "SET NULL"),
        ReferentialAction::SetDefault => ("d", "SET DEFAULT"),
    }
}

/// The name of the column with this number.
pub(super) fn column_name(table: &Table, number: u16) -> &str {
    let position = table.position_of(number);
    position.map_or("", |position| &table.columns[position].name)
}
