//! Which writes a relation accepts: `pg_relation_is_updatable` and `pg_column_is_updatable`.

use std::sync::Arc;

use super::catalog_of;
use super::functions::stable;
use super::model::Class;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::oid::oid_of;
use kernel_sql_engine::catalog::{Catalog, Relation, TriggerEvent, View};
use kernel_sql_engine::functions::FnCtx;
use kernel_sql_engine::functions::overload::Overload;
use kernel_sql_types::DataType::{Bool, Int2, Int4, Regclass};
use kernel_sql_types::Value;
use kernel_sql_types::quote::{qualified, quoted_identifier};

/// The bits of `pg_relation_is_updatable`.
const UPDATE: i32 = 4;
const INSERT: i32 = 8;
const DELETE: i32 = 16;

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    stable("pg_relation_is_updatable", &[Regclass, Bool], Int4, relation),
    stable("pg_column_is_updatable", &[Regclass, Int2, Bool], Bool, column),
];

fn relation(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Int4(events(catalog_of(ctx), args, None)))
}

fn column(args: &[Value], ctx: &mut FnCtx<'_>) -> Result<Value> {
    let number = args[1].as_int();
    let found = events(catalog_of(ctx), args, number);
    Ok(Value::Bool(
        number > Some(0) && found & UPDATE != 0 && found & DELETE != 0,
    ))
}

/// The writes that the relation in the first argument accepts. The last argument says whether
/// INSTEAD OF triggers count. With `only`, an update or an insert must set that column.
fn events(catalog: &Catalog, args: &[Value], only: Option<i64>) -> i32 {
    let Some(class) = Class::by_oid(catalog, oid_of(&args[0])) else {
        return 0;
    };
    let view = match class.relation {
        Relation::View(view) => view,
        Relation::Table(table) if !table.is_system && class.kind() == "r" => {
            return UPDATE | INSERT | DELETE;
        }
        _ => return 0,
    };
    let with_triggers = args.last() == Some(&Value::Bool(true));
    let catalog = probing(catalog, with_triggers);
    let mut columns = class.columns();
    columns.retain(|(number, _)| only.is_none_or(|only| only == i64::from(*number)));
    let accepts = |event| {
        with_triggers && view.has_instead_trigger(event)
            || columns
                .iter()
                .any(|(_, own)| binds(&catalog, class, event, &own.name))
    };
    UPDATE * i32::from(accepts(TriggerEvent::Update))
        + INSERT * i32::from(accepts(TriggerEvent::Insert))
        + DELETE * i32::from(accepts(TriggerEvent::Delete))
}

/// Whether a relation, or this column of it, can be written without an INSTEAD OF trigger.
pub(super) fn is_writable(catalog: &Catalog, class: Class<'_>, column: Option<&str>) -> bool {
    if let Relation::Table(table) = class.relation {
        return !table.is_system;
    }
    let event = column.map_or(TriggerEvent::Delete, |_| TriggerEvent::Update);
    binds(
        &probing(catalog, false),
        class,
        event,
        column.unwrap_or_default(),
    )
}

/// The catalogue in which [`binds`] tries its statements.
fn probing(catalog: &Catalog, with_triggers: bool) -> Arc<Catalog> {
    let mut copy = catalog.clone();
    for view in catalog
        .views()
        .filter(|view| !with_triggers && !view.triggers.is_empty())
    {
        let mut view = View::clone(view);
        view.triggers.clear();
        copy.put(view);
    }
    Arc::new(copy)
}

/// The binder decides whether a view accepts a write.
fn binds(catalog: &Arc<Catalog>, class: Class<'_>, event: TriggerEvent, column: &str) -> bool {
    let (name, column) = (
        qualified(class.schema, class.name),
        quoted_identifier(column),
    );
    let statement = match event {
        TriggerEvent::Insert => format!("INSERT INTO {name} ({column}) VALUES (DEFAULT)"),
        TriggerEvent::Update => format!("UPDATE {name} SET {column} = DEFAULT"),
        _ => format!("DELETE FROM {name}"),
    };
    kernel_sql_engine::bind::describe_text(catalog, &statement).is_ok()
}
