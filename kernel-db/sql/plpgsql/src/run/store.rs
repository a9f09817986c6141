//! Stores values in variables, and rows in records and lists of variables.

use super::Run;
use crate::code::{Place, RowTarget};
use crate::extra_checks::Severity;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_engine::exec::compiled::take;
use kernel_sql_types::cast::{self, CastContext};
use kernel_sql_types::{DataType, Value, text};

impl Run<'_> {
    #[inline(always)]
    pub(super) fn store(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        place: &Place,
        value: Value,
    ) -> Result<()> {
        let Place {
            slot,
            convert: None,
            max_len: None,
            not_null: None,
            typing: None,
        } = place
        else {
            return self.store_checked(ctx, place, value);
        };
        self.set(*slot, value);
        Ok(())
    }

    /// Assigns to a variable. It saves the call of a destructor if the old value has nothing to free.
    #[inline(always)]
    pub(super) fn set(&mut self, slot: usize, value: Value) {
        let variable = &mut self.frame[slot];
        if variable.is_plain() {
            std::mem::forget(std::mem::replace(variable, value));
        } else {
            *variable = value;
        }
    }

    fn store_checked(&mut self, ctx: &mut ExecCtx<'_>, place: &Place, value: Value) -> Result<()> {
        let value = fitted(ctx, place, value)?;
        if let Some(typing) = &place.typing {
            if let Some((index, owner, empty)) = &typing.within {
                let record = match self.load(owner) {
                    Value::Record(record) => record.with_field(*index, value),
                    _ => empty.with_field(*index, value),
                };
                return self.store_checked(ctx, owner, Value::Record(record));
            }
            if let Some(mark) = typing.row_mark {
                self.frame[mark] = Value::Bool(true);
            }
        }
        self.frame[place.slot] = value;
        Ok(())
    }

    pub(super) fn load(&self, place: &Place) -> &Value {
        match place.typing.as_ref().and_then(|it| it.within.as_ref()) {
            None => &self.frame[place.slot],
            Some((index, owner, _)) => match self.load(owner) {
                Value::Record(fields) => fields.get(*index).unwrap_or(&Value::Null),
                null => null,
            },
        }
    }

    /// Stores a value of a row type, which may be NULL.
    pub(super) fn store_record(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        into: &RowTarget,
        value: &Value,
    ) -> Result<()> {
        if let Value::Record(fields) = value {
            return self.store_row(ctx, into, &mut fields.to_vec());
        }
        match into {
            RowTarget::List(_) => self.store_row(ctx, into, &mut [])?,
            RowTarget::Record { mark, .. } => self.set(*mark, Value::Null),
            RowTarget::Row { mark, .. } => {
                self.store_row(ctx, into, &mut [])?;
                self.set(*mark, Value::Null);
            }
            RowTarget::Composite { variable, .. } => self.store(ctx, variable, Value::Null)?,
        }
        Ok(())
    }

    /// Stores the first values of a row, and NULL where it has too few. An empty `row` stands for a
    /// query without rows.
    pub(super) fn store_row(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        into: &RowTarget,
        row: &mut [Value],
    ) -> Result<()> {
        match into {
            RowTarget::List(places) => {
                let mut values = row.iter_mut();
                for place in places {
                    self.store(ctx, place, values.next().map_or(Value::Null, take))?;
                }
            }
            RowTarget::Record { slots, mark, shape } => {
                let mut values = row.iter_mut();
                for slot in slots {
                    self.set(*slot, values.next().map_or(Value::Null, take));
                }
                self.set(*mark, Value::Int4(*shape as i32));
            }
            RowTarget::Row { fields, mark } => {
                for (place, value) in fields.iter().zip(fitted_row(ctx, fields, row)?) {
                    self.set(place.slot, value);
                }
                self.set(*mark, Value::Bool(true));
            }
            // As in PostgreSQL, no domain sees the row of NULLs.
            RowTarget::Composite {
                variable, empty, ..
            } if row.is_empty() => self.set(variable.slot, Value::Record(empty.clone())),
            RowTarget::Composite {
                fields,
                variable,
                empty,
            } => {
                let values = kernel_sql_types::record::Record::from(fitted_row(ctx, fields, row)?);
                self.store(ctx, variable, Value::Record(values.named_like(empty)))?;
            }
        }
        Ok(())
    }

    /// As `store_row`, for a row of a query.
    #[inline(always)]
    pub(super) fn store_result(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        into: &RowTarget,
        row: &mut [Value],
    ) -> Result<()> {
        if row.len() != into.width()
            && !row.is_empty()
            && let Some(severity) =
                Severity::of("strict_multi_assignment", ctx.env.context.as_deref())
        {
            let message = "number of source and target fields in assignment does not match";
            let error = Error::new(sqlstate::DATATYPE_MISMATCH, message)
                .hint("Make sure the query returns the exact list of columns.");
            ctx.notify(severity.report(error)?)?;
        }
        self.store_row(ctx, into, row)
    }
}

/// The value that `place` gets for `value`.
#[inline(always)]
fn fitted(ctx: &mut ExecCtx<'_>, place: &Place, mut value: Value) -> Result<Value> {
    if let Some(to) = place.convert {
        value = convert(ctx, &value, to)?;
    }
    if let Some(length) = place.max_len {
        value = cast::fit(value, length, CastContext::Assignment)?;
    }
    if let (Value::Null, Some(name)) = (&value, &place.not_null) {
        let message =
            format!("null value cannot be assigned to variable \"{name}\" declared NOT NULL");
        return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message));
    }
    if let Some(typing) = &place.typing {
        typing.check.run(&value, ctx)?;
    }
    Ok(value)
}

/// One value for each field. All are computed before the first is stored, so an error changes none.
fn fitted_row(ctx: &mut ExecCtx<'_>, fields: &[Place], row: &mut [Value]) -> Result<Vec<Value>> {
    if row.is_empty() {
        return Ok(vec![Value::Null; fields.len()]);
    }
    let mut values = row.iter_mut();
    let fit = |place| fitted(ctx, place, values.next().map_or(Value::Null, take));
    fields.iter().map(fit).collect()
}

/// Converts as an assignment in plpgsql does: by a cast if there is one, else through the value's text.
pub(super) fn convert(ctx: &mut ExecCtx<'_>, value: &Value, to: DataType) -> Result<Value> {
    let session = Some(ctx.functions().session());
    match cast::cast_in(value, to, CastContext::Assignment, session) {
        Err(error) if error.sqlstate() == sqlstate::CANNOT_COERCE => cast::cast_in(
            &text::to_text(value).into(),
            to,
            CastContext::Assignment,
            session,
        ),
        result => result,
    }
}
