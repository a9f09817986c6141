//! Databases and schemas, and the objects that are the same in every cluster.

use super::super::model::{owner, schema_names, secured_schema};
use super::super::oid;
use super::super::privileges::acl_of;
use super::super::rows::{Rows, row};
use super::roles::config;
use kernel_sql_engine::catalog::Catalog;

/// PostgreSQL's number of the encoding UTF8.
const UTF8: i32 = 6;

pub(super) fn databases(rows: &mut Rows<'_>, catalog: &Catalog) {
    for database in catalog.databases() {
        row!(rows;
            oid = oid::object(&database.meta),
            datname = &database.name,
            datdba = oid::role(database.meta.owner),
            datacl = acl_of(catalog, Some(database.secured())),
            encoding = UTF8,
            datlocprovider = "c",
            datallowconn = true,
            datconnlimit = -1,
            dattablespace = oid::TABLESPACE,
            datcollate = "C",
            datctype = database.ctype.as_deref().unwrap_or("C"),
        );
    }
}

pub(super) fn settings(rows: &mut Rows<'_>, catalog: &Catalog) {
    for database in catalog.databases().filter(|own| !own.settings.is_empty()) {
        row!(rows; setdatabase = oid::object(&database.meta), setconfig = config(&database.settings));
    }
    for role in catalog.roles().filter(|own| !own.settings.is_empty()) {
        row!(rows; setrole = oid::role(role.meta.oid), setconfig = config(&role.settings));
    }
}

pub(super) fn comments(rows: &mut Rows<'_>, catalog: &Catalog) {
    for meta in catalog.databases().map(|database| &database.meta) {
        if let Some(text) = &meta.comment {
            row!(rows; objoid = oid::object(meta), classoid = oid::PG_DATABASE, description = text);
        }
    }
}

pub(super) fn schemas(rows: &mut Rows<'_>, catalog: &Catalog) {
    for name in schema_names(catalog) {
        row!(rows;
            oid = oid::schema(catalog, name),
            nspname = name,
            nspowner = oid::role(owner(secured_schema(catalog, name))),
            nspacl = acl_of(catalog, secured_schema(catalog, name)),
        );
    }
}

pub(super) fn access_methods(rows: &mut Rows<'_>, _: &Catalog) {
    row!(rows; oid = oid::HEAP, amname = "heap", amtype = "t");
    row!(rows; oid = oid::BTREE, amname = "btree", amtype = "i");
    row!(rows; oid = oid::HASH, amname = "hash", amtype = "i");
    row!(rows; oid = oid::GIN, amname = "gin", amtype = "i");
    row!(rows; oid = oid::BRIN, amname = "brin", amtype = "i");
}

pub(super) fn tablespaces(rows: &mut Rows<'_>, _: &Catalog) {
    row!(rows; oid = oid::TABLESPACE, spcname = "pg_default", spcowner = oid::OWNER);
}
