//! CREATE INDEX.

use sqlparser::ast;

use super::naming::{may_create, relation_name};
use super::storage::{build_index, has_at_least, set_options, take_index_id};
use super::texts::{immutable, require_boolean, stored_text};
use super::{Target, complete, owned_table};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::column_name;
use kernel_sql_engine::bind::constants::Place;
use kernel_sql_engine::catalog::upgrade::IndexBuild;
use kernel_sql_engine::catalog::{Catalog, Index, IndexColumn, IndexMethod, IndexState, Table};
use kernel_sql_engine::plan::Expr;
use kernel_sql_syntax::ddl::tables::{CreateIndex, IndexKey};
use kernel_sql_syntax::{ident, parser};
use kernel_sql_types::DataType;
use kernel_sql_types::errors::no_column;

/// Columns of one index.
const COLUMNS_MAX: usize = 32;
/// A smaller table is indexed in less time than the second commit of an online build takes.
const ONLINE_ROWS_MIN: usize = 1000;

pub(super) fn check_key_count(count: usize) -> Result<()> {
    if count <= COLUMNS_MAX {
        return Ok(());
    }
    Err(Error::new(
        sqlstate::TOO_MANY_COLUMNS,
        format!("cannot use more than {COLUMNS_MAX} columns in an index"),
    ))
}

pub(super) fn check_ordered(data_type: DataType) -> Result<()> {
    if data_type.is_ordered()
        && (data_type.is_storable() || data_type.scalar() == DataType::Regclass)
    {
        return Ok(());
    }
    let message =
        format!("data type {data_type} has no default operator class for access method \"btree\"");
    Err(Error::new(sqlstate::UNDEFINED_OBJECT, message))
}

/// Checks an operator class. Returns false for a default class, which is not recorded. All classes
/// order keys alike, because text compares by its bytes.
fn check_class(class: &str, data_type: DataType) -> Result<bool> {
    let pattern = class.strip_suffix("_pattern_ops");
    let named = pattern.or_else(|| class.strip_suffix("_ops"));
    let is_text = |t| matches!(t, DataType::Text | DataType::Varchar | DataType::Bpchar);
    let accepts = match named {
        Some("array") => Some(data_type.element().is_some()),
        Some("enum") => Some(matches!(data_type, DataType::Enum(_))),
        _ => (named.and_then(DataType::from_name))
            .filter(|own| pattern.is_none() || is_text(*own))
            .map(|own| own == data_type || is_text(own) && data_type.is_string()),
    };
    let class = format!("operator class \"{class}\"");
    match accepts {
        Some(true) => Ok(pattern.is_some()),
        Some(false) => Err(Error::new(
            sqlstate::DATATYPE_MISMATCH,
            format!("{class} does not accept data type {data_type}"),
        )),
        None => Err(Error::new(
            sqlstate::UNDEFINED_OBJECT,
            format!("{class} does not exist for access method \"btree\""),
        )),
    }
}

fn check_method(create: &CreateIndex) -> Result<()> {
    let is_ordered = |key: &IndexKey| key.desc.is_some() || key.nulls_first.is_some();
    let lacks = match create.method {
        IndexMethod::Btree => return Ok(()),
        _ if create.unique => "unique indexes",
        _ if !create.include.is_empty() => "included columns",
        IndexMethod::Hash if create.keys.len() > 1 => "multicolumn indexes",
        _ if create.keys.iter().any(is_ordered) => "ordering options",
        _ => return Ok(()),
    };
    let method = create.method.name();
    Err(Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        format!("access method \"{method}\" does not support {lacks}"),
    ))
}

/// Checks the type and the operator class of a key. Returns true if the class is to be recorded.
pub(super) fn check_key(
    catalog: &Catalog,
    method: IndexMethod,
    class: Option<&str>,
    data_type: DataType,
) -> Result<bool> {
    match method {
        IndexMethod::Gin => super::gin::check_class(catalog, class, data_type),
        IndexMethod::Brin => super::brin::check_class(class, data_type),
        IndexMethod::Btree | IndexMethod::Hash => {
            check_ordered(data_type)?;
            class.map_or(Ok(false), |class| check_class(class, data_type))
        }
    }
}

fn indexed_column(table: &Table, name: &str) -> Result<usize> {
    table.visible_column(name).ok_or_else(|| no_column(name))
}

pub(super) fn create_index(change: &mut Change<'_>, create: &CreateIndex) -> Result<()> {
    let table = owned_table(&change.catalog, &create.table)?;
    change.catalog.creation_schema(Some(&table.schema))?;
    let mut index = declared_index(change, &table, create)?;
    index.name = match &create.name {
        Some(name) => name.clone(),
        None => index_name(&change.catalog, &table, &index)?,
    };
    if !may_create(change, table.meta.parent, &index.name, create.if_not_exists)? {
        return Ok(());
    }
    let target = Target::existing(table.meta.oid);
    let online = change.is_alone() && (create.concurrently || is_worth_online(change, &table)?);
    add_index(change, target, index, online)?;
    complete(change, target)
}

