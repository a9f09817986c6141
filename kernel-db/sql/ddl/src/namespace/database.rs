//! CREATE, DROP and RENAME of databases.

use std::time::Duration;

use super::target::no_database;
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{DEFAULT_DATABASE, Database, Meta, PUBLIC, Schema, denied};
use kernel_sql_engine::cluster::{Signal, backends_in, send_signal};
use kernel_sql_syntax::ddl::access::RoleSpec;

/// As in PostgreSQL, connections get five seconds to end. DDL runs beside the event loop.
const VACATE_POLLS: u32 = 100;
const VACATE_INTERVAL: Duration = Duration::from_millis(50);

impl Change<'_> {
    pub(super) fn create_database(
        &mut self,
        name: &str,
        options: &[(String, Option<String>)],
    ) -> Result<()> {
        self.require_alone("CREATE DATABASE")?;
        self.require_database_creator("create")?;
        let mut owner = self.catalog.current_role();
        for (option, value) in options {
            self.check_database_option(option, value.as_deref())?;
            if let ("owner", Some(name)) = (option.as_str(), value) {
                owner = self
                    .known_role(&RoleSpec::Named(name.clone()))?
                    .unwrap_or(owner);
            }
        }
        self.require_member(owner)?;
        self.claim_database_name(name)?;
        let oid = self.catalog.take_id();
        self.catalog.put(Database {
            meta: Meta {
                owner,
                ..Meta::new(oid, 0)
            },
            name: name.to_string(),
            ..Database::default()
        });
        let meta = Meta::new(self.catalog.take_id(), oid);
        let name = PUBLIC.to_string();
        self.catalog.put(Schema { meta, name });
        Ok(())
    }

    fn require_database_creator(&self, verb: &str) -> Result<()> {
        match self.has_attribute(|role| role.create_db) {
            true => Ok(()),
            false => Err(denied(format!("permission denied to {verb} database"))),
        }
    }

    fn check_database_option(&mut self, option: &str, value: Option<&str>) -> Result<()> {
        let allowed: &[&str] = match option {
            "owner" | "strategy" | "collation_version" => return Ok(()),
            "locale" | "lc_collate" | "lc_ctype" | "icu_locale" => {
                let is_bytewise = |v: &str| v == "C" || v == "POSIX" || v.starts_with("C.");
                if let Some(locale) = value.filter(|v| option != "lc_ctype" && !is_bytewise(v)) {
                    let message = format!("locale \"{locale}\" is ignored: text sorts as in C");
                    self.warn(sqlstate::WARNING, message);
                }
                return Ok(());
            }
            "template" => &["template0", "template1"],
            "encoding" => &["utf8", "utf-8", "unicode", "6"],
            "locale_provider" => &["libc", "icu"],
            "tablespace" => &["pg_default"],
            "connection_limit" => &["-1"],
            "allow_connections" => &["true", "on"],
            "is_template" => &["false", "off"],
            "oid" => &[],
            _ => {
                return Err(Error::new(
                    sqlstate::SYNTAX_ERROR,
                    format!("option \"{option}\" not recognized"),
                ));
            }
        };
        match value.filter(|value| !allowed.iter().any(|a| a.eq_ignore_ascii_case(value))) {
            None => Ok(()),
            Some(value) if option == "template" && self.catalog.database(value).is_none() => {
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
    fn claim_database_name(&mut self, name: &str) -> Result<()> {
        let entry = self.catalog.database_entry(name).cloned();
        if name.starts_with("template") && matches!(&name[8..], "0" | "1")
            || entry.as_ref().is_some_and(|entry| !entry.dropped)
        {
            return Err(Error::new(
                sqlstate::DUPLICATE_DATABASE,
                format!("database \"{name}\" already exists"),
            ));
        }
        if let Some(tombstone) = entry {
            self.catalog.remove(tombstone.meta.oid);
        }
        Ok(())
    }

    pub(super) fn drop_database(&mut self, name: &str, if_exists: bool, force: bool) -> Result<()> {
        self.require_alone("DROP DATABASE")?;
        let Some(database) = self.catalog.database(name) else {
            if !if_exists {
                return Err(no_database(name));
            }
            self.tell(
                sqlstate::SUCCESSFUL_COMPLETION,
                format!("database \"{name}\" does not exist, skipping"),
            );
            return Ok(());
        };
        self.catalog.require_owner(database.secured())?;
        let oid = database.meta.oid;
        if oid == self.catalog.scope().database {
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
        self.vacate(oid, name, force)?;
        let schemas = self.catalog.children(oid).map(|schema| schema.oid());
        self.remove_schemas(&schemas.collect::<Vec<_>>())?;
        self.put_tombstone(oid, name);
        Ok(())
    }

    pub(super) fn rename_database(&mut self, old: &Database, name: &str) -> Result<()> {
        if old.meta.oid == self.catalog.scope().database {
            return Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "current database cannot be renamed",
            ));
        }
        if old.meta.oid == DEFAULT_DATABASE {
            return Err(Error::unsupported("renaming the default database"));
        }
        self.require_alone("ALTER DATABASE RENAME")?;
        self.require_database_creator("rename")?;
        self.claim_database_name(name)?;
        self.vacate(old.meta.oid, &old.name, false)?;
        self.catalog.put(Database {
            name: name.to_string(),
            ..old.clone()
        });
        let oid = self.catalog.take_id();
        self.put_tombstone(oid, &old.name);
        Ok(())
    }

    /// Waits until no connection to the database is left on any node; 55006 after a few seconds.
    /// With `force` it ends the connections.
    fn vacate(&mut self, oid: u32, name: &str, force: bool) -> Result<()> {
        self.with_executor(|ctx| {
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

    fn put_tombstone(&mut self, oid: u32, name: &str) {
        self.catalog.put(Database {
            meta: Meta::new(oid, 0),
            name: name.to_string(),
            dropped: true,
            ..Database::default()
        });
    }
}
