//! After a rollback, a row must pass the row-level security of then and that of today.

use std::sync::Arc;

use super::{Keeper, in_database_of};
use crate::access::follow_columns_in;
use crate::tables::texts::dependencies;
use kernel_base::error::Result;
use kernel_sql_engine::bind::policy_condition;
use kernel_sql_engine::bind::stored::renamed;
use kernel_sql_engine::bind::view::objects_used;
use kernel_sql_engine::catalog::{Catalog, PUBLIC_ROLE, Policy, PolicyCommand, Table};
use kernel_sql_types::quote::{qualified, quoted_identifier};

impl Keeper<'_> {
    pub(super) fn keep_policies(&mut self, oid: u32) {
        let (Some(old), Some(last)) = (self.then.table_by_oid(oid), self.latest.table_by_oid(oid))
        else {
            return;
        };
        let (earlier, later) = (&old.row_security, &last.row_security);
        if !later.is_enabled || earlier == later {
            return;
        }
        let Some(mut table) = self
            .target
            .table_by_oid(oid)
            .map(|table| Table::clone(table))
        else {
            return;
        };
        if !earlier.is_enabled {
            self.note(oid, "row-level security stays enabled".into());
        }
        if later.is_forced && !earlier.is_forced {
            self.note(oid, "row-level security stays forced".into());
        }
        let latest = in_database_of(self.latest, last);
        let target = Arc::new(in_database_of(self.target, &table));
        let mut today = Vec::new();
        let mut policies = Vec::new();
        for policy in &later.policies {
            let name = &policy.name;
            match translated(policy, last, &latest, &target) {
                Ok(policy) => today.push(policy),
                Err(_) => {
                    let cause = "because it needs something that did not exist then";
                    self.note(oid, format!("policy {name} now admits no row, {cause}"));
                    policies.push(closed(policy, &table));
                }
            }
        }
        let mut changed: Vec<&Policy> = earlier.policies.iter().collect();
        changed.retain(|old| !today.iter().any(|own| is_alike(own, old)));
        for policy in today {
            let name = policy.name.clone();
            let same = earlier.policies.iter().find(|old| is_alike(old, &policy));
            if same.is_some() || !policy.is_permissive || !earlier.is_enabled {
                if same.is_none_or(|old| old.name != name) {
                    self.note(oid, format!("policy {name} stays"));
                }
                policies.push(policy);
                continue;
            }
            // Its earlier self counts, or else a policy that it may have replaced.
            let mut formers = changed.clone();
            formers.retain(|old| old.is_permissive);
            formers.sort_by_key(|old| old.name != name);
            let narrow = |old: &&Policy| self.narrowed(&policy, old, &table);
            let narrowed = formers.iter().find_map(narrow);
            let change = if narrowed.is_some() {
                "admits only rows that were admitted then too"
            } else {
                "is dropped, because it may admit rows that were hidden then"
            };
            self.note(oid, format!("policy {name} {change}"));
            policies.extend(narrowed);
        }
        for old in changed {
            let is_taken = |name: &str| policies.iter().any(|own| own.name == name);
            if old.is_permissive {
                if !is_taken(&old.name) {
                    self.note(oid, format!("policy {} stays dropped", old.name));
                }
                continue;
            }
            let mut policy = old.clone();
            if is_taken(&old.name) && !earlier.is_enabled {
                continue;
            }
            while is_taken(&policy.name) {
                policy.name += "_earlier";
            }
            if policy.name != old.name {
                let change = format!("the earlier policy {} returns as {}", old.name, policy.name);
                self.note(oid, change);
            }
            policies.push(policy);
        }
        policies.sort_by(|a, b| a.name.cmp(&b.name));
        table.row_security.is_enabled = true;
        table.row_security.is_forced |= later.is_forced;
        table.row_security.policies = policies;
        table.meta.depends = dependencies(&target, &table);
        self.target.put(table);
    }

    /// The permissive policy that admits what both admit. None if they have no command or no role in
    /// common.
    fn narrowed(&self, later: &Policy, earlier: &Policy, table: &Table) -> Option<Policy> {
        let command = match (later.command, earlier.command) {
            (PolicyCommand::All, command) | (command, PolicyCommand::All) => command,
            (command, other) if command == other => command,
            _ => return None,
        };
        let mut roles = roles_within(self.then, later, earlier);
        roles.extend(roles_within(self.latest, earlier, later));
        roles.sort_unstable();
        roles.dedup();
        if roles.is_empty() {
            return None;
        }
        let written = |own: &Policy| own.check.clone().or_else(|| own.using.clone());
        let has_check = match command {
            PolicyCommand::Select | PolicyCommand::Delete => false,
            _ => later.check.is_some() || earlier.check.is_some(),
        };
        let using = later.using.clone().zip(earlier.using.clone());
        let check = written(later).zip(written(earlier)).filter(|_| has_check);
        Some(Policy {
            name: later.name.clone(),
            command,
            is_permissive: true,
            roles,
            using: using.map(|(later, earlier)| both(later, earlier, table)),
            check: check.map(|(later, earlier)| both(later, earlier, table)),
        })
    }
}

