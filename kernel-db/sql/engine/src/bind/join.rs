//! JOIN: its kind, its condition, and the columns that USING and NATURAL merge.

use sqlparser::ast::{self, JoinConstraint, JoinOperator};

use super::Binder;
use super::from::From;
use super::scope::ScopeColumn;
use crate::cast::common_type;
use crate::plan::{CompareOp, Expr, JoinKind};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::using_list;

impl Binder<'_> {
    /// Binds the right side and the condition of a join. The left side's columns begin at index
    /// `left` of the scope.
    pub(super) fn join(&mut self, join: &ast::Join, left: usize, from: &mut From) -> Result<()> {
        let (kind, constraint) = kind_of(join)?;
        let scope = self.scope()?;
        let (right, references) = (scope.columns.len(), scope.references);
        let earlier = scope.tables.len();
        self.relation(&join.relation, kind, from)?;
        for (at, table) in self.scope()?.tables.iter_mut().enumerate() {
            let is_null_side = if at < earlier {
                kind.keeps_right()
            } else {
                kind.keeps_left()
            };
            table.may_be_missing |= is_null_side && !table.is_join;
        }
        if kind.keeps_right() && self.scope()?.references != references {
            let error = Error::new(
                sqlstate::INVALID_COLUMN_REFERENCE,
                "invalid reference to FROM-clause entry",
            );
            return Err(error
                .detail("The combining JOIN type must be INNER or LEFT for a LATERAL reference."));
        }
        let condition = match constraint {
            JoinConstraint::On(on) => {
                self.scope()?.join_start = left;
                let bound = self.expr(on);
                self.scope()?.join_start = 0;
                self.condition(bound?, "JOIN/ON")?
            }
            JoinConstraint::Using(names) => {
                let (names, alias) = using_list(names)?;
                let condition = self.using(&names, kind, left, right)?;
                if let Some(alias) = alias {
                    self.check_new_alias(&alias)?;
                    let scope = self.scope()?;
                    let merged = scope.columns[left..left + names.len()].to_vec();
                    scope.join_aliases.push((alias, merged));
                }
                condition
            }
            // The rewrite of tokens has turned the supported aliases into marks.
            JoinConstraint::UsingAlias(..) => {
                return Err(Error::unsupported("this alias of JOIN ... USING"));
            }
            JoinConstraint::Natural => {
                let columns = &self.scope()?.columns;
                let names = common_names(&columns[left..right], &columns[right..]);
                self.using(&names, kind, left, right)?
            }
            JoinConstraint::None => return Ok(()),
        };
        match (kind, from.steps.last_mut()) {
            (JoinKind::Left, Some(step)) => step.on = Some(condition),
            (JoinKind::Right | JoinKind::Full, Some(step)) => {
                step.on = Some(condition);
                step.early = std::mem::take(&mut from.conditions);
            }
            _ => from.conditions.extend(condition.conjuncts()),
        }
        Ok(())
    }

    /// Returns the condition of USING. The scope then lists the merged columns in the order of
    /// `names`, the other columns of the left side, and the other columns of the right side.
    fn using(
        &mut self,
        names: &[String],
        kind: JoinKind,
        left: usize,
        right: usize,
    ) -> Result<Expr> {
        let mut right = self.scope()?.columns.split_off(right);
        let mut left = self.scope()?.columns.split_off(left);
        let mut equalities = Vec::with_capacity(names.len());
        for (i, name) in names.iter().enumerate() {
            if names[..i].contains(name) {
                let message =
                    format!("column name \"{name}\" appears more than once in USING clause");
                return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
            }
            let l = take(&mut left, name, "left")?;
            let r = take(&mut right, name, "right")?;
            self.scope()?.closed.require_open([l.place, r.place])?;
            let (l_value, r_value) = (l.value(0), r.value(0));
            let column = merged(l, r, kind)?;
            equalities.push(self.compare(CompareOp::Eq, l_value, r_value)?);
            self.scope()?.columns.push(column);
        }
        self.scope()?.columns.extend(left.into_iter().chain(right));
        Ok(Expr::all(equalities).unwrap_or(Expr::TRUE))
    }
}

fn kind_of(join: &ast::Join) -> Result<(JoinKind, &JoinConstraint)> {
    let (kind, constraint) = match &join.join_operator {
        JoinOperator::Join(c) | JoinOperator::Inner(c) | JoinOperator::CrossJoin(c) => {
            (JoinKind::Inner, c)
        }
        JoinOperator::Left(c) | JoinOperator::LeftOuter(c) => (JoinKind::Left, c),
        JoinOperator::Right(c) | JoinOperator::RightOuter(c) => (JoinKind::Right, c),
        JoinOperator::FullOuter(c) => (JoinKind::Full, c),
        _ => return Err(Error::unsupported("this kind of join")),
    };
    Ok((kind, constraint))
}

/// The columns of a NATURAL join, in the order of the left side.
fn common_names(left: &[ScopeColumn], right: &[ScopeColumn]) -> Vec<String> {
    let on_right = |name: &str| right.iter().any(|c| c.visible && c.name == name);
    let common = left.iter().filter(|c| c.visible && on_right(&c.name));
    common.map(|c| c.name.clone()).collect()
}

/// Removes the only column called `name` from one side of a join.
fn take(columns: &mut Vec<ScopeColumn>, name: &str, side: &str) -> Result<ScopeColumn> {
    let mut named = (0..columns.len()).filter(|i| columns[*i].name == name);
    match (named.next(), named.next()) {
        (Some(index), None) => Ok(columns.remove(index)),
        (None, _) => Err(Error::new(
            sqlstate::UNDEFINED_COLUMN,
            format!("column \"{name}\" specified in USING clause does not exist in {side} table"),
        )),
        (Some(_), Some(_)) => Err(Error::new(
            sqlstate::AMBIGUOUS_COLUMN,
            format!("common column name \"{name}\" appears more than once in {side} table"),
        )),
    }
}

/// The merged column has the common type of both sides. As in PostgreSQL, it is the left column,
/// unless the join is an inner one and only the right column has that type. A right join takes the
/// right column, and a full join the first that is not NULL.
fn merged(left: ScopeColumn, right: ScopeColumn, kind: JoinKind) -> Result<ScopeColumn> {
    let data_type = common_type(&[left.data_type, right.data_type], "JOIN/USING")?;
    let (left_fits, right_fits) = (left.data_type == data_type, right.data_type == data_type);
    let (mut column, fits) = match kind {
        JoinKind::Right => (right, right_fits),
        JoinKind::Inner if right_fits && !left_fits => (right, true),
        JoinKind::Inner | JoinKind::Left => (left, left_fits),
        JoinKind::Full => {
            let mut both = left;
            both.fallbacks.push(right.place);
            both.fallbacks.extend(right.fallbacks);
            (both, left_fits && right_fits && !right.needs_cast)
        }
    };
    column.data_type = data_type;
    column.needs_cast |= !fits;
    Ok(column)
}
