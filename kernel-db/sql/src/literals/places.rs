//! The places in a statement where a parameter means the same as a literal.
//!
//! * A value of INSERT or of SET, also as the operand of arithmetic on a column.
//! * What WHERE or ON compares a column with, unless a partial index's predicate names that column.
//! * An argument of a stored function in FROM, or of one that is the whole statement.
//!
//! Every other literal stays. So ordinals, type modifiers, patterns, LIMIT, select lists and the
//! expressions that must match an index or GROUP BY are planned as they were written.

use std::collections::HashSet;
use std::fmt::Write;
use std::ops::ControlFlow;

use sqlparser::ast::{
    self, BinaryOperator as Op, Expr, FunctionArg, FunctionArgExpr, JoinOperator, SetExpr,
    Statement, TableFactor,
};

use kernel_sql_engine::catalog::{Catalog, Key, Object};
use kernel_sql_engine::prepare::Prepared;
use kernel_sql_syntax::literals::{self, Class, Literal};
use kernel_sql_syntax::parser::{Syntax, parse_expression, parse_request};
use kernel_sql_syntax::{ident, object_name, walk};

/// Each literal is parsed as its index plus this, which finds it again in the syntax tree. The
/// parser makes up only small numbers.
const FIRST_MARK: usize = 1_900_000_000;

/// For each literal of `text`, whether it may be lifted. `own` is the plan of the text.
pub(super) fn liftable(own: &Prepared, text: &str, literals: &[Literal]) -> Option<Vec<bool>> {
    let mut marked = String::new();
    literals::rewrite(text, literals, &mut marked, |index, class, out| {
        let quote = if class == Class::String { "'" } else { "" };
        write!(out, "{quote}{}{quote}", FIRST_MARK + index).is_ok()
    });
    let Syntax::Standard(statement) = parse_request(&marked).ok()?.pop()?.statement else {
        return None;
    };
    let mut places = Places {
        catalog: own.catalog(),
        in_predicates: HashSet::new(),
        has_views: false,
        lifted: vec![false; literals.len()],
    };
    places.note_relations(own)?;
    places.statement(&statement);
    Some(places.lifted)
}

struct Places<'c> {
    catalog: &'c Catalog,
    /// The columns that the predicates of partial indexes name.
    in_predicates: HashSet<String>,
    /// The statement may know those columns by other names.
    has_views: bool,
    lifted: Vec<bool>,
}

