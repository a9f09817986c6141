//! Calls of aggregate functions.

use sqlparser::ast::OrderBySort;

use super::call::Call;
use super::{Binder, Typed};
use crate::DataType;
use crate::aggregate::{Aggregate, count_star, resolve_aggregate};
use crate::cast::{CastContext, cannot_cast};
use crate::functions::{does_not_exist, is_ordered_set};
use crate::plan::{AggregateCall, Expr};
use kernel_base::error::{Error, Result};

/// Where neither aggregates nor window functions stand.
pub const IN_AGGREGATE: &str = "the arguments of an aggregate function";

/// Until a query's grouping is planned, its subqueries refer to the result of its n-th aggregate as
/// this place plus n. No row is that wide.
pub const AGGREGATE_PLACES: usize = usize::MAX / 2;

impl Binder<'_> {
    pub(super) fn aggregate(&mut self, call: &Call<'_>) -> Result<Typed> {
        let before: Vec<usize> = self.scopes.iter().map(|s| s.references).collect();
        let forbidden = self.forbid(Some(IN_AGGREGATE));
        let made = self.aggregate_call(call);
        self.forbid(forbidden);
        let made = made?;
        // An aggregate belongs to the innermost query level whose columns it refers to.
        let mut levels = self.scopes.iter().zip(before).rev();
        let level = levels.position(|(scope, before)| scope.references != before);
        if let Some(depth @ 1..) = level {
            return self.outer_aggregate(call, depth);
        }
        let Some(level) = self.aggregates.last_mut() else {
            let message = "aggregate functions are not allowed here";
            return Err(Error::new(sqlstate::GROUPING_ERROR, message));
        };
        if let Some(place) = forbidden {
            let message = format!("aggregate functions are not allowed in {place}");
            return Err(Error::new(sqlstate::GROUPING_ERROR, message));
        }
        let data_type = made.data_type;
        let position = level.call_positions.add(&mut level.calls, made);
        Ok(Typed::new(Expr::Aggregate(position), data_type))
    }

    /// Binds the call again as an aggregate of the query `depth` levels further out, and returns a
    /// reference to its result.
    fn outer_aggregate(&mut self, call: &Call<'_>, depth: usize) -> Result<Typed> {
        let level = self.scopes.len() - 1 - depth;
        let Some(own) = self.scopes[level].aggregates else {
            let message = "aggregate functions are not allowed here";
            return Err(Error::new(sqlstate::GROUPING_ERROR, message));
        };
        let inner_scopes = self.scopes.split_off(level + 1);
        let inner_aggregates = self.aggregates.split_off(own + 1);
        let bound = self.aggregate(call);
        self.scopes.extend(inner_scopes);
        self.aggregates.extend(inner_aggregates);
        let Typed { expr, data_type } = bound?;
        let Expr::Aggregate(index) = expr else {
            return Err(Error::internal("an aggregate changed its query level"));
        };
        let column = AGGREGATE_PLACES + index;
        Ok(Typed::new(Expr::Outer { depth, column }, data_type))
    }

    pub(super) fn aggregate_call(&mut self, call: &Call<'_>) -> Result<AggregateCall> {
        let mut args = Vec::with_capacity(call.args.len());
        for arg in &call.args {
            args.push(self.expr(arg)?);
        }
        let types: Vec<DataType> = args.iter().map(|a| a.data_type).collect();
        let aggregate: Aggregate = if call.star && call.name == "count" {
            count_star()
        } else {
            resolve_aggregate(&call.name, &types)?
                .ok_or_else(|| does_not_exist(&call.name, &types))?
        };
        if let [fraction, _] = &args[..]
            && is_ordered_set(&call.name)
            && fraction.expr.max_column().is_some()
        {
            return Err(Error::unsupported(
                "a percentile whose fraction reads a column",
            ));
        }
        let of_arguments = self.collation;
        let mut order = Vec::with_capacity(call.order.len());
        for key in call.order {
            let bound = self.expr(&key.expr)?;
            let desc = key.options.sort == Some(OrderBySort::Desc);
            order.push((
                self.settle(bound)?.expr,
                desc,
                key.options.nulls_first.unwrap_or(desc),
            ));
        }
        if call.distinct {
            check_distinct(&args, &order)?;
        }
        if !is_ordered_set(&call.name) {
            self.collation = of_arguments;
        }
        let place_of = |key: &Expr| args.iter().position(|arg| arg.expr == *key);
        let sorted_arguments = Vec::from_iter(order.iter().map(|(key, ..)| place_of(key)));
        let mut cast = Vec::with_capacity(args.len());
        for (arg, to) in args.into_iter().zip(aggregate.args.clone()) {
            let from = arg.data_type;
            let expr = self.coerce(arg, to, CastContext::Explicit)?;
            cast.push(expr.ok_or_else(|| cannot_cast(from, to))?);
        }
        // As in PostgreSQL, a key that is an argument sorts as the type that the aggregate takes.
        for ((key, ..), place) in order.iter_mut().zip(sorted_arguments) {
            if let Some(argument) = place.and_then(|place| cast.get(place)) {
                key.clone_from(argument);
            }
        }
        let filter = match call.filter {
            Some(filter) => {
                let before = self.forbid(Some("FILTER"));
                let bound = self.expr(filter);
                self.forbid(before);
                Some(self.condition(bound?, "FILTER")?)
            }
            None => None,
        };
        if call.distinct && aggregate.keeps_inputs() && order.is_empty() {
            // PostgreSQL removes duplicates by sorting, and the result shows that order.
            order.extend(cast.iter().map(|arg| (arg.clone(), false, false)));
        }
        let data_type = aggregate.ret;
        Ok(AggregateCall {
            aggregate,
            args: cast,
            distinct: call.distinct,
            filter,
            order,
            data_type,
        })
    }
}

/// With DISTINCT, ORDER BY can only say which of the arguments come first.
fn check_distinct(args: &[Typed], order: &[(Expr, bool, bool)]) -> Result<()> {
    let is_arg = |key: &Expr| args.iter().any(|arg| arg.expr == *key);
    if order.iter().all(|(key, ..)| is_arg(key)) {
        return Ok(());
    }
    let message =
        "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
    Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message))
}

/// Whether the expression, or a subquery in it, uses an aggregate of the current query level.
pub fn has_aggregate(expr: &Expr) -> bool {
    let mut found = expr.max_column() >= Some(AGGREGATE_PLACES);
    expr.walk(&mut |e| found |= matches!(e, Expr::Aggregate(_)));
    found
}
