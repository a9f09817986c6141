//! Row-level security in a plan.
//!
//! A table's step gets a **guard**: the conditions of its policies over the table's own columns.
//! The executor applies the guard inside the scan. No expression of the statement therefore sees a
//! hidden row, wherever the planner puts it, and the statement still chooses keys as usual.

use std::sync::Arc;

use sqlparser::ast::{self, SetExpr, TableFactor};

use super::Binder;
use crate::Value;
use crate::catalog::{Policy, PolicyCommand, Privileges, Restriction, RowSecurity, Table, denied};
use crate::plan::{
    Assignment, Conflict, ConflictAction, Expr, PolicyCheck, RowPolicies, RowRules, Source, Step,
};
use kernel_base::branch::Writer;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::parse_query;
use kernel_sql_syntax::{ident, object_name};

/// The name of the table in a policy's stored text, and the condition.
pub fn policy_condition(text: &str) -> Result<(String, ast::Expr)> {
    let malformed = || Error::internal("the text of a policy has no condition");
    let SetExpr::Select(select) = *parse_query(text)?.body else {
        return Err(malformed());
    };
    let alias = match select.from.first().map(|from| &from.relation) {
        Some(TableFactor::Table {
            alias: Some(alias), ..
        }) => ident(&alias.name),
        Some(TableFactor::Table { name, .. }) => object_name(name)?.1,
        _ => return Err(malformed()),
    };
    Ok((alias, select.selection.ok_or_else(malformed)?))
}

/// True if an expression reads one of the first `width` places of the row.
pub(super) fn reads_target<'e>(width: usize, exprs: impl IntoIterator<Item = &'e Expr>) -> bool {
    let mut found = false;
    for expr in exprs {
        expr.columns(&mut |place| found |= place < width);
    }
    found
}

/// As [`reads_target`], for the steps of FROM before they are planned.
pub(super) fn steps_read_target(width: usize, steps: &[Step]) -> bool {
    let mut found = false;
    for step in steps {
        found |= reads_target(width, &step.early);
        step.expressions(&mut |expr| found |= reads_target(width, [expr]));
        if let Source::Query(query) = &step.source {
            query.outer_columns(&mut |place| found |= place < width);
        }
    }
    found
}

/// The parts of a step's guard that can choose a key, as conditions over the query's row.
pub(super) fn key_conditions(step: &Step) -> Vec<Expr> {
    fn shift(expr: &mut Expr, offset: usize) {
        match expr {
            Expr::Column(place) => *place += offset,
            other => other.children_mut(&mut |child| shift(child, offset)),
        }
    }
    let mut conditions = step.guard().cloned().map_or(Vec::new(), Expr::conjuncts);
    conditions.retain(|own| {
        matches!(own, Expr::Compare { .. }) && !own.has_subquery() && !own.is_volatile()
    });
    conditions
        .iter_mut()
        .for_each(|own| shift(own, step.offset));
    conditions
}

fn admits_all(condition: &Expr) -> bool {
    match condition {
        Expr::Or(any) => any.iter().any(admits_all),
        other => matches!(other, Expr::Const(Value::Bool(true))),
    }
}

fn unknown_policies(table: &Table) -> Error {
    let hint = "its policies of that time can no longer be applied: \
        read a later time, or rebase the branch";
    table.secured().denied().hint(hint)
}

