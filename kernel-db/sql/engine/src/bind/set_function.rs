//! Calls of built-in functions that return rows.

use std::sync::Arc;

use sqlparser::ast::BinaryOperator;

use super::{Binder, Typed};
use crate::cast::{CastContext, common_type};
use crate::functions::{does_not_exist, set};
use crate::plan::{Expr, RowsCall, RowsFunction};
use crate::{DataType, Value};
use kernel_base::error::Result;

const SERIES: &str = "generate_series";
const SUBSCRIPTS: &str = "generate_subscripts";

/// Whether a built-in function of this name returns rows.
pub(super) fn returns_rows(name: &str) -> bool {
    name == SERIES || name == SUBSCRIPTS || set::resolver(name).is_some()
}

impl Binder<'_> {
    /// A call of a function for which `returns_rows` holds.
    pub(super) fn built_in_rows(&mut self, name: &str, args: Vec<Typed>) -> Result<RowsCall> {
        let types: Vec<DataType> = args.iter().map(|arg| arg.data_type).collect();
        if name == crate::provenance::ERASE_EVENTS {
            crate::catalog::Flag::SESSION.note();
        }
        let call = match name {
            SERIES => self.series(SERIES, args)?,
            SUBSCRIPTS => self.subscripts(args)?,
            _ => match set::resolver(name).and_then(|resolve| resolve(&types)) {
                None => None,
                Some(function) => {
                    let args = self.mark_regex(name, &function.args, args)?;
                    self.cast_all(args, &function.args)?.map(|args| RowsCall {
                        name: function.name.to_string(),
                        columns: function.columns.clone(),
                        function: RowsFunction::BuiltIn(Arc::new(function)),
                        args,
                        declarations: Vec::new(),
                        as_record: false,
                    })
                }
            },
        };
        call.ok_or_else(|| does_not_exist(name, &types))
    }

    /// None unless each argument can be cast implicitly to its type.
    fn cast_all(&mut self, args: Vec<Typed>, types: &[DataType]) -> Result<Option<Vec<Expr>>> {
        if args.len() != types.len() {
            return Ok(None);
        }
        let pairs = args.into_iter().zip(types);
        let cast = pairs.map(|(arg, to)| self.coerce(arg, *to, CastContext::Implicit));
        cast.collect()
    }

    fn series(&mut self, name: &str, mut args: Vec<Typed>) -> Result<Option<RowsCall>> {
        let types: Vec<DataType> = args.iter().map(|arg| arg.data_type).collect();
        let Some((data_type, step)) = series_types(&types) else {
            return Ok(None);
        };
        let literal = |text| Typed::new(Expr::Const(Value::text(text)), DataType::Unknown);
        if args.len() == 2 {
            args.push(literal("1"));
        }
        args.push(literal("0"));
        let Some(args) = self.cast_all(args, &[data_type, data_type, step, step])? else {
            return Ok(None);
        };
        let value = Typed::new(Expr::Column(0), data_type);
        let step = Typed::new(Expr::Column(1), step);
        let add = self.operator(&BinaryOperator::Plus, value, step)?;
        Ok(Some(RowsCall {
            name: name.to_string(),
            function: RowsFunction::Series(Box::new(add.expr)),
            args,
            columns: vec![(name.to_string(), data_type)],
            declarations: Vec::new(),
            as_record: false,
        }))
    }

    /// `generate_subscripts(array, dimension [, reverse])` is the series between the array's bounds.
    fn subscripts(&mut self, mut args: Vec<Typed>) -> Result<Option<RowsCall>> {
        let reverse = (args.len() == 3).then(|| args.remove(2));
        if args.len() != 2 {
            return Ok(None);
        }
        let lower = self.builtin("array_lower", args.clone())?.expr;
        let upper = self.builtin("array_upper", args)?.expr;
        let int = |n| Expr::Const(Value::Int4(n));
        let mut bounds = [lower.clone(), upper.clone(), int(1)];
        if let Some(reverse) = reverse {
            let reverse = self.condition(reverse, SUBSCRIPTS)?;
            for (forward, backward) in bounds.iter_mut().zip([upper, lower, int(-1)]) {
                let not_reverse = Expr::Not(Box::new(reverse.clone()));
                *forward = Expr::Case {
                    whens: vec![(reverse.clone(), backward), (not_reverse, forward.clone())],
                    otherwise: None,
                };
            }
        }
        let bounds = bounds.map(|bound| Typed::new(bound, DataType::Int4));
        self.series(SUBSCRIPTS, bounds.into())
    }
}

/// The types of a series' values and of its step.
fn series_types(args: &[DataType]) -> Option<(DataType, DataType)> {
    use DataType::{Date, Int2, Int4, Int8, Interval, Numeric, Timestamp, Timestamptz, Unknown};
    let bounds = common_type(args.get(..2).filter(|_| args.len() <= 3)?, SERIES).ok()?;
    match (bounds, args.get(2)) {
        (Timestamp, Some(_)) => Some((Timestamp, Interval)),
        (Date | Timestamptz, Some(_)) | (Unknown, Some(Interval)) => Some((Timestamptz, Interval)),
        _ if args.iter().all(|arg| *arg == Unknown) => Some((Int4, Int4)),
        _ => match common_type(args, SERIES).ok()? {
            Int2 | Int4 => Some((Int4, Int4)),
            number @ (Int8 | Numeric) => Some((number, number)),
            _ => None,
        },
    }
}
