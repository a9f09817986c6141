//! The option `dbos.layout`: whether a table's rows are in its database's home, or spread.
//!
//! Inside a transaction, a change of the layout rewrites the table under its lock. A lone statement
//! only records a [`TableMove`], and the system group's leader copies the table while it is in use.
//! The gateway runs the statement again when that move has ended. It then finds the wanted layout,
//! or begins another move.

use std::sync::Arc;

use super::storage::{option_name, option_value, rewrite, same_columns};
use super::{Target, is_temporary};
use crate::statement::prepare_internal;
use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_base::transaction::Slot;
use kernel_sql_engine::catalog::{
    Catalog, DEFAULT_DATABASE, Database, Layout, Object, Table, TableMove,
};
use kernel_sql_engine::prepare::Prepared;
use kernel_sql_syntax::ddl::tables::Action;
use kernel_sql_types::settings::LAYOUT;

const AUTO: &str = "auto";
const HOME: &str = "home";
const SPREAD: &str = "spread";

/// `option` is `name` or `name=value`.
pub(super) fn is_layout_option(option: &str) -> bool {
    option_name(option) == LAYOUT
}

/// The home of the current database, if it has one.
pub(super) fn database_home(catalog: &Catalog) -> Option<Slot> {
    catalog.own_database()?.home
}

/// The layout of a table without the option: the session's, or else the database's.
fn default_layout<'c>(change: &'c Change<'_>) -> &'c str {
    let of_session = change.env.context.as_ref().and_then(|c| c.setting(LAYOUT));
    let database = change.catalog.own_database();
    let of_database = database.and_then(|database| database.settings.get(LAYOUT));
    let mut given = of_session
        .into_iter()
        .chain(of_database.map(String::as_str));
    let built_in = database_home(&change.catalog).map_or(SPREAD, |_| HOME);
    given
        .find(|layout| !layout.eq_ignore_ascii_case(AUTO))
        .unwrap_or(built_in)
}

/// [`Table::home`] of a table with these options.
pub(super) fn home_for(change: &Change<'_>, options: &[String]) -> Result<Option<Slot>> {
    let layout = if options.iter().any(|option| is_layout_option(option)) {
        option_value(options, LAYOUT).unwrap_or_default()
    } else {
        default_layout(change)
    };
    match layout.to_ascii_lowercase().as_str() {
        SPREAD => Ok(None),
        HOME if change.may_write(Format::HomeSlots) => {
            Ok(Some(database_home(&change.catalog).unwrap_or(0)))
        }
        HOME => {
            let error = Error::unsupported(format!("{LAYOUT} = {HOME} during an upgrade"));
            Err(error.hint("finish the upgrade"))
        }
        _ => Err(Error::invalid_parameter(format!(
            "{LAYOUT} must be {HOME} or {SPREAD}"
        ))),
    }
}

/// The options that `action` gives, if it sets or resets the layout.
fn layout_options(action: &Action) -> Option<&[String]> {
    let names_layout = |options: &[String]| options.iter().any(|option| is_layout_option(option));
    match action {
        Action::SetOptions(added) if names_layout(added) => Some(added),
        Action::ResetOptions(removed) if names_layout(removed) => Some(&[]),
        _ => None,
    }
}

/// Rewrites the table if `action` gives it another layout.
pub(super) fn change_layout(
    change: &mut Change<'_>,
    target: Target,
    action: &Action,
) -> Result<()> {
    let Some(options) = layout_options(action) else {
        return Ok(());
    };
    let home = home_for(change, options)?;
    let old = change.definition(target.oid)?;
    if old.home == home {
        return Ok(());
    }
    let new = Table {
        home,
        ..Table::clone(&old)
    };
    rewrite(change, target, new, &same_columns(&old))
}

/// True if the statement only changes the layout, and leaves that to a move.
pub(super) fn moves_online(
    change: &mut Change<'_>,
    table: &Table,
    actions: &[Action],
) -> Result<bool> {
    let [action @ (Action::SetOptions(given) | Action::ResetOptions(given))] = actions else {
        return Ok(false);
    };
    let is_online = given.len() == 1 && change.may_await_move() && !is_temporary(&table.schema);
    let Some(options) = layout_options(action).filter(|_| is_online) else {
        return Ok(false);
    };
    let home = home_for(change, options)?;
    if table.home == home {
        return Ok(true);
    }
    // The lookup makes the statement run again if another one changes the layout first.
    let database = default_database(&change.catalog)?;
    let initial = Layout::initial(change.env.partitions);
    let mut layout = database.layout.unwrap_or(initial);
    if layout.growth.is_some() {
        let message = "cannot change the layout of a table during a repartitioning";
        return Err(Error::new(sqlstate::OBJECT_IN_USE, message)
            .hint("wait for it to end, or run `dbos cluster repartition --cancel`"));
    }
    if layout.table_move.is_none() {
        layout.table_move = Some(TableMove {
            source: table.id,
            copy: change.catalog.take_id(),
            version: table.meta.version,
            home,
            is_withdrawn: false,
        });
        put_layout(change, &database, layout);
    }
    change.await_move(table);
    Ok(true)
}

fn default_database(catalog: &Catalog) -> Result<Arc<Database>> {
    let database = catalog.object(DEFAULT_DATABASE);
    let database = database.and_then(Object::as_database).cloned();
    database.ok_or_else(|| Error::internal("the default database is missing"))
}

fn put_layout(change: &mut Change<'_>, database: &Database, layout: Layout) {
    change.catalog.put(Database {
        layout: Some(layout),
        ..database.clone()
    });
}

#[derive(Debug)]
struct Withdrawal {
    source: u32,
}

impl DdlStatement for Withdrawal {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let database = default_database(&change.catalog)?;
        if let Some(mut layout) = database.layout
            && let Some(table_move) = &mut layout.table_move
            && table_move.source == self.source
        {
            table_move.is_withdrawn = true;
            put_layout(change, &database, layout);
        }
        Ok("ALTER TABLE".to_string())
    }
}

/// A statement that makes the mover give up the table with this storage id, if it is moving.
pub fn withdraw_move(catalog: &Arc<Catalog>, source: u32) -> Result<Prepared> {
    prepare_internal(catalog, Withdrawal { source }, "withdraw table move")
}
