//! `UPDATE t SET list[i] = value`.

use sqlparser::ast::{self, AccessExpr, Subscript};

use super::{Binder, Typed};
use crate::cast::CastContext;
use crate::catalog::ColumnDef;
use crate::plan::Expr;
use crate::{DataType, functions};
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    /// The column's new value: `array` with one element replaced.
    pub(super) fn with_element(
        &mut self,
        array: Expr,
        column: &ColumnDef,
        (subscripts, value): (&[AccessExpr], &ast::Expr),
    ) -> Result<Expr> {
        let element = match column.data_type {
            DataType::Array(element) => element.data_type(),
            DataType::Jsonb => {
                return Err(
                    Error::unsupported("assigning to a subscript of jsonb").hint("use jsonb_set")
                );
            }
            other => return Err(super::array::no_subscripts(other)),
        };
        let mut args = vec![array];
        for subscript in subscripts {
            let AccessExpr::Subscript(Subscript::Index { index }) = subscript else {
                return Err(Error::unsupported(
                    "assigning to a slice or a field of an array",
                ));
            };
            let index = self.expr(index)?;
            let index = self.coerce(index, DataType::Int4, CastContext::Assignment)?;
            args.push(index.ok_or_else(|| {
                Error::new(
                    sqlstate::DATATYPE_MISMATCH,
                    "array subscript must have type integer",
                )
            })?);
        }
        let value = self.expr(value)?;
        args.insert(1, self.assign(value, element, Some(&column.name))?);
        let changed = Expr::call(functions::array_with_element(column.data_type), args);
        self.assign_column(Typed::new(changed, column.data_type), column)
    }
}
