//! Calls of functions whose results are rows: in FROM, and set-returning ones in a select list.

use std::sync::Arc;

use super::expr::Expr;
use crate::DataType;
use crate::catalog::ColumnDef;
use crate::functions::set::{Columns, SetFunction};

/// What the declaration of a column adds to its base type.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Declaration {
    pub modifier: Option<u32>,
    pub domain: Option<DataType>,
}

impl Declaration {
    pub fn of(column: &ColumnDef) -> Self {
        Self {
            modifier: column.max_len,
            domain: column.domain,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct RowsCall {
    pub name: String,
    pub function: RowsFunction,
    pub args: Vec<Expr>,
    pub columns: Columns,
    /// Those of `columns`, for a call in FROM. Empty if they are not known.
    pub declarations: Vec<Declaration>,
    /// Each row becomes one record value, as in a select list.
    pub as_record: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum RowsFunction {
    BuiltIn(Arc<SetFunction>),
    /// `generate_series` with the arguments start, stop, step, and the zero of the step's type.
    /// The expression adds the step (place 1) to a value (place 0).
    Series(Box<Expr>),
    /// The only argument is a call of a user's function, or any expression that gives one row.
    Expression,
}

impl RowsCall {
    /// The number of places that it fills in a row.
    pub fn width(&self) -> usize {
        match self.as_record {
            true => 1,
            false => self.columns.len(),
        }
    }
}
