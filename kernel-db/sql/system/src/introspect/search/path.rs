//! Finds the condition that gives the keys of a search, and evaluates it.
//!
//! The executor evaluates the same condition again for each row. A path therefore uses only what
//! can run twice unnoticed. If it fails, the step reads its whole relation, and the error occurs
//! only if a row reaches the condition.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::super::model::{indexes, members};
use super::super::relations;
use super::columns::{self, Meaning};
use super::selection::Keys;
use kernel_base::error::Result;
use kernel_sql_engine::catalog::{Catalog, Table, system};
use kernel_sql_engine::exec::eval::eval;
use kernel_sql_engine::exec::{ExecCtx, Frame, query, source};
use kernel_sql_engine::plan::{
    CompareOp, Expr, JoinKind, Query, QueryBody, Source, Step, SubqueryKind,
};
use kernel_sql_types::like::LikePattern;
use kernel_sql_types::{DataType, Value, array, letters};

/// With more keys, a step reads its whole relation.
const KEYS_MAX: usize = 512;
/// One step tries a LIKE pattern on so many names.
const NAMES_PER_STEP: u64 = 16;
/// The set-returning functions that may give keys.
const PLAIN_SETS: [&str; 5] = [
    "_pg_expandarray",
    "generate_series",
    "generate_subscripts",
    "pg_partition_ancestors",
    "unnest",
];

/// The way to some rows of a system relation.
pub(super) struct Path<'p> {
    pub table: &'p Table,
    pub column: usize,
    pub meaning: Meaning,
    values: Values<'p>,
}