/// Both kinds of build begin with the table's lock. It comes before the count, because the table
/// may grow while the statement waits for it.
fn is_worth_online(change: &mut Change<'_>, table: &Table) -> Result<bool> {
    change.lock_table(table)?;
    has_at_least(change, table, ONLINE_ROWS_MIN)
}

/// The index without its name.
pub(super) fn declared_index(
    change: &mut Change<'_>,
    table: &Table,
    create: &CreateIndex,
) -> Result<Index> {
    check_method(create)?;
    check_key_count(create.keys.len() + create.include.len())?;
    let keys = create
        .keys
        .iter()
        .map(|key| index_key(change, table, key, create.method));
    let include = create
        .include
        .iter()
        .map(|name| indexed_column(table, name));
    let mut index = Index {
        columns: keys.collect::<Result<_>>()?,
        include: include.collect::<Result<_>>()?,
        unique: create.unique,
        nulls_not_distinct: create.nulls_not_distinct,
        method: create.method,
        ..Index::default()
    };
    set_options(&mut index.options, &create.options, Some(create.method))?;
    if let Some(predicate) = &create.predicate {
        let text = stored_text(change, predicate, Place::Row(table))?;
        require_boolean(
            &immutable(change, table, &text, None, "index predicate")?,
            "WHERE",
        )?;
        index.predicate = Some(text);
    }
    Ok(index)
}

fn index_key(
    change: &Change<'_>,
    table: &Table,
    key: &IndexKey,
    method: IndexMethod,
) -> Result<IndexColumn> {
    let (mut made, data_type) = match &key.expr {
        ast::Expr::Identifier(name) => {
            let position = indexed_column(table, &ident(name))?;
            (IndexColumn::of(position), table.columns[position].data_type)
        }
        expr => {
            let text = stored_text(change, expr, Place::Row(table))?;
            let bound = immutable(change, table, &text, None, "index expression")?;
            let made = match bound.expr {
                Expr::Column(position) => IndexColumn::of(position),
                _ => IndexColumn {
                    expression: Some(text),
                    ..IndexColumn::of(IndexColumn::EXPRESSION)
                },
            };
            (made, bound.data_type)
        }
    };
    if check_key(
        &change.catalog,
        method,
        key.operator_class.as_deref(),
        data_type,
    )? {
        made.operator_class.clone_from(&key.operator_class);
    }
    super::brin::check_class_options(method, key)?;
    made.class_options.clone_from(&key.class_options);
    made.desc = key.desc == Some(true);
    made.nulls_reversed = key.nulls_first.is_some_and(|first| first != made.desc);
    Ok(made)
}

/// The name that PostgreSQL gives an index.
pub(super) fn index_name(catalog: &Catalog, table: &Table, index: &Index) -> Result<String> {
    let mut names: Vec<String> = Vec::new();
    let included: Vec<_> = index.include.iter().copied().map(IndexColumn::of).collect();
    for key in index.columns.iter().chain(&included) {
        let base = match &key.expression {
            Some(text) => column_name(&parser::parse_expression(text)?).replace("?column?", "expr"),
            None => table.columns[key.column].name.clone(),
        };
        let numbered = (1..).map(|n| format!("{base}{n}"));
        let mut candidates = std::iter::once(base.clone()).chain(numbered);
        let free = candidates.find(|name| !names.contains(name));
        names.extend(free);
    }
    let label = match (index.is_exclusion, index.is_constraint) {
        (true, _) => "excl",
        (_, true) => "key",
        _ => "idx",
    };
    Ok(relation_name(catalog, table, &names, label))
}

/// Adds an index and builds it. An `online` index is built after the commit instead, while
/// other transactions write to the table.
pub(super) fn add_index(
    change: &mut Change<'_>,
    target: Target,
    mut index: Index,
    online: bool,
) -> Result<()> {
    let mut table = Table::clone(&*change.definition(target.oid)?);
    kernel_base::disk_space::require_room()?;
    let payer = change.catalog.storage_payer(&table);
    if let Some(full) = payer.filter(|role| role.quotas.is_storage_full()) {
        return Err(full.over_storage_quota());
    }
    index.id = take_index_id(&mut table)?;
    index.build = IndexBuild::current(&index);
    index.since = Some(change.next_version());
    let is_written = index.is_written();
    index.state = if online && is_written {
        IndexState::WriteOnly
    } else {
        IndexState::Ready
    };
    table.indexes.push(index.clone());
    change.catalog.put(table);
    if online || !is_written {
        return Ok(());
    }
    build_index(change, target, &index)
}
