//! The two schema changes of a restore. They have no syntax of their own.
//!
//! The first marks a new cluster, which refuses all other DDL from then on. The second adds all
//! objects of the backup at once. The rows are loaded in between, while no table refers to them.

use std::sync::Arc;

use super::erase_restored::repeat_erasures;
use super::statement::prepare_internal;
use super::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    BOOTSTRAP_ROLE, Catalog, DEFAULT_DATABASE, Database, Key, Object, PUBLIC_SCHEMA, Restore,
};
use kernel_sql_engine::prepare::Prepared;
use kernel_sql_engine::schema::{Lock, Mode};
use kernel_sql_types::admin::Erasure;
use kernel_sql_types::settings::HELD_BEFORE;

pub(super) const TAG: &str = "RESTORE";

#[derive(Debug)]
struct Begin {
    restore: Restore,
    /// The version in which the caller has found the cluster to be new.
    version: u64,
}

#[derive(Debug)]
struct Finish {
    backup: String,
    objects: Catalog,
    /// Those that came after the backup.
    erasures: Vec<Erasure>,
}

/// Any other DDL in an empty cluster locks one of these parents.
fn exclude_other_ddl(change: &mut Change<'_>) -> Result<()> {
    let lock = |oid| (Lock::Catalog(Key::object(oid)), Mode::Exclusive);
    change.lock(&[0, DEFAULT_DATABASE, PUBLIC_SCHEMA].map(lock), false)
}

fn record_restore(change: &mut Change<'_>, restore: Restore) -> Result<()> {
    let database = change.catalog.object(DEFAULT_DATABASE);
    let Some(database) = database.and_then(Object::as_database) else {
        return Err(Error::internal("the default database is missing"));
    };
    let database = Database {
        restore: Some(restore),
        ..Database::clone(database)
    };
    change.catalog.put(database);
    Ok(())
}

impl DdlStatement for Begin {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        exclude_other_ddl(change)?;
        if change.catalog.version != self.version {
            let message = "the schema changed at the start of the restore";
            return Err(Error::new(sqlstate::LOCK_NOT_AVAILABLE, message));
        }
        record_restore(change, self.restore.clone())?;
        Ok(TAG.to_string())
    }
}

impl DdlStatement for Finish {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        exclude_other_ddl(change)?;
        let restore = change.catalog.restore().cloned();
        let Some(restore) = restore.filter(|restore| restore.backup == self.backup) else {
            return Err(Error::new(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "this backup is not being restored",
            ));
        };
        if restore.finished {
            return Ok(TAG.to_string());
        }
        if self.objects.object(PUBLIC_SCHEMA).is_none() {
            change.catalog.remove(PUBLIC_SCHEMA);
        }
        // The operator may need this password to reach the new cluster.
        let administrator = change.catalog.role_by_oid(BOOTSTRAP_ROLE).cloned();
        let administrator = administrator.filter(|role| role.password.is_some());
        for object in self.objects.objects() {
            let mut object = object.clone();
            match (&mut object, &administrator) {
                (Object::Table(table), _) => {
                    Arc::make_mut(table).since = Some(change.next_version());
                }
                (Object::Database(database), _) if database.meta.oid == DEFAULT_DATABASE => {
                    let database = Arc::make_mut(database);
                    database.layout = change.catalog.layout();
                    let now_s = change.env.wall_us as f64 / 1e6;
                    database
                        .settings
                        .insert(HELD_BEFORE.to_owned(), now_s.to_string());
                }
                (Object::Role(role), Some(own)) if role.meta.oid == BOOTSTRAP_ROLE => {
                    let role = Arc::make_mut(role);
                    role.password.clone_from(&own.password);
                    role.valid_until_us = own.valid_until_us;
                }
                _ => {}
            }
            change.catalog.put(object);
        }
        repeat_erasures(change, &self.erasures)?;
        record_restore(
            change,
            Restore {
                finished: true,
                ..restore
            },
        )?;
        Ok(TAG.to_string())
    }
}

/// A statement that marks the cluster as being restored, unless `catalog` is outdated by then.
pub fn begin_restore(catalog: &Arc<Catalog>, restore: Restore) -> Result<Prepared> {
    let (text, version) = (format!("RESTORE BEGIN {}", restore.backup), catalog.version);
    prepare_internal(catalog, Begin { restore, version }, &text)
}

/// A statement that adds the `objects` of a backup. It does nothing if they were added before.
pub fn finish_restore(
    catalog: &Arc<Catalog>,
    backup: &str,
    objects: Catalog,
    erasures: Vec<Erasure>,
) -> Result<Prepared> {
    let (text, backup) = (format!("RESTORE FINISH {backup}"), backup.to_string());
    prepare_internal(
        catalog,
        Finish {
            backup,
            objects,
            erasures,
        },
        &text,
    )
}
