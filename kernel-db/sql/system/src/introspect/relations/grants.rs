//! The views of `information_schema` that list the privileges on tables and on their columns.

use std::collections::BTreeSet;

use super::super::model::{Class, role_name};
use super::super::rows::{Rows, row, set};
use super::super::search::Selection;
use super::information::name;
use kernel_sql_engine::catalog::{Catalog, PUBLIC_ROLE, Secured};

/// One privilege of one grant.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    grantor: u32,
    grantee: u32,
    privilege: &'static str,
    is_grantable: bool,
}

/// Which grants a view lists, beside those to and by the roles whose privileges the reader has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Listed {
    AlsoPublic,
    OnlyRoles,
}

pub(super) fn table_privileges(rows: &mut Rows<'_>, catalog: &Catalog) {
    on_tables(rows, catalog, Listed::AlsoPublic);
}

pub(super) fn role_table_grants(rows: &mut Rows<'_>, catalog: &Catalog) {
    on_tables(rows, catalog, Listed::OnlyRoles);
}

pub(super) fn column_privileges(rows: &mut Rows<'_>, catalog: &Catalog) {
    on_columns(rows, catalog, Listed::AlsoPublic);
}

pub(super) fn role_column_grants(rows: &mut Rows<'_>, catalog: &Catalog) {
    on_columns(rows, catalog, Listed::OnlyRoles);
}

fn on_tables(rows: &mut Rows<'_>, catalog: &Catalog, listed: Listed) {
    for (class, relation) in relations(rows.selection()) {
        for entry in entries(catalog, relation, listed) {
            add(rows, catalog, class, &entry);
            set!(rows; with_hierarchy = entry.privilege == "SELECT");
        }
    }
}

fn on_columns(rows: &mut Rows<'_>, catalog: &Catalog, listed: Listed) {
    for (class, relation) in relations(rows.selection()) {
        for (number, column) in class.columns() {
            for entry in entries(catalog, relation.column(number), listed) {
                add(rows, catalog, class, &entry);
                set!(rows; column_name = &column.name);
            }
        }
    }
}

fn relations<'a>(selection: &Selection<'a>) -> impl Iterator<Item = (Class<'a>, Secured<'a>)> {
    let classes = selection
        .classes()
        .into_iter()
        .filter(|class| matches!(class.kind(), "r" | "v"));
    classes.filter_map(|class| Some((class, class.secured()?)))
}

/// The entries of a column include those of its relation.
fn entries(catalog: &Catalog, object: Secured<'_>, listed: Listed) -> BTreeSet<Entry> {
    let is_enabled = |role| match role {
        PUBLIC_ROLE => listed == Listed::AlsoPublic,
        role => catalog.has_privileges_of(catalog.current_role(), role),
    };
    let mut all = BTreeSet::new();
    let relation = object.column.map(|_| object.whole());
    for part in relation.into_iter().chain([object]) {
        for grant in part.acl().entries() {
            if !is_enabled(grant.grantor) && !is_enabled(grant.grantee) {
                continue;
            }
            let is_owner = grant.grantee != PUBLIC_ROLE
                && catalog.has_privileges_of(grant.grantee, object.owner());
            let each = (grant.privileges & object.all()).each();
            all.extend(each.map(|(one, privilege, _)| Entry {
                grantor: grant.grantor,
                grantee: grant.grantee,
                privilege,
                is_grantable: is_owner || grant.options.contains(one),
            }));
        }
    }
    all
}

fn add(rows: &mut Rows<'_>, catalog: &Catalog, class: Class<'_>, entry: &Entry) {
    row!(rows;
        grantor = role_name(catalog, entry.grantor),
        grantee = match entry.grantee {
            PUBLIC_ROLE => "PUBLIC",
            role => role_name(catalog, role),
        },
        privilege_type = entry.privilege,
        is_grantable = entry.is_grantable,
    );
    name(rows, catalog, "table", class.schema, class.name);
}
