//! The frame clause of a window: ROWS, RANGE or GROUPS, its bounds, and EXCLUDE.

use sqlparser::ast::{self, BinaryOperator, WindowFrameBound, WindowFrameUnits};

use super::window::{Keys, windowing};
use super::{Binder, Typed};
use crate::cast::CastContext;
use crate::plan::{Expr, FrameBound, FrameUnits, RangeShift, WindowFrame};
use crate::{DataType, Value};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::order_and_exclusion;

impl Binder<'_> {
    /// PARTITION BY, ORDER BY and the frame.
    pub(super) fn window_parts(&mut self, spec: &ast::WindowSpec) -> Result<(Keys, WindowFrame)> {
        let mut partition = Vec::with_capacity(spec.partition_by.len());
        for e in &spec.partition_by {
            let bound = self.expr(e)?;
            partition.push(self.key(bound)?);
        }
        let (written, exclusion) = order_and_exclusion(spec);
        let mut keys = Vec::with_capacity(written.len());
        for key in written {
            let bound = self.expr(&key.expr)?;
            super::select::check_comparable(bound.data_type)?;
            keys.push(self.settle(bound)?);
        }
        let mut frame = WindowFrame {
            units: FrameUnits::Range,
            start: FrameBound::Unbounded,
            end: FrameBound::CurrentRow,
            exclusion,
            shift: None,
        };
        if let Some(given) = &spec.window_frame {
            self.frame_clause(given, &mut keys, &mut frame)?;
        }
        let order = keys.into_iter().zip(written).map(|(key, written)| {
            let desc = written.options.sort == Some(ast::OrderBySort::Desc);
            (key.expr, desc, written.options.nulls_first.unwrap_or(desc))
        });
        Ok(((partition, order.collect()), frame))
    }

    fn frame_clause(
        &mut self,
        given: &ast::WindowFrame,
        keys: &mut [Typed],
        frame: &mut WindowFrame,
    ) -> Result<()> {
        let current = WindowFrameBound::CurrentRow;
        let (start, end) = (
            &given.start_bound,
            given.end_bound.as_ref().unwrap_or(&current),
        );
        check_order(start, end)?;
        frame.units = match given.units {
            WindowFrameUnits::Rows => FrameUnits::Rows,
            WindowFrameUnits::Range => FrameUnits::Range,
            WindowFrameUnits::Groups if keys.is_empty() => {
                return Err(windowing("GROUPS mode requires an ORDER BY clause"));
            }
            WindowFrameUnits::Groups => FrameUnits::Groups,
        };
        // The types that an offset may have, and that it is computed in.
        let mut types = (DataType::Int8, DataType::Int8);
        if frame.units == FrameUnits::Range && offset_of(start).or(offset_of(end)).is_some() {
            let [key] = keys else {
                return Err(windowing(
                    "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column",
                ));
            };
            let (wide, offset) = range_types(key.data_type)?;
            types = (offset, if offset.is_int() { wide } else { offset });
            *key = Typed::new(self.assign(key.clone(), wide, None)?, wide);
            frame.shift = Some(Box::new(self.range_shift(wide, types.1)?));
        }
        frame.start = self.frame_bound(start, given.units, types)?;
        frame.end = self.frame_bound(end, given.units, types)?;
        Ok(())
    }

    fn range_shift(&mut self, key: DataType, offset: DataType) -> Result<RangeShift> {
        let mut shifted = |op| {
            let key = Typed::new(Expr::Column(0), key);
            self.operator(&op, key, Typed::new(Expr::Column(1), offset))
        };
        Ok(RangeShift {
            add: shifted(BinaryOperator::Plus)?.expr,
            subtract: shifted(BinaryOperator::Minus)?.expr,
            zero: self.adopt(Expr::Const(Value::text("0")), offset)?,
        })
    }

    fn frame_bound(
        &mut self,
        bound: &WindowFrameBound,
        units: WindowFrameUnits,
        (taken, computed): (DataType, DataType),
    ) -> Result<FrameBound> {
        let Some(offset) = offset_of(bound) else {
            return Ok(match bound {
                WindowFrameBound::CurrentRow => FrameBound::CurrentRow,
                _ => FrameBound::Unbounded,
            });
        };
        let before = self.forbid(Some("a window frame"));
        let value = self.without_set_call(|binder| binder.expr(offset));
        self.forbid(before);
        let value = value?;
        let from = value.data_type;
        let (context, code) = match units {
            WindowFrameUnits::Range => (CastContext::Implicit, sqlstate::FEATURE_NOT_SUPPORTED),
            _ => (CastContext::Assignment, sqlstate::DATATYPE_MISMATCH),
        };
        let expr = self.coerce(value, taken, context)?.ok_or_else(|| {
            let message = format!("argument of {units} must be type {taken}, not type {from}");
            Error::new(code, message)
        })?;
        if expr.max_column().is_some() {
            let message = format!("argument of {units} must not contain variables");
            return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
        }
        let expr = self.assign(Typed::new(expr, taken), computed, None)?;
        Ok(match bound {
            WindowFrameBound::Preceding(_) => FrameBound::Preceding(expr),
            _ => FrameBound::Following(expr),
        })
    }
}

fn offset_of(bound: &WindowFrameBound) -> Option<&ast::Expr> {
    let (WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset)) = bound else {
        return None;
    };
    Some(match offset.as_deref()? {
        // The parser takes a string at this place as an interval.
        ast::Expr::Interval(written) if written.leading_field.is_none() => &written.value,
        other => other,
    })
}

/// For the key of a RANGE frame: a type of the same order in which adding an offset neither
/// overflows nor wraps around, and the type of the offset.
fn range_types(key: DataType) -> Result<(DataType, DataType)> {
    use DataType::{Date, Float4, Float8, Int8, Interval, Numeric, Time, Timestamp, Timestamptz};
    Ok(match key {
        _ if key.is_int() => (Numeric, Int8),
        Numeric => (Numeric, Numeric),
        Float4 | Float8 => (Float8, Float8),
        Date | Timestamp => (Timestamp, Interval),
        Timestamptz => (Timestamptz, Interval),
        Time | Interval => (Interval, Interval),
        other => {
            let what = format!("RANGE with offset PRECEDING/FOLLOWING for column type {other}");
            return Err(Error::unsupported(what));
        }
    })
}

/// A frame must not end before it starts, whatever the numbers.
fn check_order(start: &WindowFrameBound, end: &WindowFrameBound) -> Result<()> {
    use WindowFrameBound as B;
    let message = match (start, end) {
        (B::Following(None), _) => "frame start cannot be UNBOUNDED FOLLOWING",
        (_, B::Preceding(None)) => "frame end cannot be UNBOUNDED PRECEDING",
        (B::CurrentRow, B::Preceding(_)) => {
            "frame starting from current row cannot have preceding rows"
        }
        (B::Following(_), B::Preceding(_) | B::CurrentRow) => {
            "frame starting from following row cannot have preceding rows"
        }
        _ => return Ok(()),
    };
    Err(windowing(message))
}
