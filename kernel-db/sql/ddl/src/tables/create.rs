//! CREATE TABLE.

use super::capture::set_capture;
use super::columns::{
    add_row_id, check_values, column_def, create_column_sequence, fix_generated, push_column,
};
use super::constraints::{add_constraint, add_key};
use super::create_as::create_from_query;
use super::duties::set_duties;
use super::layout::home_for;
use super::like::{copy_definitions, model};
use super::naming::{may_create, schema_for};
use super::personal::set_personal;
use super::storage::set_options;
use super::{Target, complete, is_temporary};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::Deferral;
use kernel_sql_engine::catalog::{AclKind, Table};
use kernel_sql_syntax::ddl::tables::{
    ConstraintKind, ConstraintSpec, CreateTable, Element, KeySpec,
};

/// Returns the command tag.
pub(super) fn create_table(change: &mut Change<'_>, create: &CreateTable) -> Result<String> {
    let name = &create.name.name;
    let schema = schema_for(change, &create.name, create.temporary)?;
    let tag = match create.query {
        Some(_) => "CREATE TABLE AS",
        None => "CREATE TABLE",
    };
    if !may_create(change, schema.meta.oid, name, create.if_not_exists)? {
        return Ok(tag.to_string());
    }
    if create.on_commit.is_some() && !is_temporary(&schema.name) {
        let message = "ON COMMIT can only be used on temporary tables";
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    let id = change.catalog.take_id();
    let mut table = Table {
        meta: change.catalog.new_meta(id, schema.meta.oid, AclKind::Table),
        id,
        home: home_for(change, &create.options)?,
        schema: schema.name.clone(),
        name: name.clone(),
        next_index_id: 1,
        unlogged: create.unlogged,
        on_commit: create.on_commit.unwrap_or_default(),
        since: Some(change.next_version()),
        ..Table::default()
    };
    set_options(&mut table.options, &create.options, None)?;
    set_duties(change, &mut table, &create.options)?;
    let count = match &create.query {
        Some(source) => create_from_query(change, table, source)?,
        None => create_from_elements(change, table, &create.elements).map(|()| None)?,
    };
    change.revise(id, |table| set_capture(table, &create.options))??;
    change.revise(id, |table| set_personal(table, &create.options))??;
    complete(change, Target::created(id))?;
    Ok(count.map_or_else(|| tag.to_string(), |count| format!("SELECT {count}")))
}

fn create_from_elements(
    change: &mut Change<'_>,
    mut table: Table,
    elements: &[Element],
) -> Result<()> {
    let target = Target::created(table.meta.oid);
    let (mut columns, mut constraints, mut models) = (Vec::new(), Vec::new(), Vec::new());
    for element in elements {
        match element {
            Element::Column(spec) => {
                columns.push((table.columns.len(), spec));
                constraints.extend(&spec.constraints);
                push_column(&mut table, column_def(change, spec)?)?;
            }
            Element::Constraint(constraint) => constraints.push(constraint),
            Element::Like(name, including) => {
                let model = model(&change.catalog, name)?;
                let first = table.columns.len();
                super::like::copy_columns(&model, *including, &mut table)?;
                models.push((model, first, *including));
            }
        }
    }
    add_row_id(&mut table);
    change.catalog.put(table);
    for (position, spec) in columns {
        create_column_sequence(change, target, position, spec)?;
        fix_generated(change, target, position)?;
    }
    check_values(change, &*change.definition(target.oid)?)?;
    let of_kind = |wanted: fn(&ConstraintKind) -> bool| {
        constraints.iter().copied().filter(move |c| wanted(&c.kind))
    };
    for check in of_kind(|kind| matches!(kind, ConstraintKind::Check(_))) {
        add_constraint(change, target, check)?;
    }
    for (name, key, deferral) in distinct_keys(&constraints) {
        add_key(change, target, name, key, deferral)?;
    }
    for exclusion in of_kind(|kind| matches!(kind, ConstraintKind::Exclusion(_))) {
        add_constraint(change, target, exclusion)?;
    }
    for (model, first, including) in models {
        copy_definitions(change, target, &model, first, including)?;
    }
    for key in of_kind(|kind| matches!(kind, ConstraintKind::ForeignKey(_))) {
        add_constraint(change, target, key)?;
    }
    Ok(())
}

type NamedKey<'s> = (Option<&'s str>, &'s KeySpec, Deferral);

/// The keys among `constraints` with their names, the primary key first. As in PostgreSQL, a
/// unique constraint that repeats an earlier key only lends it its name.
fn distinct_keys<'s>(constraints: &[&'s ConstraintSpec]) -> Vec<NamedKey<'s>> {
    let key = |spec: &&'s ConstraintSpec| match &spec.kind {
        ConstraintKind::Key(key) => Some((spec.name.as_deref(), key, spec.deferral)),
        _ => None,
    };
    let mut all: Vec<_> = constraints.iter().filter_map(key).collect();
    all.sort_by_key(|(_, key, _)| !key.primary);
    let mut distinct: Vec<NamedKey<'s>> = Vec::new();
    for (name, key, deferral) in all {
        let repeats = |(_, other, other_deferral): &NamedKey<'s>| {
            !key.primary
                && (&key.columns, &key.include) == (&other.columns, &other.include)
                && key.nulls_not_distinct == other.nulls_not_distinct
                && deferral == *other_deferral
        };
        match distinct.iter_mut().find(|other| repeats(other)) {
            Some((earlier, ..)) => *earlier = earlier.or(name),
            None => distinct.push((name, key, deferral)),
        }
    }
    distinct
}
