//! The properties of access methods, of indexes and of their columns, as PostgreSQL reports them.
//!
//! The result is NULL for an unknown object, and for a property of another level.

use super::catalog_of;
use super::functions::stable;
use super::model::{Class, index_or_primary};
use super::oid;
use super::rows::Cell;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::catalog::{Index, IndexMethod, Relation};
use kernel_sql_engine::functions::FnCtx;
use kernel_sql_engine::functions::overload::Overload;
use kernel_sql_types::DataType::{Bool, Int4, Oid, Regclass, Text};
use kernel_sql_types::Value;

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    stable("pg_indexam_has_property", &[Oid, Text], Bool, of_method),
    stable("pg_index_has_property", &[Regclass, Text], Bool, of_index),
    stable("pg_index_column_has_property", &[Regclass, Int4, Text], Bool, of_column),
];

fn property(args: &[Value]) -> String {
    let name = args.last().and_then(Value::as_str);
    name.unwrap_or_default().to_ascii_lowercase()
}

fn index(args: &[Value], ctx: &FnCtx<'_>) -> Option<Index> {
    match Class::by_oid(catalog_of(ctx), oid_of(&args[0]))?.relation {
        Relation::Index(table, index) => Some(index_or_primary(table, index).into_owned()),
        _ => None,
    }
}

fn of_method(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let method = oid_of(&args[0]);
    let has = match &*property(args) {
        _ if ![oid::BTREE, oid::HASH, oid::GIN, oid::BRIN].contains(&method) => None,
        "can_order" | "can_unique" | "can_include" => Some(method == oid::BTREE),
        "can_multi_col" => Some(method != oid::HASH),
        "can_exclude" => Some(method == oid::BTREE || method == oid::HASH),
        _ => None,
    };
    Ok(has.value())
}

fn of_index(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let has = index(args, ctx).and_then(|index| match &*property(args) {
        "clusterable" => Some(index.method == IndexMethod::Btree),
        "index_scan" | "backward_scan" => Some(matches!(
            index.method,
            IndexMethod::Btree | IndexMethod::Hash
        )),
        "bitmap_scan" => Some(true),
        _ => None,
    });
    Ok(has.value())
}

fn of_column(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let has = index(args, ctx).and_then(|index| {
        let at = usize::try_from(args[1].as_int()? - 1).ok()?;
        let is_btree = index.method == IndexMethod::Btree;
        // None for an INCLUDE column.
        let key = index.columns.get(at);
        match &*property(args) {
            _ if at >= index.columns.len() + index.include.len() => None,
            "asc" => Some(is_btree && !key?.desc),
            "desc" => Some(is_btree && key?.desc),
            "nulls_first" => Some(is_btree && key?.nulls_first()),
            "nulls_last" => Some(is_btree && !key?.nulls_first()),
            "orderable" => Some(is_btree && key.is_some()),
            "distance_orderable" => Some(false),
            "returnable" => Some(is_btree),
            "search_array" => key.map(|_| is_btree),
            "search_nulls" => key.map(|_| is_btree || index.method == IndexMethod::Brin),
            _ => None,
        }
    });
    Ok(has.value())
}
