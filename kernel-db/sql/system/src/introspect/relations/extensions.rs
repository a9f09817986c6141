//! `pg_extension`, and the views of the available extensions.

use super::super::model::lists_kernel_schema;
use super::super::oid;
use super::super::rows::{Rows, row};
use kernel_sql_engine::catalog::{Catalog, PG_CATALOG};
use kernel_sql_engine::functions::extension::{AVAILABLE, Available, PLPGSQL};

pub(in super::super) struct Installed<'a> {
    pub oid: u32,
    pub comment: Option<&'a str>,
    name: &'a str,
    version: &'a str,
    schema: &'a str,
    owner: u32,
}

fn find<'a>(catalog: &'a Catalog, built_in: &Available) -> Option<Installed<'a>> {
    let (name, stored) = (built_in.name, catalog.extension(built_in.name));
    Some(Installed {
        // pg_dump leaves out an extension with a built-in oid.
        oid: if name == PLPGSQL {
            oid::PLPGSQL + 1
        } else {
            oid::object(&stored?.meta)
        },
        comment: stored.map_or(Some(built_in.comment), |own| own.meta.comment.as_deref()),
        name,
        version: stored.map_or(built_in.versions[0], |own| &own.version),
        schema: stored.map_or(PG_CATALOG, |own| catalog.extension_schema(own)),
        owner: stored.map_or(oid::OWNER, |own| oid::role(own.meta.owner)),
    })
}

pub(in super::super) fn installed(catalog: &Catalog) -> impl Iterator<Item = Installed<'_>> {
    AVAILABLE.iter().filter_map(|own| find(catalog, own))
}

pub(super) fn extensions(rows: &mut Rows<'_>, catalog: &Catalog) {
    let kernel = lists_kernel_schema(catalog).then_some(Installed {
        oid: oid::KERNEL_EXTENSION,
        comment: None,
        name: "dbos",
        version: env!("CARGO_PKG_VERSION"),
        schema: PG_CATALOG,
        owner: oid::OWNER,
    });
    for own in kernel.into_iter().chain(installed(catalog)) {
        row!(rows;
            oid = own.oid,
            extname = own.name,
            extowner = own.owner,
            extnamespace = oid::schema(catalog, own.schema),
            extrelocatable = own.oid >= oid::FIRST_OBJECT,
            extversion = own.version,
        );
    }
}

pub(super) fn available(rows: &mut Rows<'_>, catalog: &Catalog) {
    for own in &AVAILABLE {
        row!(rows;
            name = own.name,
            default_version = own.versions[0],
            installed_version = find(catalog, own).map(|found| found.version),
            comment = own.comment,
        );
    }
}

pub(super) fn versions(rows: &mut Rows<'_>, catalog: &Catalog) {
    for own in &AVAILABLE {
        for &version in own.versions {
            row!(rows;
                name = own.name,
                version = version,
                installed = find(catalog, own).is_some_and(|found| found.version == version),
                superuser = true,
                trusted = true,
                relocatable = own.name != PLPGSQL,
                schema = (own.name == PLPGSQL).then_some(PG_CATALOG),
                comment = own.comment,
            );
        }
    }
}