/// The names that an expression reads, without their qualifiers.
fn columns(expr: &Expr) -> Vec<String> {
    let mut names = Vec::new();
    let _ = walk::expressions(expr, |node| {
        match node {
            Expr::Identifier(name) => names.push(ident(name)),
            Expr::CompoundIdentifier(parts) => names.extend(parts.last().map(ident)),
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    names
}

impl Places<'_> {
    fn note_relations(&mut self, own: &Prepared) -> Option<()> {
        for oid in own.dependencies.keys().filter_map(Key::oid) {
            match self.catalog.object(oid) {
                Some(Object::View(_)) => self.has_views = true,
                Some(Object::Table(table)) => {
                    for text in table.indexes.iter().flat_map(|index| &index.predicate) {
                        self.in_predicates
                            .extend(columns(&parse_expression(text).ok()?));
                    }
                }
                _ => {}
            }
        }
        Some(())
    }

    fn statement(&mut self, statement: &Statement) {
        match statement {
            Statement::Query(query) => self.query(query),
            Statement::Insert(insert) => self.insert(insert),
            Statement::Update(update) => {
                update
                    .assignments
                    .iter()
                    .for_each(|own| self.value(&own.value));
                update.selection.iter().for_each(|own| self.condition(own));
            }
            Statement::Delete(delete) => {
                delete.selection.iter().for_each(|own| self.condition(own))
            }
            _ => {}
        }
    }

    fn insert(&mut self, insert: &ast::Insert) {
        if let Some(source) = &insert.source {
            match &*source.body {
                SetExpr::Values(values)
                    if source.order_by.is_none() && source.limit_clause.is_none() =>
                {
                    let all = values.rows.iter().flat_map(|row| row.iter());
                    all.for_each(|own| self.lift(own));
                }
                _ => self.query(source),
            }
        }
        if let Some(ast::OnInsert::OnConflict(conflict)) = &insert.on
            && let ast::OnConflictAction::DoUpdate(update) = &conflict.action
        {
            update
                .assignments
                .iter()
                .for_each(|own| self.value(&own.value));
            update.selection.iter().for_each(|own| self.condition(own));
        }
    }

    fn query(&mut self, query: &ast::Query) {
        let ctes = query.with.iter().flat_map(|with| &with.cte_tables);
        ctes.for_each(|cte| self.query(&cte.query));
        self.body(&query.body, query.order_by.is_none());
    }

    fn body(&mut self, body: &SetExpr, is_unordered: bool) {
        match body {
            SetExpr::Select(select) => {
                select.from.iter().for_each(|own| self.joined(own));
                select.selection.iter().for_each(|own| self.condition(own));
                if let [
                    ast::SelectItem::UnnamedExpr(only)
                    | ast::SelectItem::ExprWithAlias { expr: only, .. },
                ] = &select.projection[..]
                    && let Expr::Function(call) = only
                    && let ast::FunctionArguments::List(list) = &call.args
                    && select.from.is_empty()
                    && is_unordered
                {
                    self.call(&call.name, &list.args);
                }
            }
            SetExpr::Query(query) => self.query(query),
            SetExpr::Insert(inner) | SetExpr::Update(inner) | SetExpr::Delete(inner) => {
                self.statement(inner);
            }
            _ => {}
        }
    }

    fn joined(&mut self, item: &ast::TableWithJoins) {
        self.relation(&item.relation);
        for join in &item.joins {
            self.relation(&join.relation);
            if let JoinOperator::Join(constraint)
            | JoinOperator::Inner(constraint)
            | JoinOperator::Left(constraint)
            | JoinOperator::LeftOuter(constraint) = &join.join_operator
                && let ast::JoinConstraint::On(condition) = constraint
            {
                self.condition(condition);
            }
        }
    }

    fn relation(&mut self, relation: &TableFactor) {
        match relation {
            TableFactor::Table {
                name,
                args: Some(args),
                ..
            } => self.call(name, &args.args),
            TableFactor::Derived { subquery, .. } => self.query(subquery),
            _ => {}
        }
    }

    /// Some built-in functions read their constant arguments when they are bound.
    fn call(&mut self, name: &ast::ObjectName, args: &[FunctionArg]) {
        let Ok((schema, name)) = object_name(name) else {
            return;
        };
        if self
            .catalog
            .functions_in(schema.as_deref(), &name)
            .is_empty()
        {
            return;
        }
        for arg in args {
            let (FunctionArg::Unnamed(arg)
            | FunctionArg::Named { arg, .. }
            | FunctionArg::ExprNamed { arg, .. }) = arg;
            if let FunctionArgExpr::Expr(value) = arg {
                self.lift(value);
            }
        }
    }

    fn condition(&mut self, mut condition: &Expr) {
        // A long chain leans to the left.
        while let Expr::BinaryOp {
            left,
            op: Op::And | Op::Or,
            right,
        } = condition
        {
            self.condition(right);
            condition = left;
        }
        match condition {
            Expr::Nested(inner) => self.condition(inner),
            Expr::BinaryOp {
                left,
                op: Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq,
                right,
            } => {
                self.compared(left, [&**right]);
                self.compared(right, [&**left]);
            }
            Expr::Between {
                expr, low, high, ..
            } => self.compared(expr, [&**low, &**high]),
            Expr::In {
                expr,
                target: ast::InTarget::List(list),
                ..
            } => self.compared(expr, list),
            Expr::In {
                target: ast::InTarget::Subquery(subquery),
                ..
            }
            | Expr::Exists { subquery, .. } => self.query(subquery),
            _ => {}
        }
    }

    fn compared<'e>(&mut self, subject: &Expr, values: impl IntoIterator<Item = &'e Expr>) {
        let names = columns(subject);
        let may_choose_index = names.iter().any(|name| self.in_predicates.contains(name))
            || self.has_views && !self.in_predicates.is_empty();
        if !names.is_empty() && !may_choose_index {
            values.into_iter().for_each(|value| self.lift(value));
        }
    }

    /// The right side of an assignment.
    fn value(&mut self, value: &Expr) {
        match value {
            Expr::BinaryOp {
                left,
                op: Op::Plus | Op::Minus | Op::Multiply | Op::StringConcat,
                right,
            } if matches!(**left, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) => {
                self.lift(right)
            }
            other => self.lift(other),
        }
    }

    /// Lifts `expr` if it is a literal, or a string with a cast to a type without a modifier.
    fn lift(&mut self, expr: &Expr) {
        let (literal, is_cast) = match expr {
            Expr::Cast {
                expr, data_type, ..
            } => {
                let name = data_type.to_string().to_ascii_lowercase();
                if name.contains('(') || name.starts_with("interval") {
                    return;
                }
                (&**expr, true)
            }
            other => (other, false),
        };
        let Expr::Value(literal) = literal else {
            return;
        };
        let mark = match &literal.value {
            ast::Value::SingleQuotedString(mark) => mark,
            ast::Value::Number(mark, _) if !is_cast => mark,
            _ => return,
        };
        let index = mark
            .parse::<usize>()
            .ok()
            .and_then(|mark| mark.checked_sub(FIRST_MARK));
        if let Some(lifted) = index.and_then(|index| self.lifted.get_mut(index)) {
            *lifted = true;
        }
    }
}
