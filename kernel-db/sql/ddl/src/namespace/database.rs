//! CREATE, DROP and RENAME of databases.

use std::time::Duration;

use super::drop::remove_schemas;
use super::target::no_database;
use crate::Change;
use crate::access::{has_attribute, known_role, require_member};
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_base::transaction::{SLOTS, Slot};
use kernel_sql_engine::catalog::{
    Catalog, DEFAULT_CTYPE, DEFAULT_DATABASE, Database, Meta, PUBLIC, Schema, denied,
};
use kernel_sql_engine::cluster::{Signal, backends_in, send_signal};
use kernel_sql_syntax::ddl::access::RoleSpec;

/// As in PostgreSQL, connections get five seconds to end. DDL runs beside the event loop.
const VACATE_POLLS: u32 = 100;
const VACATE_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn create_database(
    change: &mut Change<'_>,
    name: &str,
    options: &[(String, Option<String>)],
) -> Result<()> {
    change.require_alone("CREATE DATABASE")?;
    require_database_creator(&change.catalog, "create")?;
    let mut owner = change.catalog.current_role();
    for (option, value) in options {
        check_database_option(change, option, value.as_deref())?;
        if let ("owner", Some(name)) = (option.as_str(), value) {
            owner = known_role(change, &RoleSpec::Named(name.clone()))?.unwrap_or(owner);
        }
    }
    require_bytewise_order(options)?;
    require_member(&change.catalog, owner)?;
    claim_database_name(change, name)?;
    let ctype = unicode_locale(options);
    let oid = change.catalog.take_id();
    change.catalog.put(Database {
        ctype,
        home: new_home(change),
        meta: Meta {
            owner,
            ..Meta::new(oid, 0)
        },
        name: name.to_string(),
        ..Database::default()
    });
    let meta = Meta::new(change.catalog.take_id(), oid);
    let name = PUBLIC.to_string();
    change.catalog.put(Schema { meta, name });
    Ok(())
}

/// A slot in the partition with the fewest databases, if possible one that the gateway's node leads.
/// It takes a slot that few databases have, so that a repartitioning can separate them.
fn new_home(change: &Change<'_>) -> Option<Slot> {
    if !change.may_write(Format::HomeSlots) {
        return None;
    }
    let partitions = change.env.partitions.max(1);
    let partition_of = |slot: Slot| u32::from(slot) % partitions;
    let mut in_slot = vec![0_u32; SLOTS.into()];
    let mut in_partition = vec![0_u32; partitions as usize];
    for home in change.catalog.homes() {
        in_slot[usize::from(home)] += 1;
        in_partition[partition_of(home) as usize] += 1;
    }
    (0..SLOTS).min_by_key(|slot| {
        let partition = partition_of(*slot);
        (
            in_partition[partition as usize],
            !change.is_led_here(partition),
            in_slot[usize::from(*slot)],
        )
    })
}

fn given<'a>(options: &'a [(String, Option<String>)], name: &str) -> Option<&'a str> {
    options.iter().find(|option| option.0 == name)?.1.as_deref()
}

/// 0A000 unless the locale for sorting orders text by its bytes.
fn require_bytewise_order(options: &[(String, Option<String>)]) -> Result<()> {
    let is_bytewise = |locale: &str| matches!(locale, "C" | "POSIX") || locale.starts_with("C.");
    let libc = given(options, "lc_collate").or(given(options, "locale"));
    match given(options, "icu_locale").or(libc.filter(|locale| !is_bytewise(locale))) {
        None => Ok(()),
        Some(locale) => Err(
            Error::unsupported(format!("sorting text by the locale \"{locale}\""))
                .hint("use LOCALE 'C.UTF-8', which sorts by bytes and knows all letters"),
        ),
    }
}

/// The locale that classifies characters, if it is a UTF-8 one.
fn unicode_locale(options: &[(String, Option<String>)]) -> Option<String> {
    let locale = given(options, "lc_ctype").or(given(options, "locale"));
    let locale = locale.unwrap_or(DEFAULT_CTYPE);
    let spelling = locale.to_ascii_lowercase().replace('-', "");
    spelling.contains(".utf8").then(|| locale.into())
}

fn require_database_creator(catalog: &Catalog, verb: &str) -> Result<()> {
    match has_attribute(catalog, |role| role.create_db) {
        true => Ok(()),
        false => Err(denied(format!("permission denied to {verb} database"))),
    }
}