impl Binder<'_> {
    /// True if policies restrict `role`. Then `row_security = off` refuses the statement.
    pub(super) fn is_restricted(&self, role: u32, table: &Table) -> Result<bool> {
        if self.authority.is_unchecked || !self.catalog.is_restricted(role, table) {
            return Ok(false);
        }
        if !self.catalog.scope().refuses_policies {
            return Ok(true);
        }
        Err(denied(format!(
            "query would be affected by row-level security policy for table \"{}\"",
            table.name
        )))
    }

    /// The condition on the rows that all of `commands` may reach; none if they reach all rows.
    pub(super) fn guard(
        &mut self,
        role: u32,
        table: &Table,
        commands: &[PolicyCommand],
    ) -> Result<Option<Arc<Expr>>> {
        if !self.is_restricted(role, table)? {
            return Ok(None);
        }
        let checks = self.existing_row_checks(role, table, commands)?;
        let all = Expr::all(checks.into_iter().map(|own| own.condition).collect());
        Ok(all.map(Arc::new))
    }

    pub(super) fn existing_row_checks(
        &mut self,
        role: u32,
        table: &Table,
        commands: &[PolicyCommand],
    ) -> Result<Vec<PolicyCheck>> {
        let mut checks = Vec::new();
        let using: fn(&Policy) -> Option<&String> = |policy| policy.using.as_ref();
        for restriction in self.catalog.restrictions(role, table) {
            for &command in commands {
                checks.extend(match restriction {
                    Restriction::Today(today) => self.checks(role, table, today, command, using)?,
                    // What an earlier policy names may have been dropped or renamed since.
                    Restriction::Then(then) => then
                        .and_then(|then| self.checks(role, table, then, command, using).ok())
                        .ok_or_else(|| unknown_policies(table))?,
                });
            }
        }
        Ok(checks)
    }

    /// A statement that `reads` its table must be able to see the rows that it writes.
    pub(super) fn new_row_checks(
        &mut self,
        role: u32,
        table: &Table,
        command: PolicyCommand,
        reads: bool,
    ) -> Result<Vec<PolicyCheck>> {
        // The policies of a branch's base protect only the rows of that time.
        let restrictions = self.catalog.restrictions(role, table);
        let Some(&Restriction::Today(today)) = restrictions.first() else {
            return Ok(Vec::new());
        };
        let mut checks = self.checks(role, table, today, command, |policy| {
            policy.check.as_ref().or(policy.using.as_ref())
        })?;
        if reads {
            let select = PolicyCommand::Select;
            checks.extend(self.checks(role, table, today, select, |own| own.using.as_ref())?);
        }
        Ok(checks)
    }

    /// One check for the permissive policies together, then one for each restrictive policy.
    fn checks(
        &mut self,
        role: u32,
        table: &Table,
        security: &RowSecurity,
        command: PolicyCommand,
        text_of: fn(&Policy) -> Option<&String>,
    ) -> Result<Vec<PolicyCheck>> {
        let (mut permissive, mut checks) = (Vec::new(), Vec::new());
        for policy in self.catalog.policies(role, security, command) {
            let Some(text) = text_of(policy) else {
                continue;
            };
            let condition = self.policy(role, table, &policy.name, text)?;
            match policy.is_permissive {
                true => permissive.push(condition),
                false => checks.push(PolicyCheck {
                    name: Some(policy.name.clone()),
                    condition,
                }),
            }
        }
        let condition = match permissive.len() {
            0 => Expr::Const(Value::Bool(false)),
            1 => permissive.remove(0),
            _ => Expr::Or(permissive),
        };
        let name = None;
        checks.insert(0, PolicyCheck { name, condition });
        // Without checks, a statement can run in its compiled form and in the partitions.
        checks.retain(|check| !admits_all(&check.condition));
        Ok(checks)
    }

    fn policy(&mut self, role: u32, table: &Table, name: &str, text: &str) -> Result<Expr> {
        let own = (table.meta.oid, name.to_string());
        if self.authority.policies.contains(&own) {
            let name = &table.name;
            let message = format!("infinite recursion detected in policy for relation \"{name}\"");
            return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
        }
        let (alias, condition) = policy_condition(text)?;
        let bind = |binder: &mut Self| {
            let bound = binder.over_table(table, &alias, &condition)?;
            binder.condition(bound, "POLICY")
        };
        self.with_authority(
            |authority| authority.policies.push(own),
            |binder| binder.isolated(role, false, bind),
        )
    }

    fn signature(&self, role: u32) -> Writer {
        let is_lent =
            role != self.catalog.current_role() || self.catalog.scope().actor.definer.is_some();
        Writer {
            role,
            is_lent,
            ..Writer::default()
        }
    }

    /// 42501 unless `writer` may update each assigned column.
    fn require_assigned(&self, writer: u32, table: &Table, list: &[Assignment]) -> Result<()> {
        if list.is_empty() {
            return Ok(());
        }
        let fields = list.iter().flat_map(|assignment| &assignment.fields);
        let positions = list
            .iter()
            .chain(fields)
            .map(|assignment| assignment.column);
        self.require_written(writer, table, Privileges::UPDATE, positions)
    }

    /// Checks an INSERT's privileges, and adds the policies on its rows to `rules`.
    pub(super) fn authorize_insert(
        &mut self,
        writer: u32,
        rules: &mut RowRules,
        conflict: Option<&Conflict>,
        returning: Option<&Vec<Expr>>,
    ) -> Result<()> {
        let table = Arc::clone(&rules.table);
        let updates = conflict.is_some_and(|c| matches!(c.action, ConflictAction::Update { .. }));
        // A conflict target reads its columns.
        let reads = conflict.is_some_and(|conflict| !conflict.targets.is_empty())
            || reads_target(table.columns.len(), returning.into_iter().flatten());
        let mut needed = with_select(Privileges::INSERT, reads);
        if updates {
            needed = needed | Privileges::UPDATE;
        }
        self.require_write(writer, &table, needed)?;
        rules.writer = self.signature(writer);
        if let Some(ConflictAction::Update {
            assignments,
            filter,
        }) = conflict.map(|c| &c.action)
        {
            self.require_assigned(writer, &table, assignments)?;
            let values = assignments.iter().map(|own| &own.value).chain(filter);
            self.refuse_personal_reads(&table, values.chain(returning.into_iter().flatten()), &[])?;
        }
        if !self.is_restricted(writer, &table)? {
            return Ok(());
        }
        let mut policies = RowPolicies {
            inserted: self.new_row_checks(writer, &table, PolicyCommand::Insert, reads)?,
            ..RowPolicies::default()
        };
        if updates {
            let commands = [PolicyCommand::Update, PolicyCommand::Select];
            policies.conflicting = self.existing_row_checks(writer, &table, &commands)?;
            policies.updated = self.new_row_checks(writer, &table, PolicyCommand::Update, true)?;
        }
        rules.policies = Some(Arc::new(policies));
        Ok(())
    }

    /// Checks the privileges of an UPDATE or a DELETE, and guards its first step. `reads`: the
    /// statement reads a column of its table.
    pub(super) fn authorize_change(
        &mut self,
        command: PolicyCommand,
        rules: &mut RowRules,
        steps: &mut [Step],
        assignments: &[Assignment],
        reads: bool,
    ) -> Result<()> {
        let own = match command {
            PolicyCommand::Update => Privileges::UPDATE,
            _ => Privileges::DELETE,
        };
        if let Some(Source::Query(query)) = steps.first().map(|step| &step.source)
            && let Some((_, writer)) = query.view
        {
            self.require_assigned(writer, &rules.table, assignments)?;
            return self.require_write(writer, &rules.table, with_select(own, reads));
        }
        let Some(Source::Table {
            table,
            reader,
            guard,
            ..
        }) = steps.first_mut().map(|step| &mut step.source)
        else {
            return Err(Error::internal("a write without its table"));
        };
        self.require_write(*reader, table, with_select(own, reads))?;
        self.require_assigned(*reader, table, assignments)?;
        rules.writer = self.signature(*reader);
        if reads {
            *guard = self.guard(*reader, table, &[command, PolicyCommand::Select])?;
        }
        if command == PolicyCommand::Update && self.is_restricted(*reader, table)? {
            rules.policies = Some(Arc::new(RowPolicies {
                updated: self.new_row_checks(*reader, table, command, reads)?,
                ..RowPolicies::default()
            }));
        }
        Ok(())
    }
}

fn with_select(privileges: Privileges, reads: bool) -> Privileges {
    match reads {
        true => privileges | Privileges::SELECT,
        false => privileges,
    }
}
