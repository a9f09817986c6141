//! Window functions: values that a row gets from the rows of its partition.

use super::expr::Expr;
use crate::DataType;
use crate::aggregate::Aggregate;
use kernel_sql_syntax::clauses::Exclusion;

/// One call with its OVER. Its expressions see the row of FROM, or the group's.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowCall {
    pub function: WindowFunction,
    pub args: Vec<Expr>,
    pub filter: Option<Expr>,
    pub partition: Vec<Expr>,
    /// (key, descending, nulls first).
    pub order: Vec<(Expr, bool, bool)>,
    pub frame: WindowFrame,
    pub data_type: DataType,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile,
    Lag,
    Lead,
    FirstValue,
    LastValue,
    NthValue,
    /// Over the rows of the frame.
    Aggregate(Aggregate),
}

/// Rows of the partition that an aggregate, first_value and the like look at.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowFrame {
    pub units: FrameUnits,
    pub start: FrameBound,
    pub end: FrameBound,
    pub exclusion: Exclusion,
    /// Present in a RANGE frame with an offset.
    pub shift: Option<Box<RangeShift>>,
}

/// What an offset counts. Except with ROWS, CURRENT ROW is the row with its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameUnits {
    Rows,
    /// The distance of the ORDER BY key's values.
    Range,
    /// Groups of peers.
    Groups,
}

/// Arithmetic on the ORDER BY key (place 0) and an offset (place 1).
#[derive(Clone, Debug, PartialEq)]
pub struct RangeShift {
    pub add: Expr,
    pub subtract: Expr,
    /// Of the offset's type.
    pub zero: Expr,
}

#[derive(Clone, Debug, PartialEq)]
pub enum FrameBound {
    /// UNBOUNDED PRECEDING as a start, UNBOUNDED FOLLOWING as an end.
    Unbounded,
    Preceding(Expr),
    CurrentRow,
    Following(Expr),
}

impl WindowCall {
    /// True if both calls partition and sort their rows alike.
    pub fn has_window_of(&self, other: &Self) -> bool {
        self.partition == other.partition && self.order == other.order
    }

    pub fn expressions(&self, f: &mut dyn FnMut(&Expr)) {
        self.args.iter().for_each(&mut *f);
        self.filter.iter().for_each(&mut *f);
        self.partition.iter().for_each(&mut *f);
        self.order.iter().for_each(|(e, ..)| f(e));
        for bound in [&self.frame.start, &self.frame.end] {
            if let FrameBound::Preceding(e) | FrameBound::Following(e) = bound {
                f(e);
            }
        }
    }

    pub fn expressions_mut(&mut self, f: &mut dyn FnMut(&mut Expr)) {
        self.row_expressions(f);
        for bound in [&mut self.frame.start, &mut self.frame.end] {
            if let FrameBound::Preceding(e) | FrameBound::Following(e) = bound {
                f(e);
            }
        }
    }

    /// Those evaluated for each row.
    pub fn row_expressions<'e>(&'e mut self, f: &mut dyn FnMut(&'e mut Expr)) {
        let Self {
            args,
            filter,
            partition,
            order,
            ..
        } = self;
        args.iter_mut().for_each(&mut *f);
        filter.iter_mut().for_each(&mut *f);
        partition.iter_mut().for_each(&mut *f);
        order.iter_mut().for_each(|(e, ..)| f(e));
    }
}
