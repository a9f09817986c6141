//! ON CONFLICT, and the inference of the unique keys that it means.

use sqlparser::ast;

use super::Binder;
use super::closed::Closed;
use super::scope::Scope;
use crate::catalog::Table;
use crate::plan::implication::implies;
use crate::plan::{Conflict, ConflictAction, ConflictTarget, Expr};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::conflict_target;
use kernel_sql_syntax::{ident, object_name};
use kernel_sql_types::errors::no_column_in;

impl Binder<'_> {
    pub(super) fn on_conflict(
        &mut self,
        table: &Table,
        alias: &str,
        on: &ast::OnConflict,
        closed: &Closed,
    ) -> Result<Conflict> {
        let targets = match &on.conflict_target {
            None => Vec::new(),
            Some(ast::ConflictTarget::Columns { columns, predicate }) => {
                self.infer(table, alias, columns, predicate.as_ref(), closed)?
            }
            Some(ast::ConflictTarget::OnConstraint(name)) => {
                let target = constraint(table, &object_name(name)?.1)?;
                match target {
                    ConflictTarget::PrimaryKey => {
                        closed.require_open(table.primary_key.iter().copied())?;
                    }
                    ConflictTarget::Index(at) => {
                        let keys = table.indexes[at].columns.iter();
                        closed.require_open(keys.filter_map(|key| key.position()))?;
                    }
                }
                vec![target]
            }
        };
        check_arbiters(table, &targets)?;
        let action = match &on.action {
            ast::OnConflictAction::DoNothing => ConflictAction::Nothing,
            ast::OnConflictAction::DoUpdate(update) => {
                if targets.is_empty() {
                    return Err(Error::syntax(
                        "ON CONFLICT DO UPDATE requires inference specification or constraint name",
                    )
                    .hint("For example, ON CONFLICT (column_name)."));
                }
                if matches!(targets[..], [ConflictTarget::Index(at)] if table.indexes[at].is_exclusion)
                {
                    let message = "ON CONFLICT DO UPDATE not supported with exclusion constraints";
                    return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
                }
                // An unqualified column means the existing row's.
                let mut scope = Scope::of(Self::target_scope(table, alias.to_string(), 0));
                let excluded = Self::target_scope(table, "excluded".to_string(), scope.width());
                for offset in [0, excluded.offset] {
                    scope.closed.append(closed.clone(), offset);
                }
                scope.tables.push(excluded);
                self.scopes.push(scope);
                let made = self.do_update(table, update);
                self.scopes.pop();
                made?
            }
        };
        Ok(Conflict { targets, action })
    }

    fn do_update(&mut self, table: &Table, update: &ast::DoUpdate) -> Result<ConflictAction> {
        let assignments = self.assignments(table, &update.assignments)?;
        let filter = match &update.selection {
            Some(selection) => {
                let bound = self.expr(selection)?;
                Some(self.condition(bound, "WHERE")?)
            }
            None => None,
        };
        Ok(ConflictAction::Update {
            assignments,
            filter,
        })
    }

    /// The unique keys that have exactly the target's keys, and whose predicate it implies.
    fn infer(
        &mut self,
        table: &Table,
        alias: &str,
        names: &[ast::Ident],
        predicate: Option<&ast::Expr>,
        closed: &Closed,
    ) -> Result<Vec<ConflictTarget>> {
        let (written, predicate) = conflict_target(names, predicate)?;
        let mut keys = Vec::with_capacity(written.len());
        for key in &written {
            keys.push(match key {
                ast::Expr::Identifier(name) => {
                    let name = ident(name);
                    let missing = || no_column_in(&name, &table.name);
                    Expr::Column(table.column(&name).ok_or_else(missing)?)
                }
                other => self.over_table(table, alias, other)?.expr,
            });
        }
        let mut known = Vec::new();
        if let Some(predicate) = &predicate {
            let bound = self.over_table(table, alias, predicate)?;
            known = self.condition(bound, "WHERE")?.conjuncts();
        }
        closed.require_readable(keys.iter().chain(&known))?;
        let within = |some: &[Expr], all: &[Expr]| some.iter().all(|a| all.contains(a));
        let matches = |own: Vec<Expr>| within(&own, &keys) && within(&keys, &own);
        let mut targets = Vec::new();
        if matches(table.primary_key.iter().map(|c| Expr::Column(*c)).collect()) {
            targets.push(ConflictTarget::PrimaryKey);
        }
        for (i, index) in table
            .indexes
            .iter()
            .enumerate()
            .filter(|(_, i)| i.is_declared_unique())
        {
            let index = self.computed_index(table, index)?;
            if matches(index.keys.into_iter().map(|(key, _)| key).collect())
                && index
                    .predicate
                    .is_none_or(|wanted| implies(&known, &wanted))
            {
                targets.push(ConflictTarget::Index(i));
            }
        }
        if targets.is_empty() {
            return Err(Error::new(
                sqlstate::INVALID_COLUMN_REFERENCE,
                "there is no unique or exclusion constraint matching the ON CONFLICT specification",
            ));
        }
        Ok(targets)
    }
}

/// Without a target, every unique index is an arbiter.
fn check_arbiters(table: &Table, targets: &[ConflictTarget]) -> Result<()> {
    let is_arbiter = |at: usize| targets.is_empty() || targets.contains(&ConflictTarget::Index(at));
    let mut indexes = table.indexes.iter().enumerate();
    if !indexes.any(|(at, index)| index.is_deferrable() && is_arbiter(at)) {
        return Ok(());
    }
    let message = "ON CONFLICT does not support deferrable unique constraints/exclusion \
                   constraints as arbiters";
    Err(Error::new(
        sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
        message,
    ))
}

fn constraint(table: &Table, name: &str) -> Result<ConflictTarget> {
    if name == table.primary_key_name && !table.hidden_row_id {
        return Ok(ConflictTarget::PrimaryKey);
    }
    if let Some(i) = table
        .indexes
        .iter()
        .position(|i| i.unique && i.name == name)
    {
        return Ok(ConflictTarget::Index(i));
    }
    if table.checks.iter().any(|c| c.name == name)
        || table.foreign_keys.iter().any(|k| k.name == name)
    {
        let message = "constraint in ON CONFLICT clause has no associated index";
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    }
    let table = &table.name;
    let message = format!("constraint \"{name}\" for table \"{table}\" does not exist");
    Err(Error::new(sqlstate::UNDEFINED_OBJECT, message))
}
