//! CREATE, ALTER and DROP POLICY, and how policies follow changes of the objects that they name.

use std::sync::Arc;

use sqlparser::ast::Expr;

use super::role_oid;
use crate::dependents::still_needed;
use crate::namespace::{column_pairs, define_query, describe, find_target, is_missing};
use crate::tables::{Target, complete};
use crate::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::stored::renamed;
use kernel_sql_engine::bind::view::{ColumnUse, rename_column};
use kernel_sql_engine::catalog::{Catalog, Object, PUBLIC_ROLE, Policy, PolicyCommand, Table};
use kernel_sql_syntax::ddl::access::{Clauses, PolicyAction, PolicyStatement, RoleSpec};
use kernel_sql_syntax::parser::parse_query;
use kernel_sql_types::quote::quoted_identifier;

impl DdlStatement for PolicyStatement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let (verb, if_exists) = match self.action {
            PolicyAction::Create { .. } => ("CREATE", false),
            PolicyAction::Alter(_) | PolicyAction::Rename(_) => ("ALTER", false),
            PolicyAction::Drop { if_exists } => ("DROP", if_exists),
        };
        match change_policy(change, self) {
            Err(error)
                if if_exists
                    && (is_missing(&error) || error.sqlstate() == sqlstate::UNDEFINED_OBJECT) =>
            {
                change.skip_missing(&error);
            }
            done => done?,
        }
        Ok(format!("{verb} POLICY"))
    }
}

fn change_policy(change: &mut Change<'_>, statement: &PolicyStatement) -> Result<()> {
    let Object::Table(table) = find_target(change, &statement.table)? else {
        let message = format!("\"{}\" is not a table", statement.table.name());
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    };
    change.catalog.require_owner(table.secured())?;
    let mut policies = table.row_security.policies.clone();
    let named = |name: &str| format!("policy \"{name}\" for table \"{}\"", table.name);
    let mut take = || {
        let mut old = policies.extract_if(.., |own| own.name == statement.name);
        let missing = || format!("{} does not exist", named(&statement.name));
        old.next()
            .ok_or_else(|| Error::new(sqlstate::UNDEFINED_OBJECT, missing()))
    };
    let new = match &statement.action {
        PolicyAction::Create {
            is_permissive,
            command,
            clauses,
        } => {
            let blank = Policy {
                name: statement.name.clone(),
                command: *command,
                is_permissive: *is_permissive,
                roles: vec![PUBLIC_ROLE],
                using: None,
                check: None,
            };
            Some(with_clauses(change, &table, blank, clauses)?)
        }
        PolicyAction::Alter(clauses) => Some(with_clauses(change, &table, take()?, clauses)?),
        PolicyAction::Rename(name) => Some(Policy {
            name: name.clone(),
            ..take()?
        }),
        PolicyAction::Drop { .. } => take().map(|_| None)?,
    };
    if let Some(new) = new {
        let Err(at) = policies.binary_search_by(|own| own.name.cmp(&new.name)) else {
            let message = format!("{} already exists", named(&new.name));
            return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
        };
        policies.insert(at, new);
    }
    change.revise(table.meta.oid, |own| own.row_security.policies = policies)?;
    complete(change, Target::existing(table.meta.oid))
}

fn with_clauses(
    change: &Change<'_>,
    table: &Table,
    mut policy: Policy,
    clauses: &Clauses,
) -> Result<Policy> {
    use PolicyCommand::{Delete, Insert, Select};
    if clauses.check.is_some() && matches!(policy.command, Select | Delete) {
        let message = "WITH CHECK cannot be applied to SELECT or DELETE";
        return Err(Error::syntax(message));
    }
    if clauses.using.is_some() && policy.command == Insert {
        let message = "only WITH CHECK expression allowed for INSERT";
        return Err(Error::syntax(message));
    }
    if let Some(specs) = &clauses.roles {
        let role = |spec: &RoleSpec| match spec {
            RoleSpec::Public => Ok(PUBLIC_ROLE),
            spec => role_oid(change, spec),
        };
        policy.roles = specs.iter().map(role).collect::<Result<_>>()?;
        if policy.roles.contains(&PUBLIC_ROLE) {
            policy.roles = vec![PUBLIC_ROLE];
        }
    }
    let stored = |condition: &Option<Expr>| {
        let text = condition
            .as_ref()
            .map(|own| condition_text(change, table, own));
        text.transpose()
    };
    policy.using = stored(&clauses.using)?.or(policy.using);
    policy.check = stored(&clauses.check)?.or(policy.check);
    Ok(policy)
}

fn condition_text(change: &Change<'_>, table: &Table, condition: &Expr) -> Result<String> {
    let schema = quoted_identifier(change.catalog.schema_name(&table.meta));
    let name = quoted_identifier(&table.name);
    let query = parse_query(&format!("SELECT 1 FROM {schema}.{name} WHERE {condition}"))?;
    Ok(define_query(change, &query, &[])?.text)
}

/// Rewrites the policies that name a changed object, or refuses the change.
pub(crate) fn follow_policies(
    change: &mut Change<'_>,
    before: &Catalog,
    old: &Object,
) -> Result<()> {
    let users = change.catalog.dependents(old.oid());
    let users = users.chain(change.catalog.object(old.oid()));
    let users = users.filter_map(Object::as_table);
    let users = users.filter(|table| !table.row_security.policies.is_empty());
    for table in users.cloned().collect::<Vec<Arc<Table>>>() {
        let mut policies = table.row_security.policies.clone();
        for policy in &mut policies {
            let user = format!("policy {} on table {}", policy.name, table.name);
            for text in policy.texts_mut() {
                follow_columns_in(&change.catalog, before, old, text, &user)?;
            }
        }
        if policies != table.row_security.policies {
            change.revise(table.meta.oid, |own| own.row_security.policies = policies)?;
        }
    }
    Ok(())
}

pub(crate) fn follow_columns_in(
    catalog: &Catalog,
    before: &Catalog,
    old: &Object,
    text: &mut String,
    user: &str,
) -> Result<()> {
    let in_use = |what: String| {
        let error = still_needed(&what).detail(format!("{user} depends on {what}"));
        Err(error.hint("Drop the policy first."))
    };
    let Some(new) = catalog.object(old.oid()) else {
        return match renamed(before, before, text).1.contains(&old.oid()) {
            true => in_use(describe(before, old)),
            false => Ok(()),
        };
    };
    for (old_column, new_column) in column_pairs(old, new) {
        let name = &old_column.name;
        let shape = |own: &kernel_sql_engine::catalog::ColumnDef| (own.data_type, own.max_len);
        let is_retyped = new_column.is_some_and(|new| shape(new) != shape(old_column));
        let new_name = new_column.map_or(name, |new| &new.name);
        if new_column.is_some() && new_name == name && !is_retyped {
            continue;
        }
        match (
            rename_column(before, text, old.oid(), name, new_name)?,
            new_column,
        ) {
            ((_, ColumnUse::None), _) => {}
            (_, None) => return in_use(format!("column {name} of {}", describe(before, old))),
            ((renamed, ColumnUse::Renamable), _) if !is_retyped => *text = renamed,
            _ => {
                let what = format!("this change of column \"{name}\", which {user} uses,");
                return Err(Error::unsupported(what).hint("drop the policy first"));
            }
        }
    }
    Ok(())
}
