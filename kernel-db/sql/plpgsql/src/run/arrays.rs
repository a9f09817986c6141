//! FOREACH, and assignment to an array's element.

use super::{Flow, Run};
use crate::code::{ElementCode, ForeachCode};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::exec::ExecCtx;
use kernel_sql_types::{Value, array};

/// An assignment copies the array. This many elements cost one step of the budget.
const COPIES_PER_STEP: usize = 32;

impl Run<'_> {
    pub(super) fn foreach(&mut self, ctx: &mut ExecCtx<'_>, code: &ForeachCode) -> Result<Flow> {
        let value = code.array.eval(ctx, &self.frame)?;
        let Some(items) = array::items(&value) else {
            return Err(Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                "FOREACH expression must not be null",
            ));
        };
        let dimensions = array::dimensions(&value);
        let Some(outer) = dimensions.len().checked_sub(code.slice) else {
            let (slice, most) = (code.slice, dimensions.len());
            let message = format!("slice dimension ({slice}) is out of the valid range 0..{most}");
            return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
        };
        let inner = &dimensions[outer..];
        let length = if code.slice == 0 {
            1
        } else {
            array::count(inner)?
        };
        let mut flow = Flow::Next;
        for part in items.chunks(length.max(1)) {
            let next = match part {
                [item] if code.slice == 0 => item.clone(),
                _ => array::shaped(code.element, part.to_vec(), inner.to_vec())?,
            };
            if code.spreads {
                self.store_record(ctx, &code.places, &next)?;
            } else {
                self.store_row(ctx, &code.places, &mut [next])?;
            }
            if let Some(end) = self.round(ctx, code.target, &code.body)? {
                flow = end;
                break;
            }
        }
        self.set_found(!items.is_empty());
        Ok(flow)
    }

    pub(super) fn assign_element(
        &mut self,
        ctx: &mut ExecCtx<'_>,
        code: &ElementCode,
    ) -> Result<()> {
        let mut subscripts = Vec::with_capacity(code.subscripts.len());
        for subscript in &code.subscripts {
            let null = || {
                Error::new(
                    sqlstate::NULL_VALUE_NOT_ALLOWED,
                    "array subscript in assignment must not be null",
                )
            };
            subscripts.push(self.value(ctx, subscript)?.as_int().ok_or_else(null)?);
        }
        let item = self.value(ctx, &code.value)?;
        let old: &Value = self.load(&code.place);
        let new = array::with_element(old, code.element, &subscripts, item)?;
        let copied = array::items(&new).map_or(0, |items| items.len());
        ctx.env.budget.step((copied / COPIES_PER_STEP) as u64)?;
        self.store(ctx, &code.place, new)
    }
}
