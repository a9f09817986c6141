//! What the bounds of a row group's columns say about an expression over its rows.
//!
//! A scan skips a row group if one of its conditions is true for no value within the bounds. As with
//! an index, its other conditions then do not see those rows, and cannot fail on them.

use std::cmp::Ordering;

use kernel_sql_columns::{Bounds, Extent, PackedBatch, Vector, kernels};
use kernel_sql_engine::exec::truth::holds;
use kernel_sql_engine::functions::Function;
use kernel_sql_engine::plan::{CompareOp, Expr};
use kernel_sql_types::compare::compare;
use kernel_sql_types::{DataType, Value};

/// Functions that fail for no argument.
#[rustfmt::skip]
const TOTAL_FUNCTIONS: [&str; 12] = [
    "->", "->>", "char_length", "left", "length", "lower", "md5", "right", "starts_with",
    "unicode lower", "unicode upper", "upper",
];

/// The bounds of the places of a row group, and of places that are computed from them.
pub struct Known<'g> {
    group: &'g PackedBatch,
    computed: Vec<(usize, Bounds)>,
}

/// The values that a condition may have.
#[derive(Clone, Copy)]
struct Outcomes {
    may_be_true: bool,
    may_be_false: bool,
    may_be_null: bool,
}

impl Outcomes {
    const ANY: Self = Self {
        may_be_true: true,
        may_be_false: true,
        may_be_null: true,
    };

    fn of(bounds: &Bounds) -> Self {
        let reaches = |truth: bool| match &bounds.extent {
            Extent::Empty => false,
            Extent::Between(least, greatest) => [least, greatest].contains(&&Value::Bool(truth)),
            Extent::Unknown => true,
        };
        Self {
            may_be_true: reaches(true),
            may_be_false: reaches(false),
            may_be_null: bounds.may_be_null,
        }
    }

    fn negated(self, is_negated: bool) -> Self {
        if !is_negated {
            return self;
        }
        Self {
            may_be_true: self.may_be_false,
            may_be_false: self.may_be_true,
            ..self
        }
    }

    fn and(self, other: Self) -> Self {
        Self {
            may_be_true: self.may_be_true && other.may_be_true,
            may_be_false: self.may_be_false || other.may_be_false,
            may_be_null: self.may_be_null || other.may_be_null,
        }
    }

    fn or(self, other: Self) -> Self {
        self.negated(true).and(other.negated(true)).negated(true)
    }

    fn bounds(self) -> Bounds {
        let extent = if self.may_be_true || self.may_be_false {
            Extent::Between((!self.may_be_false).into(), self.may_be_true.into())
        } else {
            Extent::Empty
        };
        Bounds {
            extent,
            may_be_null: self.may_be_null,
        }
    }
}

impl<'g> Known<'g> {
    pub fn of(group: &'g PackedBatch) -> Self {
        let computed = Vec::new();
        Self { group, computed }
    }

    /// Notes that `place` gets the values of `expr`.
    pub fn compute(&mut self, place: usize, expr: &Expr) {
        if let Some(bounds) = self.bounds(expr) {
            self.computed.push((place, bounds));
        }
    }

    pub fn place(&self, place: usize) -> &Bounds {
        let found = self.computed.iter().find(|(at, _)| *at == place);
        found.map_or_else(|| self.group.bounds(place), |(_, bounds)| bounds)
    }

    /// False if the condition is true for no row.
    pub fn may_hold(&self, condition: &Expr) -> bool {
        match condition {
            Expr::And(list) => list.iter().all(|part| self.may_hold(part)),
            Expr::Or(list) => list.iter().any(|part| self.may_hold(part)),
            _ => self.outcomes(condition).is_none_or(|all| all.may_be_true),
        }
    }

    /// True if the condition is true for every row.
    pub fn always_holds(&self, condition: &Expr) -> bool {
        let outcomes = self.outcomes(condition);
        outcomes.is_some_and(|all| !all.may_be_false && !all.may_be_null)
    }

