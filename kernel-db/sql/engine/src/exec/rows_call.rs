//! Functions as a source of rows. Several functions run in lockstep, and those that end first are
//! padded with NULLs.

use std::cmp::Ordering;
use std::ops::ControlFlow;

use super::arena::Pooled;
use super::compiled::{self, take};
use super::eval::{eval, eval_all, routine};
use super::{ExecCtx, Frame, cost};
use crate::Value;
use crate::catalog::Returned;
use crate::compare::compare;
use crate::functions::set::Rows;
use crate::plan::{Expr, RowsCall, RowsFunction};
use kernel_base::error::{Error, Result};

type Consumer<'c> = dyn FnMut(&mut ExecCtx<'_>, &[Value]) -> Result<ControlFlow<()>> + 'c;

/// Calls `f` for each row. With `ordinality`, the row's number from 1 is its last column.
pub(super) fn rows(
    calls: &[RowsCall],
    ordinality: bool,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
    f: &mut Consumer<'_>,
) -> Result<ControlFlow<()>> {
    let mut cursors = Vec::with_capacity(calls.len());
    for call in calls {
        cursors.push(Cursor::open(call, frame, ctx)?);
    }
    let (mut row, mut number) = (Pooled::new(), 0);
    loop {
        row.clear();
        let mut any = false;
        for (cursor, call) in cursors.iter_mut().zip(calls) {
            let start = row.len();
            if !cursor.next(&mut row, ctx)? {
                *cursor = Cursor::Done;
                row.resize(start + call.width(), Value::Null);
                continue;
            }
            any = true;
            if call.as_record {
                let fields = row.split_off(start);
                row.push(Value::Record(fields.into()));
            }
        }
        if !any {
            return Ok(ControlFlow::Continue(()));
        }
        number += 1;
        if ordinality {
            row.push(Value::Int8(number));
        }
        ctx.step()?;
        if f(ctx, &row)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
}

/// The remaining rows of one call.
enum Cursor<'p> {
    Rows(Rows),
    /// The result of an expression, and the number of its next row.
    Returned(compiled::Rows, usize),
    /// The array of `unnest`, and the index of its next element.
    Elements(crate::array::Elements, usize),
    Series(Series<'p>),
    Done,
}

impl<'p> Cursor<'p> {
    fn open(call: &'p RowsCall, frame: &Frame<'_>, ctx: &mut ExecCtx<'_>) -> Result<Self> {
        match &call.function {
            RowsFunction::Expression => Ok(Self::Returned(expression_rows(call, frame, ctx)?, 0)),
            RowsFunction::Series(add) => Series::open(add, eval_all(&call.args, frame, ctx)?),
            RowsFunction::BuiltIn(function) => {
                let args = eval_all(&call.args, frame, ctx)?;
                if function.strict && args.iter().any(Value::is_null) {
                    return Ok(Self::Done);
                }
                ctx.steps(cost::of_values(&args))?;
                match (function.name, &args[..]) {
                    ("unnest", [Value::Array { items, .. }]) => {
                        Ok(Self::Elements(items.clone(), 0))
                    }
                    _ => (function.rows)(function, &args, ctx).map(Self::Rows),
                }
            }
        }
    }

    /// Appends the next row to `row`; false at the end.
    fn next(&mut self, row: &mut Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<bool> {
        Ok(match self {
            Self::Rows(rows) => rows.next().transpose()?.map(|own| row.extend(own)),
            Self::Returned(rows, next) => (*next < rows.len()).then(|| {
                row.extend(rows.row(*next).iter_mut().map(take));
                *next += 1;
            }),
            Self::Elements(items, next) => items.get(*next).map(|item| {
                row.push(item.clone());
                *next += 1;
            }),
            Self::Series(series) => series.next(ctx)?.map(|value| row.push(value)),
            Self::Done => None,
        }
        .is_some())
    }
}

/// All rows of a stored function or another expression, with one value for each column of the call.
pub(super) fn expression_rows(
    call: &RowsCall,
    frame: &Frame<'_>,
    ctx: &mut ExecCtx<'_>,
) -> Result<compiled::Rows> {
    let returned = match call.args.as_slice() {
        [Expr::Routine(call)] => routine(call, frame, ctx)?,
        [other] => Returned::One(eval(other, frame, ctx)?),
        _ => return Err(Error::internal("a row source without its expression")),
    };
    let mut rows = compiled::Rows::none();
    match returned {
        Returned::One(value) => add_value(&mut rows, value, call)?,
        Returned::Set(mut parts) => {
            if let [only] = &mut parts[..]
                && call.columns.len() > 1
                && only.values().len() == only.len() * call.columns.len()
            {
                rows.append(only);
                return Ok(rows);
            }
            for mut part in parts.into_iter().filter(|part| !part.is_empty()) {
                if part.width() == 1 {
                    for n in 0..part.len() {
                        add_value(&mut rows, take(&mut part.row(n)[0]), call)?;
                    }
                } else if part.width() == call.columns.len() {
                    rows.append(&mut part);
                } else {
                    return Err(record_mismatch());
                }
            }
        }
    }
    Ok(rows)
}

/// Adds the row that a single value stands for: its fields, or itself.
fn add_value(rows: &mut compiled::Rows, value: Value, call: &RowsCall) -> Result<()> {
    let columns = &call.columns;
    match value {
        Value::Null => rows.add(columns.iter().map(|_| Value::Null)),
        Value::Record(fields) if !matches!(columns[..], [(_, only)] if only == crate::DataType::Record || only == fields.data_type()) =>
        {
            check_record(&fields, call)?;
            rows.add(fields.iter().cloned());
        }
        _ if columns.len() != 1 => return Err(record_mismatch()),
        value => rows.add([value]),
    }
    Ok(())
}

/// A column definition list is a claim of the caller, which only the values can confirm.
fn check_record(fields: &crate::record::Record, call: &RowsCall) -> Result<()> {
    let fits = |(value, (_, to)): (&Value, &(String, crate::DataType))| {
        let from = value.data_type();
        value.is_null() || from == *to || from.is_string() && to.is_string()
    };
    let declared = matches!(call.args.as_slice(), [Expr::Routine(call)] if !call.def.returns.columns.is_empty());
    match fields.len() == call.columns.len()
        && (declared || fields.composite().is_some() || fields.iter().zip(&call.columns).all(fits))
    {
        true => Ok(()),
        false => Err(record_mismatch()),
    }
}

fn record_mismatch() -> Error {
    let message = "function return row and query-specified return row do not match";
    Error::new(sqlstate::DATATYPE_MISMATCH, message)
}

/// `generate_series`. Each value is the one before it plus the step.
struct Series<'p> {
    add: &'p Expr,
    /// The current value and the step.
    operands: [Value; 2],
    stop: Value,
    /// How a value beyond the end compares with `stop`.
    beyond: Ordering,
    started: bool,
}

impl<'p> Series<'p> {
    fn open(add: &'p Expr, args: Vec<Value>) -> Result<Cursor<'p>> {
        if args.iter().any(Value::is_null) {
            return Ok(Cursor::Done);
        }
        let Ok([start, stop, step, zero]) = <[Value; 4]>::try_from(args) else {
            return Err(Error::internal("generate_series without its arguments"));
        };
        let beyond = compare(&step, &zero);
        if beyond.is_eq() {
            return Err(Error::invalid_parameter("step size cannot equal zero"));
        }
        for value in [&start, &stop, &step] {
            let is_number = matches!(value.data_type(), crate::DataType::Numeric);
            let text = is_number.then(|| crate::text::to_text(value)).flatten();
            if text.is_some_and(|text| text.ends_with(char::is_alphabetic)) {
                let message = "arguments of generate_series cannot be NaN or infinity";
                return Err(Error::invalid_parameter(message));
            }
        }
        Ok(Cursor::Series(Self {
            add,
            operands: [start, step],
            stop,
            beyond,
            started: false,
        }))
    }

    fn next(&mut self, ctx: &mut ExecCtx<'_>) -> Result<Option<Value>> {
        if std::mem::replace(&mut self.started, true) {
            // An integer series ends where its type does.
            let next = match &self.operands {
                [Value::Int4(at), Value::Int4(step)] => at.checked_add(*step).map(Value::Int4),
                [Value::Int8(at), Value::Int8(step)] => at.checked_add(*step).map(Value::Int8),
                operands => Some(eval(self.add, &Frame::new(&[]).with_row(operands), ctx)?),
            };
            let Some(next) = next else { return Ok(None) };
            self.operands[0] = next;
        }
        let at = &self.operands[0];
        Ok((compare(at, &self.stop) != self.beyond).then(|| at.clone()))
    }
}
