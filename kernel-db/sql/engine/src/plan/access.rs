//! How the rows of one table are found.

use super::expr::Expr;
use crate::DataType;

#[derive(Clone, Debug, PartialEq)]
pub enum Access {
    /// The whole primary key is known.
    Point {
        key: Vec<KeyPart>,
    },
    Range(RangeAccess),
    /// A condition can never hold.
    Nothing,
}

/// One column of a key: an expression over the prefix, and the column's type. A value that does not fit the type (or is
/// null) matches nothing.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyPart {
    pub expr: Expr,
    pub to: DataType,
    pub desc: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct RangeAccess {
    /// Position in `Table::indexes`; none for the primary key.
    pub index: Option<usize>,
    /// Equality on the key's first columns.
    pub equal: Vec<KeyPart>,
    /// Bounds of the next column.
    pub lower: Option<Bound>,
    pub upper: Option<Bound>,
    /// The next column's NULLs are left out even without a bound. True if the column is descending.
    pub not_null: Option<bool>,
    pub reverse: bool,
    /// Which of `equal` is the partition key.
    pub slot_from: Option<usize>,
    /// The number of rows wanted is small (LIMIT): fetch in growing chunks.
    pub stops_early: bool,
    /// The entries are read in the order of their stamps, which then breaks the ties of a sort.
    pub by_stamp: bool,
    /// Inverted indexes know which rows of the range may pass the step's filter.
    pub search: Option<Box<super::search::Search>>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Bound {
    pub part: KeyPart,
    pub inclusive: bool,
}

impl Access {
    /// Everything, in primary key order.
    pub fn full() -> Self {
        Self::Range(RangeAccess::full())
    }

    /// Whether at least the key's first column is known.
    pub fn has_equality(&self) -> bool {
        !matches!(self, Self::Range(range) if range.equal.is_empty())
    }

    pub fn has_search(&self) -> bool {
        matches!(self, Self::Range(range) if range.search.is_some())
    }

    pub fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        match self {
            Self::Point { key } => key.iter().for_each(|k| f(&k.expr)),
            Self::Range(range) => {
                range.equal.iter().for_each(|k| f(&k.expr));
                range.lower.iter().for_each(|b| f(&b.part.expr));
                range.upper.iter().for_each(|b| f(&b.part.expr));
                let tests = range.search.iter().flat_map(|search| &search.tests);
                tests.for_each(|test| f(&test.operand));
            }
            Self::Nothing => {}
        }
    }

    pub fn expressions_mut(&mut self, f: &mut dyn FnMut(&mut Expr)) {
        match self {
            Self::Point { key } => key.iter_mut().for_each(|k| f(&mut k.expr)),
            Self::Range(range) => {
                range.equal.iter_mut().for_each(|k| f(&mut k.expr));
                range.lower.iter_mut().for_each(|b| f(&mut b.part.expr));
                range.upper.iter_mut().for_each(|b| f(&mut b.part.expr));
                let tests = range.search.iter_mut().flat_map(|own| &mut own.tests);
                tests.for_each(|test| f(&mut test.operand));
            }
            Self::Nothing => {}
        }
    }
}

impl RangeAccess {
    pub fn full() -> Self {
        Self {
            index: None,
            equal: Vec::new(),
            lower: None,
            upper: None,
            not_null: None,
            reverse: false,
            slot_from: None,
            stops_early: false,
            by_stamp: false,
            search: None,
        }
    }
}