fn check_database_option(change: &Change<'_>, option: &str, value: Option<&str>) -> Result<()> {
    let allowed: &[&str] = match option {
        "owner" | "strategy" | "collation_version" => return Ok(()),
        "locale" | "lc_collate" | "lc_ctype" | "icu_locale" => return Ok(()),
        "template" => &["template0", "template1"],
        "encoding" => &["utf8", "utf-8", "unicode", "6"],
        "locale_provider" => &["libc"],
        "tablespace" => &["pg_default"],
        "connection_limit" => &["-1"],
        "allow_connections" => &["true", "on"],
        "is_template" => &["false", "off"],
        "oid" => &[],
        _ => {
            return Err(Error::syntax(format!("option \"{option}\" not recognized")));
        }
    };
    match value.filter(|value| !allowed.iter().any(|a| a.eq_ignore_ascii_case(value))) {
        None => Ok(()),
        Some(value) if option == "template" && change.catalog.database(value).is_none() => {
            let message = format!("template database \"{value}\" does not exist");
            Err(Error::new(sqlstate::INVALID_CATALOG_NAME, message))
        }
        Some(value) => {
            let option = option.to_uppercase();
            Err(Error::unsupported(format!(
                "CREATE DATABASE with {option} {value}"
            )))
        }
    }
}

/// 42P04 if a database has the name. Removes the name's tombstone.
fn claim_database_name(change: &mut Change<'_>, name: &str) -> Result<()> {
    let entry = change.catalog.database_entry(name).cloned();
    if name.starts_with("template") && matches!(&name[8..], "0" | "1")
        || entry.as_ref().is_some_and(|entry| !entry.dropped)
    {
        return Err(Error::new(
            sqlstate::DUPLICATE_DATABASE,
            format!("database \"{name}\" already exists"),
        ));
    }
    if let Some(tombstone) = entry {
        change.catalog.remove(tombstone.meta.oid);
    }
    Ok(())
}

pub(super) fn drop_database(
    change: &mut Change<'_>,
    name: &str,
    if_exists: bool,
    force: bool,
) -> Result<()> {
    change.require_alone("DROP DATABASE")?;
    let Some(database) = change.catalog.database(name) else {
        if !if_exists {
            return Err(no_database(name));
        }
        change.tell(format!("database \"{name}\" does not exist, skipping"));
        return Ok(());
    };
    change.catalog.require_owner(database.secured())?;
    let oid = database.meta.oid;
    if oid == change.catalog.scope().database {
        return Err(Error::new(
            sqlstate::OBJECT_IN_USE,
            "cannot drop the currently open database",
        ));
    }
    if oid == DEFAULT_DATABASE {
        return Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            "cannot drop the default database",
        ));
    }
    vacate(change, oid, name, force)?;
    let schemas = change.catalog.children(oid).map(|schema| schema.oid());
    remove_schemas(change, &schemas.collect::<Vec<_>>())?;
    put_tombstone(change, oid, name);
    Ok(())
}

pub(super) fn rename_database(change: &mut Change<'_>, old: &Database, name: &str) -> Result<()> {
    if old.meta.oid == change.catalog.scope().database {
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "current database cannot be renamed",
        ));
    }
    if old.meta.oid == DEFAULT_DATABASE {
        return Err(Error::unsupported("renaming the default database"));
    }
    change.require_alone("ALTER DATABASE RENAME")?;
    require_database_creator(&change.catalog, "rename")?;
    claim_database_name(change, name)?;
    vacate(change, old.meta.oid, &old.name, false)?;
    change.catalog.put(Database {
        name: name.to_string(),
        ..old.clone()
    });
    let oid = change.catalog.take_id();
    put_tombstone(change, oid, &old.name);
    Ok(())
}

/// Waits until no connection to the database is left on any node; 55006 after a few seconds.
/// With `force` it ends the connections.
fn vacate(change: &mut Change<'_>, oid: u32, name: &str, force: bool) -> Result<()> {
    change.with_executor(|ctx| {
        for _ in 0..VACATE_POLLS {
            let backends = backends_in(ctx, oid)?;
            if backends.is_empty() {
                return Ok(());
            }
            for pid in backends.into_iter().filter(|_| force) {
                send_signal(ctx, pid, Signal::Terminate)?;
            }
            // Enough steps for the budget to notice a cancel.
            ctx.env.budget.step(1 << 16)?;
            std::thread::sleep(VACATE_INTERVAL);
        }
        let message = format!("database \"{name}\" is being accessed by other users");
        Err(Error::new(sqlstate::OBJECT_IN_USE, message)
            .hint("end their connections, or use WITH (FORCE)"))
    })
}

fn put_tombstone(change: &mut Change<'_>, oid: u32, name: &str) {
    change.catalog.put(Database {
        meta: Meta::new(oid, 0),
        name: name.to_string(),
        dropped: true,
        ..Database::default()
    });
}
