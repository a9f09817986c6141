//! Which settings the text of a value depends on.
//!
//! A cast to a string prints a value, and with it every field and element. An index or a generated
//! column may hold such a cast only if all sessions would print the same.

use std::ops::BitOrAssign;

use super::{Binder, Typed};
use crate::DataType;
use crate::plan::Expr;

/// The settings that a text depends on.
#[derive(Clone, Copy, Default)]
pub struct Printing {
    /// `bytea_output`.
    pub bytes: bool,
    /// `IntervalStyle`.
    pub intervals: bool,
    /// `TimeZone`.
    pub zone: bool,
}

impl BitOrAssign for Printing {
    fn bitor_assign(&mut self, other: Self) {
        self.bytes |= other.bytes;
        self.intervals |= other.intervals;
        self.zone |= other.zone;
    }
}

/// Of a record whose fields are unknown.
const ALL: Printing = Printing {
    bytes: true,
    intervals: true,
    zone: true,
};

impl Binder<'_> {
    pub(super) fn printing_of(&self, value: &Typed) -> Printing {
        if value.data_type.scalar() != DataType::Record {
            return self.printing_of_type(value.data_type);
        }
        if let Expr::Row(_) = value.expr {
            // A bound expression has no type, so all row constructors so far stand for this one.
            return self.printing_of_rows;
        }
        self.traced_fields(&value.expr).map_or(ALL, |fields| {
            self.printing_of_all(fields.iter().map(|(_, of)| *of))
        })
    }

    fn printing_of_type(&self, of: DataType) -> Printing {
        match of.scalar() {
            DataType::Record => ALL,
            composite @ DataType::Composite(_) => (self.catalog.fields(composite))
                .map_or(ALL, |all| {
                    self.printing_of_all(all.iter().map(|(_, field)| field.data_type))
                }),
            scalar => Printing {
                bytes: scalar == DataType::Bytea,
                intervals: scalar == DataType::Interval,
                zone: scalar == DataType::Timestamptz,
            },
        }
    }

    fn printing_of_all(&self, types: impl Iterator<Item = DataType>) -> Printing {
        let mut all = Printing::default();
        types.for_each(|of| all |= self.printing_of_type(of));
        all
    }

    /// The expression of a field of a row constructor.
    pub(super) fn row_field(&mut self, field: Typed) -> Expr {
        let printing = self.printing_of(&field);
        self.printing_of_rows |= printing;
        field.expr
    }
}

/// Makes the casts to strings in `expr` print as under the default settings.
pub(super) fn print_by_default(expr: &mut Expr) {
    expr.children_mut(&mut print_by_default);
    if let Expr::Cast {
        expr: operand,
        to,
        max_len: None,
        ..
    } = expr
        && to.scalar().category() == crate::Category::String
    {
        let operand = std::mem::replace(&mut **operand, Expr::TRUE);
        *expr = Expr::call(crate::functions::default_output_cast(*to), vec![operand]);
    }
}
