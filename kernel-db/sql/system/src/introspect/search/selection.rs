//! The objects whose rows a relation's function computes: all, or those that some keys name.

use std::collections::HashSet;
use std::sync::Arc;

use super::super::model::{self, Class, Constraint, constraints, indexes, object_by_oid};
use super::super::{definitions, oid, reg};
use super::columns::Meaning;
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::catalog::{Catalog, FunctionDef, Object, Relation, Table, View, system};
use kernel_sql_types::Value;
use kernel_sql_types::compare::compare;

/// If more schemas have an object of one name, the cached relation serves the search.
const NAMESAKES_MAX: usize = 16;
/// One step looks for a name in so many schemas.
const SCHEMAS_PER_STEP: u64 = 2;

/// The values of a column: all oids or all names, in order and without duplicates.
pub(super) struct Keys(Vec<Value>);

impl Keys {
    /// None unless each value is NULL or of the column's kind.
    pub fn new(mut values: Vec<Value>, are_oids: bool) -> Option<Self> {
        values.retain(|value| !value.is_null());
        let fits = |value: &Value| {
            if are_oids {
                value.as_int().is_some()
            } else {
                matches!(value, Value::Text(_))
            }
        };
        if !values.iter().all(fits) {
            return None;
        }
        values.sort_by(compare);
        values.dedup_by(|a, b| compare(a, b).is_eq());
        Some(Self(values))
    }

    pub fn values(&self) -> &[Value] {
        &self.0
    }

    pub fn contains(&self, value: &Value) -> bool {
        self.0.binary_search_by(|key| compare(key, value)).is_ok()
    }
}

pub(in crate::introspect) struct Selection<'a> {
    catalog: &'a Catalog,
    /// None selects everything.
    keys: Option<&'a Keys>,
    classes: Vec<Class<'a>>,
    /// They include the tables of the indexes among `classes`.
    members: Vec<&'a Object>,
    /// The oids of the classes and the `Meta::oid`s of the members.
    seen_classes: HashSet<u32>,
    seen_members: HashSet<u32>,
    searched_schemas: u64,
}

impl<'a> Selection<'a> {
    pub fn all(catalog: &'a Catalog) -> Self {
        Self {
            catalog,
            keys: None,
            classes: Vec::new(),
            members: Vec::new(),
            seen_classes: HashSet::new(),
            seen_members: HashSet::new(),
            searched_schemas: 0,
        }
    }

    /// None if the keys do not lead to a few objects.
    pub(super) fn of_keys(catalog: &'a Catalog, meaning: Meaning, keys: &'a Keys) -> Option<Self> {
        let mut selection = Self {
            keys: Some(keys),
            ..Self::all(catalog)
        };
        for key in keys.values() {
            let before = selection.members.len();
            match key.as_str() {
                Some(name) => {
                    selection.add_name(meaning, name)?;
                    if selection.members.len() > before + NAMESAKES_MAX {
                        return None;
                    }
                }
                None => selection.add_key(meaning, u32::try_from(key.as_int()?).ok()?)?,
            }
        }
        Some(selection)
    }