    /// None if the expression may fail for a row.
    pub fn bounds(&self, expr: &Expr) -> Option<Bounds> {
        match expr {
            Expr::Const(value) => Some(Bounds::of_value(value)),
            Expr::Column(place) => Some(self.place(*place).clone()),
            Expr::Coalesce(list) => self.coalesce(list),
            Expr::Function { function, args } => self.call(function, args),
            Expr::Cast {
                expr,
                to,
                max_len: None,
                ..
            } => cast(self.bounds(expr)?, *to),
            Expr::Case { .. } | Expr::Extreme { .. } | Expr::NullIf(..) => self.of_total(expr),
            _ => self.test(expr).map(Outcomes::bounds),
        }
    }

    /// Of an operation that fails only if an operand does.
    fn of_total(&self, expr: &Expr) -> Option<Bounds> {
        let mut is_total = true;
        expr.children(&mut |child| is_total = is_total && self.bounds(child).is_some());
        is_total.then_some(Bounds::UNKNOWN)
    }

    fn outcomes(&self, condition: &Expr) -> Option<Outcomes> {
        self.bounds(condition).map(|bounds| Outcomes::of(&bounds))
    }

    fn test(&self, condition: &Expr) -> Option<Outcomes> {
        let all = |list: &[Expr]| {
            let outcomes = list.iter().map(|part| self.outcomes(part));
            outcomes.collect::<Option<Vec<_>>>()
        };
        match condition {
            Expr::Compare { op, left, right } => {
                Some(comparison(*op, &self.bounds(left)?, &self.bounds(right)?))
            }
            Expr::And(list) => all(list)?.into_iter().reduce(Outcomes::and),
            Expr::Or(list) => all(list)?.into_iter().reduce(Outcomes::or),
            Expr::Not(operand) => Some(self.outcomes(operand)?.negated(true)),
            Expr::IsNull { expr, negated } => {
                let bounds = self.bounds(expr)?;
                let outcomes = Outcomes {
                    // A record may count as NULL by its fields.
                    may_be_true: bounds.may_be_null || bounds.extent == Extent::Unknown,
                    may_be_false: bounds.extent != Extent::Empty,
                    may_be_null: false,
                };
                Some(outcomes.negated(*negated))
            }
            Expr::In(list) => {
                let wanted = self.bounds(&list.expr)?;
                let equal = |item| Some(comparison(CompareOp::Eq, &wanted, &self.bounds(item)?));
                let items = list.list.iter().map(equal).collect::<Option<Vec<_>>>()?;
                let any = items.into_iter().reduce(Outcomes::or)?;
                Some(any.negated(list.negated))
            }
            // Only a pattern that ends in its escape character is an error.
            Expr::Like {
                pattern, escape, ..
            } => {
                let Expr::Const(Value::Text(text)) = &**pattern else {
                    return None;
                };
                let may_fail = escape.is_some_and(|escape| text.ends_with(escape));
                (!may_fail && self.of_total(condition).is_some()).then_some(Outcomes::ANY)
            }
            Expr::IsBool { .. } | Expr::Distinct { .. } => {
                self.of_total(condition).map(|_| Outcomes::ANY)
            }
            _ => None,
        }
    }

    fn coalesce(&self, list: &[Expr]) -> Option<Bounds> {
        let mut all = Bounds::of_value(&Value::Null);
        for item in list {
            if !all.may_be_null {
                break;
            }
            let next = self.bounds(item)?;
            all.may_be_null = next.may_be_null;
            all.extent = match (all.extent, next.extent) {
                (Extent::Empty, extent) | (extent, Extent::Empty) => extent,
                (Extent::Between(a, b), Extent::Between(c, d)) => Extent::Between(
                    std::cmp::min_by(a, c, compare),
                    std::cmp::max_by(b, d, compare),
                ),
                _ => Extent::Unknown,
            };
        }
        Some(all)
    }