/// Where the values of a column come from.
enum Values<'p> {
    List(&'p [Expr]),
    Elements(&'p Expr),
    Subquery(&'p Query),
    /// A column of a later system relation, which has this path.
    Searched(Box<Path<'p>>, usize),
    /// A column of a later subquery or function.
    Step(&'p Step, usize),
    /// A pattern and its escape character.
    Like(&'p Expr, Option<char>),
    Regex(&'p Expr),
}

/// The steps from the searched one on, and the conditions that every result must meet.
struct Join<'p> {
    steps: &'p [Step],
    conditions: Vec<&'p Expr>,
    /// The steps that are already a part of the path, or have led to none.
    tried: Vec<bool>,
}

impl<'p> Path<'p> {
    /// The path of the first step.
    pub fn find(steps: &'p [Step]) -> Option<Self> {
        let first = steps.first()?;
        let mut join = Join {
            steps,
            conditions: conjuncts(&first.on).iter().collect(),
            tried: vec![false; steps.len()],
        };
        if let Some(path) = join.path(first, Join::given) {
            return Some(path);
        }
        // A row that is left out here would reach the later steps before their condition drops it.
        let is_noticed = |step: &Step| step.kind.keeps_right() || step.has_effects();
        if first.kind != JoinKind::Inner || steps.iter().any(is_noticed) {
            return None;
        }
        for step in &steps[1..] {
            join.conditions.extend(conjuncts(&step.after));
            if must_match(step) {
                join.conditions.extend(conjuncts(&step.on));
            }
        }
        join.tried[0] = true;
        join.path(first, Join::joined)
    }

    /// None if the keys are too many, or cannot be computed.
    pub fn rows(
        &self,
        catalog: &Arc<Catalog>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Vec<Value>>>> {
        let values = self.values(catalog, frame, ctx).ok().flatten();
        let are_oids = self.table.columns[self.column].data_type == DataType::Oid;
        let values = values.filter(|values| values.len() <= KEYS_MAX);
        match values.and_then(|values| Keys::new(values, are_oids)) {
            Some(keys) => super::rows_with(self, &keys, catalog, ctx),
            None => Ok(None),
        }
    }

    /// It may stop once it has more than `KEYS_MAX` values.
    fn values(
        &self,
        catalog: &Arc<Catalog>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Value>>> {
        let mut values = Vec::new();
        match &self.values {
            Values::List(list) => {
                for item in list.iter().take(KEYS_MAX + 1) {
                    values.push(eval(item, frame, ctx)?);
                }
            }
            Values::Elements(list) => {
                let list = eval(list, frame, ctx)?;
                return Ok(array::items(&list).map(|items| items.to_vec()));
            }
            Values::Subquery(subquery) => {
                query::run(subquery, &frame.inner(), ctx, &mut |_, row| {
                    values.extend(row);
                    Ok(values.len() <= KEYS_MAX)
                })?;
            }
            Values::Searched(path, column) => {
                let Some(rows) = path.rows(catalog, frame, ctx)? else {
                    return Ok(None);
                };
                values.extend(rows.into_iter().map(|mut row| row.swap_remove(*column)));
                values.dedup();
            }
            Values::Step(step, column) => {
                let _ = source::rows(step, &frame.with_row(&[]), ctx, &mut |_, fill| {
                    let mut row = Vec::new();
                    fill(&mut row)?;
                    values.push(row.swap_remove(*column));
                    Ok(if values.len() <= KEYS_MAX {
                        ControlFlow::Continue(())
                    } else {
                        ControlFlow::Break(())
                    })
                })?;
            }
            Values::Like(pattern, escape) => {
                let Value::Text(pattern) = eval(pattern, frame, ctx)? else {
                    return Ok(None);
                };
                return self.names_like(&pattern, *escape, catalog, ctx);
            }
            Values::Regex(pattern) => {
                let pattern = eval(pattern, frame, ctx)?;
                let name = pattern.as_str().and_then(only_match);
                return Ok(name.map(|name| vec![Value::text(name)]));
            }
        }
        Ok(Some(values))
    }

    /// Drivers pass a table's name as a pattern, and seldom escape its underscores. Such a pattern
    /// is tried on the names of all relations, which costs far less than their rows.
    fn names_like(
        &self,
        pattern: &str,
        escape: Option<char>,
        catalog: &Catalog,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Value>>> {
        let like = LikePattern::new(pattern, escape, false);
        let prefix = like.prefix();
        if !pattern.contains('%') && like.matches(&prefix)? {
            return Ok(Some(vec![Value::text(prefix)]));
        }
        if !matches!(self.meaning, Meaning::RelationName | Meaning::IndexedName) {
            return Ok(None);
        }
        let stored = members(catalog).flat_map(|object| {
            let tables = object.as_table().into_iter();
            let of_indexes = tables.flat_map(|table| {
                indexes(table).map(|index| index.map_or(&table.primary_key_name, |own| &own.name))
            });
            of_indexes.map(String::as_str).chain([object.name()])
        });
        let mut found = Vec::new();
        let mut count = 0_u64;
        let mut try_name = |name: &str| -> Result<()> {
            count += 1;
            ctx.steps(count.is_multiple_of(NAMES_PER_STEP).into())?;
            if name.starts_with(&prefix) && like.matches(name)? {
                found.push(Value::text(name));
            }
            Ok(())
        };
        for name in stored {
            try_name(name)?;
        }
        for table in system::all() {
            try_name(&table.name)?;
        }
        Ok(Some(found))
    }
}

impl<'p> Join<'p> {
    /// The best column of the step's relation for which `values` finds something.
    fn path(
        &mut self,
        step: &'p Step,
        values: fn(&mut Self, usize) -> Option<Values<'p>>,
    ) -> Option<Path<'p>> {
        let Source::System { table } = &step.source else {
            return None;
        };
        columns::of(table).iter().find_map(|&(name, meaning)| {
            let column = table.column(name)?;
            Some(Path {
                table,
                column,
                meaning,
                values: values(self, step.offset + column)?,
            })
        })
    }

    /// The values of a place that are known before the first step. An equality is the best source.
    fn given(&mut self, place: usize) -> Option<Values<'p>> {
        let is_place = |expr: &Expr| place_of(expr) == Some(place);
        let is_given = |expr: &Expr| {
            let first = self.steps[0].offset;
            expr.max_column().is_none_or(|last| last < first) && is_repeatable(expr)
        };
        if let Some(value) = self.equal_to(place).into_iter().find(|own| is_given(own)) {
            return Some(Values::List(std::slice::from_ref(value)));
        }
        self.conditions
            .iter()
            .copied()
            .find_map(|condition| match condition {
                Expr::In(list) if !list.negated && is_place(&list.expr) => list
                    .list
                    .iter()
                    .all(is_given)
                    .then_some(Values::List(&list.list)),
                Expr::Any(any) if any.op == CompareOp::Eq && !any.all && is_place(&any.expr) => {
                    is_given(&any.array).then_some(Values::Elements(&any.array))
                }
                Expr::Subquery {
                    kind:
                        SubqueryKind::In {
                            expr,
                            negated: false,
                        },
                    query,
                    once: true,
                } if is_place(expr) => {
                    reads_only_catalogue(query).then_some(Values::Subquery(query))
                }
                Expr::Like {
                    expr,
                    pattern,
                    escape,
                    insensitive: false,
                    negated: false,
                } if is_place(expr) => is_given(pattern).then_some(Values::Like(pattern, *escape)),
                Expr::Function { function, args } if function.name == "~" => match &args[..] {
                    [text, pattern] if is_place(text) && is_given(pattern) => {
                        Some(Values::Regex(pattern))
                    }
                    _ => None,
                },
                _ => None,
            })
    }

    /// The values of an equal column of a later step.
    fn joined(&mut self, place: usize) -> Option<Values<'p>> {
        let steps = self.steps;
        for other in self.equal_to(place) {
            let Some(other) = place_of(other).filter(|own| self.keeps_value(other, *own)) else {
                continue;
            };
            let has_place = |step: &Step| (step.offset..step.offset + step.width).contains(&other);
            let Some(at) = steps.iter().position(has_place) else {
                continue;
            };
            let step = &steps[at];
            if !must_match(step) || std::mem::replace(&mut self.tried[at], true) {
                continue;
            }
            let column = other - step.offset;
            if let Source::System { table } = &step.source {
                if relations::is_always_empty(table) {
                    return Some(Values::List(&[]));
                }
                let path = self.path(step, Self::given);
                if let Some(path) = path.or_else(|| self.path(step, Self::joined)) {
                    return Some(Values::Searched(Box::new(path), column));
                }
            } else if step.is_independent() && has_repeatable_source(step) {
                return Some(Values::Step(step, column));
            }
        }
        None
    }

    /// True if `expr` is the place itself, or a cast of a system relation's name to a text.
    fn keeps_value(&self, expr: &Expr, place: usize) -> bool {
        let Expr::Cast { to, .. } = expr else {
            return true;
        };
        self.steps.iter().any(|step| {
            let (Source::System { table }, Some(column)) =
                (&step.source, place.checked_sub(step.offset))
            else {
                return false;
            };
            let from = table
                .columns
                .get(column)
                .filter(|_| column < step.width)
                .map(|own| own.data_type);
            from.is_some_and(|from| from.is_string() && to.is_string())
        })
    }

    /// The other sides of the equalities on a place.
    fn equal_to(&self, place: usize) -> Vec<&'p Expr> {
        let other_side = |condition: &'p Expr| match condition {
            Expr::Compare {
                op: CompareOp::Eq,
                left,
                right,
            } if place_of(left) == Some(place) => Some(&**right),
            Expr::Compare {
                op: CompareOp::Eq,
                left,
                right,
            } if place_of(right) == Some(place) => Some(&**left),
            _ => None,
        };
        self.conditions
            .iter()
            .copied()
            .filter_map(other_side)
            .collect()
    }
}

/// True if each result has a row of the step: its join is an inner one, or WHERE compares one of
/// its columns, which drops the NULLs of a left join.
fn must_match(step: &Step) -> bool {
    let is_own = |side: &Expr| place_of(side).is_some_and(|place| place >= step.offset);
    let drops_nulls = |condition: &Expr| matches!(condition, Expr::Compare { left, right, .. } if is_own(left) || is_own(right));
    step.kind == JoinKind::Inner || conjuncts(&step.after).iter().any(drops_nulls)
}

fn conjuncts(condition: &Option<Expr>) -> &[Expr] {
    match condition {
        Some(Expr::And(list)) => list,
        other => other.as_slice(),
    }
}

/// The place that an expression reads, also through a cast that keeps an oid or a name as it is.
/// A cast between oids and names gives values of the wrong kind, which `Keys` refuses.
fn place_of(expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Column(place) => Some(*place),
        Expr::Cast {
            expr,
            to: DataType::Oid | DataType::Int8 | DataType::Text | DataType::Varchar,
            max_len: None,
            ..
        } => match **expr {
            Expr::Column(place) => Some(place),
            _ => None,
        },
        _ => None,
    }
}

/// The only text that a regular expression such as psql's `^(name)$` matches.
fn only_match(pattern: &str) -> Option<&str> {
    let (pattern, mode) = letters::unmarked(pattern);
    let inner = pattern.strip_prefix('^')?.strip_suffix('$')?;
    let in_parentheses = inner
        .strip_prefix('(')
        .and_then(|own| own.strip_suffix(')'));
    let name = in_parentheses.unwrap_or(inner);
    let is_plain = name.chars().all(|c| c.is_alphanumeric() || c == '_');
    (is_plain && mode != letters::Mode::Citext).then_some(name)
}

/// True if a further evaluation gives the same, and nobody notices it.
fn is_repeatable(expr: &Expr) -> bool {
    let mut is_repeatable = !expr.is_volatile();
    expr.walk(&mut |part| {
        if let Expr::Subquery { query, .. } = part {
            is_repeatable &= reads_only_catalogue(query);
        }
    });
    is_repeatable
}

fn has_repeatable_source(step: &Step) -> bool {
    match &step.source {
        Source::System { table } => {
            relations::source(table).is_some() || relations::is_always_empty(table)
        }
        Source::Query(query) => reads_only_catalogue(query),
        Source::Functions { calls, .. } => calls.iter().all(|call| {
            PLAIN_SETS.contains(&call.name.as_str()) && call.args.iter().all(is_repeatable)
        }),
        Source::Table { .. } | Source::Working { .. } => false,
    }
}

/// True if the query's result depends on the catalogue alone.
fn reads_only_catalogue(query: &Query) -> bool {
    let mut is_plain = true;
    query.walk(&mut |query| {
        query.expressions(&mut |expr| is_plain &= !expr.is_volatile());
        let steps = match &query.body {
            QueryBody::Select { steps, .. } => &steps[..],
            _ => &[],
        };
        // The walk comes to the subqueries by itself.
        let is_fine =
            |step: &Step| matches!(step.source, Source::Query(_)) || has_repeatable_source(step);
        is_plain &= steps.iter().chain(&query.sets).all(is_fine);
    });
    is_plain
}
