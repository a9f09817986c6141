//! Equality of expressions: two are equal if they are written alike.
//!
//! Constants are equal only if nothing tells them apart, so `1.0` differs from `1.00`, and `0` from
//! `-0`. A user's function or a sequence is equal to itself in every version of the catalogue.
//!
//! Equal expressions need not have the same value: `random()` is equal to `random()`. Code that
//! evaluates one in the place of another must also ask [`Expr::calls_volatile`].

use std::hash::{Hash, Hasher};
use std::mem::{Discriminant, discriminant};

use super::{AggregateCall, CompareOp, Expr, Query, SubqueryKind, WindowCall};
use crate::compare::GroupKey;
use crate::functions::{Function, Lookup};
use crate::{DataType, Value};

/// What a node holds beside its variant and its children.
#[derive(PartialEq, Hash)]
enum Attributes<'e> {
    None,
    Constant(Constant<'e>),
    Place(usize, usize),
    Flags(bool, bool),
    Comparison(CompareOp, bool),
    Function(&'e str, &'e [DataType], DataType, usize),
    Like(Option<char>, bool, bool),
    Cast(DataType, bool, Option<u32>),
    Subquery(Discriminant<SubqueryKind>, bool, &'e Query),
    Object(u32),
    Type(DataType),
    Lookup(Lookup),
}

fn attributes(expr: &Expr) -> Attributes<'_> {
    match expr {
        Expr::Const(value) => Attributes::Constant(Constant(value)),
        Expr::Param(place) | Expr::Column(place) | Expr::Aggregate(place) | Expr::Window(place) => {
            Attributes::Place(0, *place)
        }
        Expr::Outer { depth, column } => Attributes::Place(*depth, *column),
        Expr::Compare { op, .. } => Attributes::Comparison(*op, false),
        Expr::Any(any) => Attributes::Comparison(any.op, any.all),
        Expr::IsNull { negated, .. } | Expr::Distinct { negated, .. } => {
            Attributes::Flags(*negated, false)
        }
        Expr::IsBool { want, negated, .. } => Attributes::Flags(*negated, *want),
        Expr::In(list) => Attributes::Flags(list.negated, false),
        Expr::Extreme { greatest, .. } => Attributes::Flags(*greatest, false),
        Expr::Function { function, .. } => {
            let Function {
                name,
                args,
                ret,
                eval,
                ..
            } = &**function;
            Attributes::Function(name, args, *ret, *eval as usize)
        }
        Expr::Like {
            escape,
            insensitive,
            negated,
            ..
        } => Attributes::Like(*escape, *insensitive, *negated),
        Expr::Cast {
            to,
            explicit,
            max_len,
            ..
        } => Attributes::Cast(*to, *explicit, *max_len),
        Expr::Subquery { kind, query, .. } => {
            let is_negated = matches!(kind, SubqueryKind::In { negated: true, .. });
            Attributes::Subquery(discriminant(kind), is_negated, query)
        }
        Expr::Routine(call) => Attributes::Object(call.def.id),
        Expr::NextVal(sequence) | Expr::CurrVal(sequence) => Attributes::Object(sequence.id),
        Expr::Domain(domain) => Attributes::Type(domain.declared),
        Expr::Array { element, .. } => Attributes::Type(*element),
        Expr::Lookup { lookup, .. } => Attributes::Lookup(*lookup),
        Expr::And(_)
        | Expr::Or(_)
        | Expr::Not(_)
        | Expr::Case { .. }
        | Expr::Switch(_)
        | Expr::Operand
        | Expr::Coalesce(_)
        | Expr::NullIf(..)
        | Expr::PartitionOf(_)
        | Expr::Row(_)
        | Expr::Element { .. } => Attributes::None,
    }
}

fn children(expr: &Expr) -> Vec<&Expr> {
    let mut children = Vec::new();
    expr.children(&mut |child| children.push(child));
    children
}

impl PartialEq for Expr {
    fn eq(&self, other: &Self) -> bool {
        discriminant(self) == discriminant(other)
            && attributes(self) == attributes(other)
            && children(self) == children(other)
    }
}

impl Eq for Expr {}

impl Hash for Expr {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.walk(&mut |node| (discriminant(node), attributes(node)).hash(state));
    }
}

impl Hash for Query {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.expressions(&mut |expr| expr.hash(state));
    }
}

impl Eq for AggregateCall {}

impl Hash for AggregateCall {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.args, &self.filter, &self.order).hash(state);
    }
}

impl Eq for WindowCall {}

impl Hash for WindowCall {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.expressions(&mut |expr| expr.hash(state));
    }
}

struct Constant<'e>(&'e Value);

impl PartialEq for Constant<'_> {
    fn eq(&self, other: &Self) -> bool {
        is_identical(self.0, other.0)
    }
}

impl Hash for Constant<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        GroupKey::new([self.0]).hash(state);
    }
}

/// Unlike `==`, it tells 1.0 from 1.00, and 0 from -0.
pub(crate) fn is_identical(left: &Value, right: &Value) -> bool {
    let are_identical = |left: &[Value], right: &[Value]| {
        left.len() == right.len() && left.iter().zip(right).all(|(a, b)| is_identical(a, b))
    };
    match (left, right) {
        (Value::Float4(a), Value::Float4(b)) => a.to_bits() == b.to_bits(),
        (Value::Float8(a), Value::Float8(b)) | (Value::NonFinite(a), Value::NonFinite(b)) => {
            a.to_bits() == b.to_bits()
        }
        (Value::Numeric(a), Value::Numeric(b)) => a == b && a.scale() == b.scale(),
        (Value::Record(a), Value::Record(b)) => a.row_type() == b.row_type() && are_identical(a, b),
        (
            Value::Array {
                element,
                items,
                shape,
            },
            Value::Array {
                element: other_element,
                items: other_items,
                shape: other_shape,
            },
        ) => element == other_element && shape == other_shape && are_identical(items, other_items),
        _ => left == right,
    }
}