    fn call(&self, function: &Function, args: &[Expr]) -> Option<Bounds> {
        let args = args.iter().map(|arg| self.bounds(arg));
        let args = args.collect::<Option<Vec<_>>>()?;
        if function.strict && args.iter().any(|arg| arg.extent == Extent::Empty) {
            return Some(Bounds::of_value(&Value::Null));
        }
        match (function.name, &args[..]) {
            ("+" | "-" | "*" | "/" | "%", [left, right]) => arithmetic(function, left, right),
            ("||", _) => {
                // Known bounds come only from the cache, whose rows are far below the size limit.
                let is_short = |arg: &Bounds| arg.extent != Extent::Unknown;
                let is_total = function.ret == DataType::Text && args.iter().all(is_short);
                is_total.then_some(Bounds::UNKNOWN)
            }
            // Other overloads may fail, such as the length of bytes in an encoding.
            (name, _) if TOTAL_FUNCTIONS.contains(&name) => {
                let first = function.args.first();
                matches!(first, Some(DataType::Text | DataType::Jsonb)).then_some(Bounds::UNKNOWN)
            }
            _ => None,
        }
    }
}

fn comparison(op: CompareOp, left: &Bounds, right: &Bounds) -> Outcomes {
    // The orders that are possible lie between these two.
    let orders = match (&left.extent, &right.extent) {
        (Extent::Empty, _) | (_, Extent::Empty) => {
            return Outcomes::of(&Bounds::of_value(&Value::Null));
        }
        (Extent::Between(a, b), Extent::Between(c, d)) => compare(a, d)..=compare(b, c),
        _ => return Outcomes::ANY,
    };
    let all = [Ordering::Less, Ordering::Equal, Ordering::Greater];
    let reaches = |truth| {
        let mut all = all.iter();
        all.any(|order| orders.contains(order) && holds(op, *order) == truth)
    };
    Outcomes {
        may_be_true: reaches(true),
        may_be_false: reaches(false),
        may_be_null: left.may_be_null || right.may_be_null,
    }
}

/// These operators are monotonic in each operand, so their extremes and their overflows lie in the
/// corners of the operands' bounds.
fn arithmetic(function: &Function, left: &Bounds, right: &Bounds) -> Option<Bounds> {
    let (Extent::Between(a, b), Extent::Between(c, d)) = (&left.extent, &right.extent) else {
        return None;
    };
    let symbol = function.name;
    // A product or quotient of floating-point numbers may underflow between the corners.
    if function.ret == DataType::Float8 && !matches!(symbol, "+" | "-") {
        return None;
    }
    if matches!(symbol, "/" | "%") && c.as_int()? <= 0 && d.as_int()? >= 0 {
        return None;
    }
    let lefts = Vector::from_iter([a, a, b, b].map(Value::clone));
    let rights = Vector::from_iter([c, d, c, d].map(Value::clone));
    let corners = kernels::arithmetic((symbol, function.ret), (&lefts, &rights), 4)?;
    if symbol == "%" {
        return Some(Bounds::UNKNOWN);
    }
    Some(Bounds {
        may_be_null: left.may_be_null || right.may_be_null,
        ..Bounds::of(&corners)
    })
}

/// Each cast that has a kernel keeps the order of its values.
fn cast(bounds: Bounds, to: DataType) -> Option<Bounds> {
    let (least, greatest) = match bounds.extent {
        Extent::Empty => return Some(bounds),
        Extent::Between(least, greatest) => (least, greatest),
        Extent::Unknown => return None,
    };
    match kernels::cast(&Vector::from_iter([least, greatest]), to) {
        Some(ends) => Some(Bounds {
            may_be_null: bounds.may_be_null,
            ..Bounds::of(&ends)
        }),
        None => (to == DataType::Text).then_some(Bounds::UNKNOWN),
    }
}
