//! Roles, memberships, default privileges and policies.

use std::ops::ControlFlow;

use sqlparser::ast::Expr;

use super::super::oid::{self, Part};
use super::super::privileges::acl_items;
use super::super::rows::{Rows, row};
use super::super::search::Selection;
use super::super::{deparse, model};
use kernel_base::context::Context;
use kernel_sql_engine::bind::policy_condition;
use kernel_sql_engine::bind::stored::identifier;
use kernel_sql_engine::catalog::{
    AclKind, BOOTSTRAP_ROLE, Catalog, PUBLIC_ROLE, Policy, PolicyCommand, Role, Table,
};
use kernel_sql_syntax::print::standard_text;
use kernel_sql_syntax::{ident, walk};
use kernel_sql_types::Value;

const HIDDEN_PASSWORD: &str = "********";

pub(super) fn config(settings: &std::collections::BTreeMap<String, String>) -> Option<Vec<String>> {
    let items =
        settings.iter().map(
            |(name, value)| match kernel_sql_types::settings::definition(name) {
                Some(known) => format!("{}={}", known.name, known.shown(value)),
                None => format!("{name}={value}"),
            },
        );
    Some(items.collect::<Vec<_>>()).filter(|items| !items.is_empty())
}

/// The roles with their oids and names. A user without a role is listed as a copy of `dbos`.
fn listed<'a>(catalog: &'a Catalog, context: Option<&'a Context>) -> Vec<(u32, &'a str, &'a Role)> {
    let stored = catalog.roles();
    let stored = stored.map(|role| (oid::role(role.meta.oid), role.name.as_str(), &**role));
    let user = model::user_without_role(catalog, context).zip(catalog.role_by_oid(BOOTSTRAP_ROLE));
    let user = user.map(|(name, role)| (oid::SESSION_ROLE, name, &**role));
    stored.chain(user).collect()
}

pub(super) fn roles(rows: &mut Rows<'_>, catalog: &Catalog, context: Option<&Context>) {
    for (oid, name, role) in listed(catalog, context) {
        row!(rows;
            oid = oid,
            rolname = name,
            rolsuper = role.superuser,
            rolinherit = role.inherit,
            rolcreaterole = role.create_role,
            rolcreatedb = role.create_db,
            rolcanlogin = role.login,
            rolreplication = role.meta.oid == BOOTSTRAP_ROLE,
            rolconnlimit = role.quotas.connections.map_or(-1, |limit| limit as i32),
            rolpassword = HIDDEN_PASSWORD,
            rolvaliduntil = role.valid_until_us.map(Value::Timestamptz),
            rolbypassrls = role.bypass_rls,
            rolconfig = config(&role.settings),
        );
    }
}

pub(super) fn users(rows: &mut Rows<'_>, catalog: &Catalog, context: Option<&Context>) {
    let all = listed(catalog, context).into_iter();
    for (oid, name, role) in all.filter(|(.., role)| role.login) {
        row!(rows;
            usename = name,
            usesysid = oid,
            usecreatedb = role.create_db,
            usesuper = role.superuser,
            userepl = role.meta.oid == BOOTSTRAP_ROLE,
            usebypassrls = role.bypass_rls,
            passwd = HIDDEN_PASSWORD,
            valuntil = role.valid_until_us.map(Value::Timestamptz),
            useconfig = config(&role.settings),
        );
    }
}

pub(super) fn groups(rows: &mut Rows<'_>, catalog: &Catalog) {
    for group in catalog.roles().filter(|role| !role.login) {
        let members = catalog.roles();
        let members = members.filter(|role| role.member_of.contains_key(&group.meta.oid));
        row!(rows;
            groname = &group.name,
            grosysid = oid::role(group.meta.oid),
            grolist = members.map(|role| oid::role(role.meta.oid)).collect::<Vec<_>>(),
        );
    }
}

pub(super) fn members(rows: &mut Rows<'_>, catalog: &Catalog) {
    for member in catalog.roles() {
        for (&granted, &admin_option) in &member.member_of {
            row!(rows;
                roleid = oid::role(granted),
                member = oid::role(member.meta.oid),
                grantor = oid::OWNER,
                admin_option = admin_option,
            );
        }
    }
}