    fn add_key(&mut self, meaning: Meaning, key: u32) -> Option<()> {
        let catalog = self.catalog;
        match meaning {
            Meaning::OptionalOid | Meaning::ReferencedOid if key == 0 => return None,
            Meaning::Oid | Meaning::OptionalOid => self.add_oid(key),
            Meaning::IndexedOid => {
                if let Some(class) = Class::by_oid(catalog, key) {
                    self.add_indexes(class.relation);
                }
            }
            Meaning::ReferencedOid => {
                if let Some(table) = self.table_of(key) {
                    self.add_with_children(table);
                }
            }
            Meaning::NeededOid => {
                let table = self.table_of(key)?;
                self.add_with_children(table);
                for dependent in catalog.dependents(table.meta.oid) {
                    self.add_member(dependent.oid());
                }
                // An older function stores only the columns of the table that it returns.
                for def in catalog.functions() {
                    if def.returns_columns_of(table)
                        && definitions::returned_table(catalog, def).is_some()
                    {
                        self.add_member(def.meta.oid);
                    }
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn add_name(&mut self, meaning: Meaning, name: &str) -> Option<()> {
        let catalog = self.catalog;
        for schema in catalog.schemas() {
            self.searched_schemas += 1;
            match meaning {
                Meaning::RelationName | Meaning::IndexedName => {
                    match catalog.relation_in(schema.meta.oid, name) {
                        Some(found) if meaning == Meaning::IndexedName => self.add_indexes(found),
                        Some(found) => self.add_class(Class::of(catalog, found)),
                        None => {}
                    }
                }
                Meaning::TypeName => {
                    // The name of an array type starts with an underscore.
                    for name in [Some(name), name.strip_prefix('_')].into_iter().flatten() {
                        let relation = catalog.relation_in(schema.meta.oid, name);
                        let other = catalog.user_type(Some(&schema.name), name);
                        let ids = [relation.and_then(Relation::oid), other.map(Object::oid)];
                        ids.into_iter().flatten().for_each(|id| self.add_member(id));
                    }
                }
                Meaning::FunctionName => {
                    for def in catalog.functions_in(Some(&schema.name), name) {
                        self.add_member(def.meta.oid);
                    }
                }
                _ => return None,
            }
        }
        if meaning == Meaning::RelationName {
            for table in system::all().filter(|table| table.name == name) {
                self.add_class(Class::of(catalog, Relation::Table(table)));
            }
        }
        (meaning != Meaning::Other).then_some(())
    }

    /// The user's table that has this oid, or an index with it.
    fn table_of(&self, key: u32) -> Option<&'a Arc<Table>> {
        match Class::by_oid(self.catalog, key)?.relation {
            Relation::Table(table) | Relation::Index(table, _) if !table.is_system => Some(table),
            _ => None,
        }
    }

    fn add_oid(&mut self, key: u32) {
        let catalog = self.catalog;
        if let Some(class) = Class::by_oid(catalog, key) {
            return self.add_class(class);
        }
        let of_type = reg::type_by_oid(catalog, key).and_then(|found| found.user_id());
        let of_part = || oid::part_of(catalog, key).map(|(owner, _)| owner);
        if let Some(id) = of_type.or_else(of_part).or(oid::object_id(key)) {
            self.add_member(id);
        }
    }

    fn add_indexes(&mut self, relation: Relation<'a>) {
        if let Relation::Table(table) = relation {
            for index in indexes(table) {
                self.add_class(Class::of(self.catalog, Relation::Index(table, index)));
            }
        }
    }

    /// Adds a table, and those whose foreign keys refer to it.
    fn add_with_children(&mut self, table: &Table) {
        self.add_member(table.meta.oid);
        for child in &table.referenced_by {
            self.add_member(*child);
        }
    }

    fn add_class(&mut self, class: Class<'a>) {
        let owner = match class.relation {
            Relation::Table(table) if table.is_system && !model::is_listed(self.catalog, table) => {
                return;
            }
            Relation::Index(table, _) => Some(table.meta.oid),
            other => other.oid(),
        };
        if self.seen_classes.insert(class.oid) {
            self.classes.push(class);
        }
        if let Some(id) = owner {
            self.add_member(id);
        }
    }

    /// Adds the object with this `Meta::oid`, if it is in a schema of the current database.
    fn add_member(&mut self, id: u32) {
        let found = object_by_oid(self.catalog, oid::FIRST_OBJECT.saturating_add(id));
        let found = found.filter(|own| !matches!(own, Object::Database(_) | Object::Schema(_)));
        self.members
            .extend(found.filter(|_| self.seen_members.insert(id)));
    }

    /// What it has cost to look for the names.
    pub(super) fn search_steps(&self) -> u64 {
        self.searched_schemas / SCHEMAS_PER_STEP
    }

    pub fn catalog(&self) -> &'a Catalog {
        self.catalog
    }

    pub fn is_all(&self) -> bool {
        self.keys.is_none()
    }

    /// True if a schema is selected.
    pub fn has_schema(&self) -> bool {
        let is_schema = |key: &Value| model::schema_by_oid(self.catalog, oid_of(key)).is_some();
        self.keys.is_none_or(|keys| keys.0.iter().any(is_schema))
    }

    /// True if the built-in object with this oid is selected.
    pub fn has_oid(&self, oid: u32) -> bool {
        let order = |key: &Value| key.as_int().cmp(&Some(oid.into()));
        self.keys
            .is_none_or(|keys| keys.0.binary_search_by(order).is_ok())
    }

    /// True if the built-in object with this oid and name is selected.
    pub fn has(&self, oid: u32, name: &str) -> bool {
        let order = |key: &Value| key.as_str().cmp(&Some(name));
        self.has_oid(oid)
            || self
                .keys
                .is_some_and(|keys| keys.0.binary_search_by(order).is_ok())
    }

    /// The selected rows of `pg_class`.
    pub fn classes(&self) -> Vec<Class<'a>> {
        match self.keys {
            Some(_) => self.classes.clone(),
            None => Class::all(self.catalog).collect(),
        }
    }

    /// The selected objects of all schemas.
    pub fn members(&self) -> impl Iterator<Item = &'a Object> + use<'a> {
        let members = match self.keys {
            Some(_) => self.members.clone(),
            None => model::members(self.catalog).collect(),
        };
        members.into_iter()
    }

    pub fn tables(&self) -> impl Iterator<Item = &'a Arc<Table>> + use<'a> {
        self.members().filter_map(Object::as_table)
    }

    pub fn views(&self) -> impl Iterator<Item = &'a Arc<View>> + use<'a> {
        self.members().filter_map(Object::as_view)
    }

    pub fn functions(&self) -> impl Iterator<Item = &'a Arc<FunctionDef>> + use<'a> {
        self.members().filter_map(Object::as_function)
    }

    /// The constraints of the selected tables.
    pub fn constraints(&self) -> impl Iterator<Item = Constraint<'a>> + use<'a> {
        self.tables().map(Arc::as_ref).flat_map(constraints)
    }
}
