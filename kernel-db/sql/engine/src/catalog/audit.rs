//! The audit table, `pg_catalog.dbos_audit`.
//!
//! Its rows are stored and replicated like those of a user's table. Its definition is built in and
//! belongs to no schema, so no DDL statement can name it. Only the kernel writes it. All rows have
//! the slot 0: the storage id is fixed, so a repartitioning could not move them.

use std::sync::{Arc, LazyLock};

use super::{Acl, Actor, BOOTSTRAP_ROLE, ColumnDef, Grant, MONITOR_ROLE, Meta, PG_CATALOG};
use super::{Privileges, Table};
use crate::DataType::{Int8, Text, Timestamptz};

const OID: u32 = 97;
/// Above the ids that the catalogue hands out, and within the key space of users' tables.
const STORAGE_ID: u32 = 0x7fff_0000;

pub static AUDIT: LazyLock<Arc<Table>> = LazyLock::new(|| {
    let columns = [
        ("at", Timestamptz),
        ("id", Int8),
        ("event", Text),
        ("user_name", Text),
        ("role_name", Text),
        ("database_name", Text),
        ("pid", Int8),
        ("client", Text),
        ("detail", Text),
    ];
    let mut acl = Acl::default();
    acl.grant(Grant::new(MONITOR_ROLE, BOOTSTRAP_ROLE, Privileges::SELECT));
    Arc::new(Table {
        meta: Meta {
            acl: Some(acl),
            ..Meta::new(OID, 0)
        },
        id: STORAGE_ID,
        home: Some(0),
        schema: PG_CATALOG.to_string(),
        name: "dbos_audit".to_string(),
        columns: columns.map(|(name, of)| ColumnDef::new(name, of)).into(),
        primary_key: vec![0, 1],
        primary_key_name: "dbos_audit_pkey".to_string(),
        next_index_id: 1,
        since: Some(0),
        ..Table::default()
    })
});

impl Table {
    pub fn is_audit(&self) -> bool {
        self.meta.oid == OID
    }
}

/// The only actor that may write the audit table.
pub fn auditor() -> Actor {
    Actor {
        exempt: Some(OID),
        ..Actor::definer(BOOTSTRAP_ROLE)
    }
}