pub(super) fn default_privileges(rows: &mut Rows<'_>, catalog: &Catalog) {
    let lists = catalog.roles().flat_map(|role| {
        let own = catalog.default_acls(role);
        own.map(move |list| (role, list))
    });
    let lists = lists.filter(|(_, list)| catalog.is_in_current_database(list.within));
    for ((role, list), number) in lists.zip(0..) {
        let schema = catalog.object(list.within).and_then(|own| own.as_schema());
        row!(rows;
            oid = oid::FIRST_DEFAULT_ACL + number,
            defaclrole = oid::role(role.meta.oid),
            defaclnamespace = schema.and_then(|own| oid::schema(catalog, &own.name)).unwrap_or(0),
            defaclobjtype = match list.kind {
                AclKind::Sequence => "S",
                AclKind::Function => "f",
                AclKind::Type => "T",
                AclKind::Schema => "n",
                AclKind::Table | AclKind::Database => "r",
            },
            defaclacl = acl_items(catalog, &list.acl),
        );
    }
}

fn policies_of<'a>(selection: &Selection<'a>) -> impl Iterator<Item = (&'a Table, &'a Policy)> {
    selection.tables().flat_map(|table| {
        let policies = table.row_security.policies.iter();
        policies.map(move |policy| (&**table, policy))
    })
}

/// The letter and the keyword of a policy's command.
fn command(policy: &Policy) -> (&'static str, &'static str) {
    match policy.command {
        PolicyCommand::All => ("*", "ALL"),
        PolicyCommand::Select => ("r", "SELECT"),
        PolicyCommand::Insert => ("a", "INSERT"),
        PolicyCommand::Update => ("w", "UPDATE"),
        PolicyCommand::Delete => ("d", "DELETE"),
    }
}

/// A stored condition as CREATE POLICY would take it. The table's name precedes its columns only
/// if the condition reads other relations.
pub(in crate::introspect) fn condition(table: &Table, text: Option<&String>) -> Option<String> {
    let (alias, mut condition) = policy_condition(text?).ok()?;
    let reads_others = walk::relations(&condition, |_| ControlFlow::Break(())).is_break();
    let _ = walk::expressions_mut(&mut condition, |expr| {
        if let Expr::CompoundIdentifier(parts) = expr
            && let [own, column] = &mut parts[..]
            && ident(own) == alias
        {
            match reads_others {
                true => *own = identifier(&table.name),
                false => *expr = Expr::Identifier(column.clone()),
            }
        }
        ControlFlow::<()>::Continue(())
    });
    Some(standard_text(condition.to_string()))
}

pub(super) fn policies(rows: &mut Rows<'_>, catalog: &Catalog) {
    for (table, policy) in policies_of(rows.selection()) {
        row!(rows;
            oid = oid::part(catalog, &table.meta, Part::policy(&policy.name)),
            polname = &policy.name,
            polrelid = oid::table(table),
            polcmd = command(policy).0,
            polpermissive = policy.is_permissive,
            polroles = policy.roles.iter().copied().map(oid::role).collect::<Vec<_>>(),
            polqual = condition(table, policy.using.as_ref()),
            polwithcheck = condition(table, policy.check.as_ref()),
        );
    }
}

pub(super) fn policy_definitions(rows: &mut Rows<'_>, catalog: &Catalog) {
    for (table, policy) in policies_of(rows.selection()) {
        let shown = |text: Option<&String>| {
            let text = condition(table, text)?;
            Some(deparse::expression(catalog, Some(table), &text, false))
        };
        let name = |role: &u32| match *role {
            PUBLIC_ROLE => "public",
            role => model::role_name(catalog, role),
        };
        let mut roles: Vec<&str> = policy.roles.iter().map(name).collect();
        roles.sort_unstable();
        row!(rows;
            schemaname = catalog.schema_name(&table.meta),
            tablename = &table.name,
            policyname = &policy.name,
            permissive = if policy.is_permissive { "PERMISSIVE" } else { "RESTRICTIVE" },
            roles = roles,
            cmd = command(policy).1,
            qual = shown(policy.using.as_ref()),
            with_check = shown(policy.check.as_ref()),
        );
    }
}
