//! Databases, schemas and roles, and the objects that are the same in every cluster.

use super::super::model::{lists_kernel_schema, schema_names, schema_owner};
use super::super::oid;
use super::super::reg::roles_of;
use super::super::rows::{Rows, row};
use crate::catalog::{Catalog, PUBLIC};

/// PostgreSQL's number of the encoding UTF8.
const UTF8: i32 = 6;
/// The initial privileges on `public`. pg_dump writes GRANT or REVOKE for any other list.
const PUBLIC_ACL: [&str; 2] = [
    "pg_database_owner=UC/pg_database_owner",
    "=U/pg_database_owner",
];
const HIDDEN_PASSWORD: &str = "********";

pub(super) fn databases(rows: &mut Rows<'_>, catalog: &Catalog) {
    for database in catalog.databases() {
        row!(rows;
            oid = oid::object(&database.meta),
            datname = &database.name,
            datdba = oid::OWNER,
            encoding = UTF8,
            datlocprovider = "c",
            datallowconn = true,
            datconnlimit = -1,
            dattablespace = oid::TABLESPACE,
            datcollate = "C",
            datctype = "C",
        );
    }
}

pub(super) fn settings(rows: &mut Rows<'_>, catalog: &Catalog) {
    for database in catalog.databases().filter(|d| !d.settings.is_empty()) {
        let settings = database.settings.iter();
        row!(rows;
            setdatabase = oid::object(&database.meta),
            setconfig = settings.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>(),
        );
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
            nspowner = schema_owner(name),
            nspacl = (name == PUBLIC).then(|| PUBLIC_ACL.to_vec()),
        );
    }
}

pub(super) fn roles(rows: &mut Rows<'_>, user: &str) {
    for (oid, name) in roles_of(user) {
        let is_user = oid != oid::DATABASE_OWNER;
        row!(rows;
            oid = oid,
            rolname = name,
            rolsuper = is_user,
            rolinherit = true,
            rolcreaterole = is_user,
            rolcreatedb = is_user,
            rolcanlogin = is_user,
            rolreplication = is_user,
            rolconnlimit = -1,
            rolpassword = HIDDEN_PASSWORD,
            rolbypassrls = is_user,
        );
    }
}

pub(super) fn users(rows: &mut Rows<'_>, user: &str) {
    for (oid, name) in roles_of(user).filter(|(oid, _)| *oid != oid::DATABASE_OWNER) {
        row!(rows;
            usename = name,
            usesysid = oid,
            usecreatedb = true,
            usesuper = true,
            userepl = true,
            usebypassrls = true,
            passwd = HIDDEN_PASSWORD,
        );
    }
}

pub(super) fn access_methods(rows: &mut Rows<'_>, _: &Catalog) {
    row!(rows; oid = oid::HEAP, amname = "heap", amtype = "t");
    row!(rows; oid = oid::BTREE, amname = "btree", amtype = "i");
    row!(rows; oid = oid::HASH, amname = "hash", amtype = "i");
    row!(rows; oid = oid::GIN, amname = "gin", amtype = "i");
}

pub(super) fn tablespaces(rows: &mut Rows<'_>, _: &Catalog) {
    row!(rows; oid = oid::TABLESPACE, spcname = "pg_default", spcowner = oid::OWNER);
}

pub(super) fn extensions(rows: &mut Rows<'_>, catalog: &Catalog) {
    let kernel = (oid::KERNEL_EXTENSION, "dbos", env!("CARGO_PKG_VERSION"));
    let kernel = lists_kernel_schema(catalog).then_some(kernel);
    for (oid, name, version) in kernel
        .into_iter()
        .chain([(oid::PLPGSQL + 1, "plpgsql", "1.0")])
    {
        row!(rows;
            oid = oid,
            extname = name,
            extowner = oid::OWNER,
            extnamespace = oid::CATALOG_SCHEMA,
            extversion = version,
        );
    }
}
