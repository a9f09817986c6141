//! The use of partial indexes and of indexes on expressions.
//!
//! The planner treats an index expression as a column that follows the table's own. The conditions
//! on it narrow the index range, and stay in the step's filter as well.

use super::candidates::{Candidate, reads_prefix_only};
use super::expr::{CompareOp, Expr};
use super::implication::implies;
use super::{ComputedIndex, Each};
use crate::DataType;
use crate::catalog::{Index, Table};

/// What one step's conditions allow it to do with its table's computed indexes.
pub(super) struct Usable {
    /// The types of the table's columns, then of the usable index expressions.
    pub types: Vec<DataType>,
    /// The id of each usable index, and its keys as positions in `types`.
    indexes: Vec<(u16, Vec<usize>)>,
    /// The conditions on the expressions.
    pub candidates: Vec<Candidate>,
}

/// An expression over a table's columns, as one over a row in which they start at `offset`.
pub(super) fn shifted(expr: &Expr, offset: usize) -> Expr {
    fn shift(expr: &mut Expr, offset: usize) {
        if let Expr::Column(column) = expr {
            *column += offset;
        }
        expr.children_mut(&mut |child| shift(child, offset));
    }
    let mut copy = expr.clone();
    shift(&mut copy, offset);
    copy
}

impl Usable {
    pub fn new(
        table: &Table,
        computed: &[ComputedIndex],
        offset: usize,
        conditions: &[Expr],
    ) -> Self {
        let mut usable = Self {
            types: table.types(),
            indexes: Vec::new(),
            candidates: Vec::new(),
        };
        for index in computed {
            let is_implied = |predicate| implies(conditions, &shifted(predicate, offset));
            if !index.predicate.as_ref().is_none_or(is_implied) {
                continue;
            }
            let mut keys = Vec::with_capacity(index.keys.len());
            for (key, data_type) in &index.keys {
                if let Expr::Column(column) = key {
                    keys.push(*column);
                    continue;
                }
                let (column, key) = (usable.types.len(), shifted(key, offset));
                let found = conditions
                    .iter()
                    .filter_map(|c| candidate(c, &key, column, offset));
                usable.candidates.extend(found);
                usable.types.push(*data_type);
                keys.push(column);
            }
            usable.indexes.push((index.id, keys));
        }
        usable
    }

    /// The keys of an index with their directions; none if the step cannot use the index.
    pub fn keys(&self, index: &Index) -> Option<Vec<(usize, bool)>> {
        if index.is_plain() {
            return Some(index.columns.iter().map(|c| (c.column, c.desc)).collect());
        }
        let (_, keys) = self
            .indexes
            .iter()
            .find(|(id, _)| *id == index.id && !index.is_inverted())?;
        let directions = index.columns.iter().map(|c| c.desc);
        Some(keys.iter().copied().zip(directions).collect())
    }
}

/// `condition` as one on the index expression `key`, which stands at `column`.
fn candidate(condition: &Expr, key: &Expr, column: usize, offset: usize) -> Option<Candidate> {
    let listed = |each| (CompareOp::Eq, Expr::Column(offset), Some(each));
    let (op, value, each) = match condition {
        Expr::Compare {
            op: CompareOp::Ne, ..
        } => return None,
        Expr::Compare { op, left, right } if **left == *key => (*op, Expr::clone(right), None),
        Expr::Compare { op, left, right } if **right == *key => {
            (op.flip(), Expr::clone(left), None)
        }
        Expr::In(list) if !list.negated && list.expr == *key => {
            listed(Each::List(list.list.clone()))
        }
        Expr::Any(any) if any.op == CompareOp::Eq && !any.all && any.expr == *key => {
            listed(Each::Elements(any.array.clone()))
        }
        _ => return None,
    };
    let mut is_known = true;
    match &each {
        Some(each) => each.expressions(&mut |e| is_known &= reads_prefix_only(e, offset)),
        None => is_known = reads_prefix_only(&value, offset),
    }
    is_known.then_some(Candidate {
        column,
        op,
        value,
        condition: None,
        each,
    })
}