/// The roles of `policy` to which `other` applies too.
fn roles_within(catalog: &Catalog, policy: &Policy, other: &Policy) -> Vec<u32> {
    let mut roles = policy.roles.clone();
    roles.retain(|role| {
        let groups = catalog.memberships(*role, true);
        let applies = |own: &u32| *own == PUBLIC_ROLE || own == role || groups.contains(own);
        other.roles.iter().any(applies)
    });
    roles
}

/// The name by which a stored text calls its table, and its condition.
fn parts(text: &str) -> Option<(String, String)> {
    let (alias, condition) = policy_condition(text).ok()?;
    Some((alias, condition.to_string()))
}

/// True if the policies differ at most in their names.
fn is_alike(a: &Policy, b: &Policy) -> bool {
    let conditions = |own: &Policy| [&own.using, &own.check].map(|text| text.as_deref().map(parts));
    (a.command, a.is_permissive, &a.roles) == (b.command, b.is_permissive, &b.roles)
        && conditions(a) == conditions(b)
}

/// The text that requires both conditions. It admits no row if they call the table by different names.
fn both(later: String, earlier: String, table: &Table) -> String {
    let name = qualified(&table.schema, &table.name);
    match (parts(&later), parts(&earlier)) {
        (Some((_, new)), _) if new == "true" => earlier,
        (_, Some((_, old))) if old == "true" => later,
        (Some(new), Some(old)) if new == old => earlier,
        (Some((alias, new)), Some((other, old))) if alias == other => {
            let alias = quoted_identifier(&alias);
            format!("SELECT 1 FROM {name} AS {alias} WHERE ({old}) AND ({new})")
        }
        _ => format!("SELECT 1 FROM {name} WHERE false"),
    }
}

/// A policy of `table` in `latest`, with the names of `target`. It fails if `target` lacks a column
/// or an object that the policy uses.
fn translated(
    policy: &Policy,
    table: &Table,
    latest: &Catalog,
    target: &Arc<Catalog>,
) -> Result<Policy> {
    let mut policy = policy.clone();
    for text in policy.texts_mut() {
        let used = table.meta.depends.iter().chain([&table.meta.oid]);
        for object in used.filter_map(|oid| latest.object(*oid)) {
            follow_columns_in(target, latest, object, text, "a policy")?;
        }
        *text = renamed(latest, target, text).0;
        objects_used(target, text)?;
    }
    Ok(policy)
}

fn closed(policy: &Policy, table: &Table) -> Policy {
    let name = qualified(&table.schema, &table.name);
    let mut policy = policy.clone();
    for text in policy.texts_mut() {
        *text = format!("SELECT 1 FROM {name} WHERE false");
    }
    policy
}
