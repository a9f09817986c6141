//! Window functions: calls with OVER.

use sqlparser::ast::{self, WindowType};

use super::call::Call;
use super::{Binder, Typed};
use crate::DataType;
use crate::aggregate::is_aggregate;
use crate::cast::{CastContext, common_type};
use crate::functions::does_not_exist;
use crate::plan::{Expr, WindowCall, WindowFunction};
use kernel_base::error::{Error, Result};

const NESTED: &str = "window function calls cannot be nested";

/// PARTITION BY, and ORDER BY as (key, descending, nulls first).
pub(super) type Keys = (Vec<Expr>, Vec<(Expr, bool, bool)>);

/// The window function of this name that is no aggregate.
fn own_function(name: &str) -> Option<WindowFunction> {
    Some(match name {
        "row_number" => WindowFunction::RowNumber,
        "rank" => WindowFunction::Rank,
        "dense_rank" => WindowFunction::DenseRank,
        "percent_rank" => WindowFunction::PercentRank,
        "cume_dist" => WindowFunction::CumeDist,
        "ntile" => WindowFunction::Ntile,
        "lag" => WindowFunction::Lag,
        "lead" => WindowFunction::Lead,
        "first_value" => WindowFunction::FirstValue,
        "last_value" => WindowFunction::LastValue,
        "nth_value" => WindowFunction::NthValue,
        _ => return None,
    })
}

/// 42809 for a window function without OVER.
pub fn check_has_over(name: &str) -> Result<()> {
    match own_function(name) {
        None => Ok(()),
        Some(_) => Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            format!("window function {name} requires an OVER clause"),
        )),
    }
}

pub(super) fn windowing(message: impl Into<String>) -> Error {
    Error::new(sqlstate::WINDOWING_ERROR, message)
}

impl Binder<'_> {
    pub(super) fn window(&mut self, call: &Call<'_>, over: &WindowType) -> Result<Typed> {
        if own_function(&call.name).is_none() && !is_aggregate(&call.name) {
            return Err(self.no_window_function(call)?);
        }
        self.check_window_place()?;
        let spec = self.window_spec(over)?;
        self.forbid_windows(Some(NESTED));
        let made = self.window_call(call, &spec);
        self.forbid_windows(None);
        let made = made?;
        let data_type = made.data_type;
        let level = self.aggregates.last_mut();
        let level = level.ok_or_else(|| Error::internal("no query level"))?;
        let position = level.window_positions.add(&mut level.windows, made);
        Ok(Typed::new(Expr::Window(position), data_type))
    }

    fn no_window_function(&mut self, call: &Call<'_>) -> Result<Error> {
        let name = &call.name;
        if self.is_plain_function(name) {
            let message = format!(
                "OVER specified, but {name} is not a window function nor an aggregate function"
            );
            return Ok(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        self.unknown_call(call)
    }

    fn check_window_place(&self) -> Result<()> {
        let Some(level) = self.aggregates.last() else {
            return Err(windowing("window functions are not allowed here"));
        };
        match (level.forbidden, level.no_windows) {
            (Some(super::aggregate::IN_AGGREGATE), _) => Err(Error::new(
                sqlstate::GROUPING_ERROR,
                "aggregate function calls cannot contain window function calls",
            )),
            (Some(place), _) => {
                let message = format!("window functions are not allowed in {place}");
                Err(windowing(message))
            }
            (None, Some(message)) => Err(windowing(message)),
            (None, None) => Ok(()),
        }
    }

    /// With the message of the error that a window function meets, or none.
    pub(super) fn forbid_windows(&mut self, message: Option<&'static str>) {
        if let Some(level) = self.aggregates.last_mut() {
            level.no_windows = message;
        }
    }

    /// OVER with what it takes from the WINDOW clause.
    fn window_spec(&self, over: &WindowType) -> Result<ast::WindowSpec> {
        let level = self.aggregates.last();
        let windows = level.map(|l| &l.named_windows);
        let windows = windows.ok_or_else(|| Error::internal("no query level"))?;
        match over {
            WindowType::NamedWindow(name) => windows.named(name),
            WindowType::WindowSpec(spec) => windows.based(spec),
        }
    }

    fn window_call(&mut self, call: &Call<'_>, spec: &ast::WindowSpec) -> Result<WindowCall> {
        let ((partition, order), frame) = self.apart(|b| b.window_parts(spec)).0?;
        let (function, args, filter, data_type) = match own_function(&call.name) {
            Some(function) => {
                if call.filter.is_some() {
                    return Err(Error::unsupported(
                        "FILTER for a non-aggregate window function",
                    ));
                }
                let (args, data_type) = self.own_arguments(&function, call)?;
                (function, args, None, data_type)
            }
            None => {
                let made = self.aggregate_call(call)?;
                let function = WindowFunction::Aggregate(made.aggregate);
                (function, made.args, made.filter, made.data_type)
            }
        };
        if call.distinct {
            return Err(Error::unsupported("DISTINCT in a window function"));
        }
        if !call.order.is_empty() {
            return Err(Error::unsupported(
                "ORDER BY in a window function's arguments",
            ));
        }
        Ok(WindowCall {
            function,
            args,
            filter,
            partition,
            order,
            frame,
            data_type,
        })
    }

    /// Arguments, cast, and the result's type.
    fn own_arguments(
        &mut self,
        function: &WindowFunction,
        call: &Call<'_>,
    ) -> Result<(Vec<Expr>, DataType)> {
        use WindowFunction as W;
        let mut args = Vec::with_capacity(call.args.len());
        for arg in &call.args {
            args.push(self.expr(arg)?);
        }
        let types: Vec<DataType> = args.iter().map(|a| a.data_type).collect();
        let missing = || does_not_exist(&call.name, &types);
        let allowed = match function {
            W::RowNumber | W::Rank | W::DenseRank | W::PercentRank | W::CumeDist => 0..=0,
            W::Ntile | W::FirstValue | W::LastValue => 1..=1,
            W::NthValue => 2..=2,
            _ => 1..=3,
        };
        if !allowed.contains(&args.len()) {
            return Err(missing());
        }
        // Only lag and lead with a default say that a literal of no type is a text.
        if !matches!(args.as_slice(), [_, _, _])
            && !matches!(function, W::Ntile)
            && types.first() == Some(&DataType::Unknown)
        {
            let message = "could not determine polymorphic type because input has type unknown";
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
        // The number among them: of buckets, or of rows.
        let number = match function {
            W::Ntile => 0,
            _ => 1,
        };
        let mut number = (args.len() > number).then(|| args.remove(number));
        if let Some(given) = number.take() {
            number = Some(Typed::new(
                self.coerce(given, DataType::Int4, CastContext::Implicit)?
                    .ok_or_else(missing)?,
                DataType::Int4,
            ));
        }
        let data_type = match function {
            W::Ntile => DataType::Int4,
            W::PercentRank | W::CumeDist => DataType::Float8,
            W::RowNumber | W::Rank | W::DenseRank => DataType::Int8,
            _ => DataType::Unknown,
        };
        let (mut exprs, data_type) = match data_type {
            DataType::Unknown => {
                let values: Vec<DataType> = args.iter().map(|a| a.data_type).collect();
                common_type(&values, &call.name).map_err(|_| missing())?;
                self.unify(args, &call.name)?
            }
            known => (Vec::new(), known),
        };
        if let Some(number) = number {
            exprs.insert(exprs.len().min(1), number.expr);
        }
        Ok((exprs, data_type))
    }
}
