//! CREATE TABLE.

use super::super::Change;
use super::capture::set_capture;
use super::columns::{add_row_id, push_column};
use super::duties::set_duties;
use super::personal::set_personal;
use super::storage::set_options;
use super::{Target, is_temporary};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{AclKind, Table};
use kernel_sql_syntax::ddl::tables::{
    ConstraintKind, ConstraintSpec, CreateTable, Element, KeySpec,
};

impl Change<'_> {
    /// Returns the command tag.
    pub(super) fn create_table(&mut self, create: &CreateTable) -> Result<String> {
        let schema = self.schema_for(&create.name, create.temporary)?;
        let tag = match create.query {
            Some(_) => "CREATE TABLE AS",
            None => "CREATE TABLE",
        };
        if !self.may_create(schema.meta.oid, &create.name.name, create.if_not_exists)? {
            return Ok(tag.to_string());
        }
        if create.on_commit.is_some() && !is_temporary(&schema.name) {
            let message = "ON COMMIT can only be used on temporary tables";
            return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
        }
        let id = self.catalog.take_id();
        let mut table = Table {
            meta: self.catalog.new_meta(id, schema.meta.oid, AclKind::Table),
            id,
            schema: schema.name.clone(),
            name: create.name.name.clone(),
            next_index_id: 1,
            unlogged: create.unlogged,
            on_commit: create.on_commit.unwrap_or_default(),
            since: Some(self.next_version()),
            ..Table::default()
        };
        set_options(&mut table.options, &create.options, false)?;
        set_duties(self, &mut table, &create.options)?;
        let count = match &create.query {
            Some(source) => self.create_from_query(table, source)?,
            None => self
                .create_from_elements(table, &create.elements)
                .map(|()| None)?,
        };
        self.revise(id, |table| set_capture(table, &create.options))??;
        self.revise(id, |table| set_personal(table, &create.options))??;
        self.complete(Target {
            oid: id,
            is_new: true,
        })?;
        Ok(count.map_or_else(|| tag.to_string(), |count| format!("SELECT {count}")))
    }

    fn create_from_elements(&mut self, mut table: Table, elements: &[Element]) -> Result<()> {
        let target = Target {
            oid: table.meta.oid,
            is_new: true,
        };
        let (mut columns, mut constraints, mut models) = (Vec::new(), Vec::new(), Vec::new());
        for element in elements {
            match element {
                Element::Column(spec) => {
                    columns.push((table.columns.len(), spec));
                    constraints.extend(&spec.constraints);
                    push_column(&mut table, self.column_def(spec)?)?;
                }
                Element::Constraint(constraint) => constraints.push(constraint),
                Element::Like(name, including) => {
                    let model = self.model(name)?;
                    let first = table.columns.len();
                    super::like::copy_columns(&model, *including, &mut table)?;
                    models.push((model, first, *including));
                }
            }
        }
        add_row_id(&mut table);
        self.catalog.put(table);
        for (position, spec) in columns {
            self.create_column_sequence(target, position, spec)?;
        }
        self.check_values(&*self.definition(target.oid)?)?;
        let of_kind = |wanted: fn(&ConstraintKind) -> bool| {
            constraints.iter().copied().filter(move |c| wanted(&c.kind))
        };
        for check in of_kind(|kind| matches!(kind, ConstraintKind::Check(_))) {
            self.add_constraint(target, check)?;
        }
        for (name, key) in distinct_keys(&constraints) {
            self.add_key(target, name, key)?;
        }
        for (model, first, including) in models {
            self.copy_definitions(target, &model, first, including)?;
        }
        for key in of_kind(|kind| matches!(kind, ConstraintKind::ForeignKey(_))) {
            self.add_constraint(target, key)?;
        }
        Ok(())
    }
}

/// The keys among `constraints` with their names, the primary key first. As in PostgreSQL, a
/// unique constraint that repeats an earlier key only lends it its name.
fn distinct_keys<'s>(constraints: &[&'s ConstraintSpec]) -> Vec<(Option<&'s str>, &'s KeySpec)> {
    let key = |spec: &&'s ConstraintSpec| match &spec.kind {
        ConstraintKind::Key(key) => Some((spec.name.as_deref(), key)),
        _ => None,
    };
    let mut all: Vec<_> = constraints.iter().filter_map(key).collect();
    all.sort_by_key(|(_, key)| !key.primary);
    let mut distinct: Vec<(Option<&str>, &KeySpec)> = Vec::new();
    for (name, key) in all {
        let repeats = |other: &KeySpec| {
            !key.primary
                && (&key.columns, &key.include) == (&other.columns, &other.include)
                && key.nulls_not_distinct == other.nulls_not_distinct
        };
        match distinct.iter_mut().find(|(_, other)| repeats(other)) {
            Some((earlier, _)) => *earlier = earlier.or(name),
            None => distinct.push((name, key)),
        }
    }
    distinct
}
