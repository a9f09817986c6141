//! Operators: which function a symbol means for the types of its operands.
//!
//! Operators are overloads, chosen by the rules for functions. Two things differ. A literal of
//! unknown type is first taken to have the other operand's type. Two numbers meet in the wider of
//! their types, which stands for PostgreSQL's many cross-type operators.

use sqlparser::ast::{BinaryOperator, UnaryOperator};

use super::overload::{Overload, f};
use super::resolve::{Choice, select};
use super::{Function, arithmetic as arith, math, registry};
use kernel_base::error::{Error, Result};
use kernel_sql_types::Category;
use kernel_sql_types::DataType::{self, Float4, Float8, Int2, Int4, Int8, Numeric, Text, Unknown};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("+", &[Int2, Int2], Int2, arith::int2_add),
    f("+", &[Int4, Int4], Int4, arith::int4_add),
    f("+", &[Int8, Int8], Int8, arith::int8_add),
    f("+", &[Numeric, Numeric], Numeric, arith::numeric_add),
    f("+", &[Float4, Float4], Float4, arith::float_add),
    f("+", &[Float8, Float8], Float8, arith::float_add),
    f("-", &[Int2, Int2], Int2, arith::int2_subtract),
    f("-", &[Int4, Int4], Int4, arith::int4_subtract),
    f("-", &[Int8, Int8], Int8, arith::int8_subtract),
    f("-", &[Numeric, Numeric], Numeric, arith::numeric_subtract),
    f("-", &[Float4, Float4], Float4, arith::float_subtract),
    f("-", &[Float8, Float8], Float8, arith::float_subtract),
    f("*", &[Int2, Int2], Int2, arith::int2_multiply),
    f("*", &[Int4, Int4], Int4, arith::int4_multiply),
    f("*", &[Int8, Int8], Int8, arith::int8_multiply),
    f("*", &[Numeric, Numeric], Numeric, arith::numeric_multiply),
    f("*", &[Float4, Float4], Float4, arith::float_multiply),
    f("*", &[Float8, Float8], Float8, arith::float_multiply),
    f("/", &[Int2, Int2], Int2, arith::int2_divide),
    f("/", &[Int4, Int4], Int4, arith::int4_divide),
    f("/", &[Int8, Int8], Int8, arith::int8_divide),
    f("/", &[Numeric, Numeric], Numeric, arith::numeric_divide),
    f("/", &[Float4, Float4], Float4, arith::float_divide),
    f("/", &[Float8, Float8], Float8, arith::float_divide),
    f("%", &[Int2, Int2], Int2, arith::int2_modulo),
    f("%", &[Int4, Int4], Int4, arith::int4_modulo),
    f("%", &[Int8, Int8], Int8, arith::int8_modulo),
    f("%", &[Numeric, Numeric], Numeric, arith::numeric_modulo),
    f("^", &[Float8, Float8], Float8, math::power),
    f("&", &[Int2, Int2], Int2, arith::bit_and),
    f("&", &[Int4, Int4], Int4, arith::bit_and),
    f("&", &[Int8, Int8], Int8, arith::bit_and),
    f("|", &[Int2, Int2], Int2, arith::bit_or),
    f("|", &[Int4, Int4], Int4, arith::bit_or),
    f("|", &[Int8, Int8], Int8, arith::bit_or),
    f("#", &[Int2, Int2], Int2, arith::bit_xor),
    f("#", &[Int4, Int4], Int4, arith::bit_xor),
    f("#", &[Int8, Int8], Int8, arith::bit_xor),
    f("<<", &[Int2, Int4], Int2, arith::shift_left),
    f("<<", &[Int4, Int4], Int4, arith::shift_left),
    f("<<", &[Int8, Int4], Int8, arith::shift_left),
    f(">>", &[Int2, Int4], Int2, arith::shift_right),
    f(">>", &[Int4, Int4], Int4, arith::shift_right),
    f(">>", &[Int8, Int4], Int8, arith::shift_right),
    f("-", &[Int2], Int2, arith::negate),
    f("-", &[Int4], Int4, arith::negate),
    f("-", &[Int8], Int8, arith::negate),
    f("-", &[Numeric], Numeric, arith::negate),
    f("-", &[Float4], Float4, arith::negate),
    f("-", &[Float8], Float8, arith::negate),
    f("+", &[Int2], Int2, arith::plus),
    f("+", &[Int4], Int4, arith::plus),
    f("+", &[Int8], Int8, arith::plus),
    f("+", &[Numeric], Numeric, arith::plus),
    f("+", &[Float4], Float4, arith::plus),
    f("+", &[Float8], Float8, arith::plus),
    f("~", &[Int2], Int2, arith::bit_not),
    f("~", &[Int4], Int4, arith::bit_not),
    f("~", &[Int8], Int8, arith::bit_not),
    f("@", &[Int2], Int2, math::abs),
    f("@", &[Int4], Int4, math::abs),
    f("@", &[Int8], Int8, math::abs),
    f("@", &[Numeric], Numeric, math::abs),
    f("@", &[Float4], Float4, math::abs),
    f("@", &[Float8], Float8, math::abs),
    f("|/", &[Float8], Float8, math::sqrt),
];

/// The type in which two numbers are compared or computed with. A real meets any other type in
/// double precision.
pub fn wider(left: DataType, right: DataType) -> DataType {
    let width = |data_type| {
        [Int2, Int4, Int8, Numeric]
            .iter()
            .position(|t| *t == data_type)
    };
    match (width(left), width(right)) {
        _ if left == right => left,
        (Some(a), Some(b)) if a >= b => left,
        (Some(_), Some(_)) => right,
        _ => Float8,
    }
}

/// The function of a binary operator. AND, OR and comparisons are the executor's. 42883 if there
/// is none, 42725 if several fit equally well.
pub fn resolve_operator(op: &BinaryOperator, left: DataType, right: DataType) -> Result<Function> {
    let symbol = op.to_string();
    let is_exact = |args: &[DataType; 2]| registry::named(&symbol).iter().any(|o| o.args == args);
    let is_text = |side: DataType| side == Unknown || side.category() == Category::String;
    let has_array = left.element().or(right.element()).is_some();
    let same = match (left, right) {
        (Unknown, Unknown) => None,
        (Unknown, known) | (known, Unknown) => Some([known; 2]),
        (DataType::Bpchar, DataType::Varchar) | (DataType::Varchar, DataType::Bpchar) => {
            Some([DataType::Bpchar; 2])
        }
        _ if matches!(&*symbol, "<<" | ">>") => None,
        _ => (left.is_number() && right.is_number()).then(|| [wider(left, right); 2]),
    };
    let args = match same.filter(is_exact) {
        Some(same) => same,
        // Text joins the text of anything else.
        None if symbol == "||" && !has_array && (is_text(left) || is_text(right)) => [Text; 2],
        None => [left, right],
    };
    resolve(&symbol, &args, || format!("{left} {symbol} {right}"))
}

/// The function of a prefix operator. NOT is the executor's.
pub fn resolve_unary(op: &UnaryOperator, operand: DataType) -> Result<Function> {
    resolve(&op.to_string(), &[operand], || format!("{op} {operand}"))
}

fn resolve(symbol: &str, args: &[DataType], shown: impl Fn() -> String) -> Result<Function> {
    const CASTS: &str = "You might need to add explicit type casts.";
    match select(symbol, args)? {
        Choice::One(resolved) => resolved.function(),
        Choice::None if registry::named(symbol).is_empty() => {
            Err(Error::unsupported(format!("operator {symbol}")))
        }
        Choice::None if symbol == "@@" && args == [DataType::Jsonb, Unknown] => {
            Err(Error::unsupported("type jsonpath"))
        }
        Choice::None
            if matches!(symbol, "~<~" | "~<=~" | "~>=~" | "~>~")
                && args == [DataType::Record; 2] =>
        {
            Err(Error::unsupported(format!("operator {symbol} for rows")))
        }
        Choice::None => Err(Error::new(
            sqlstate::UNDEFINED_FUNCTION,
            format!("operator does not exist: {}", shown()),
        )
        .hint(format!(
            "No operator matches the given name and argument types. {CASTS}"
        ))),
        Choice::Several => Err(Error::new(
            sqlstate::AMBIGUOUS_FUNCTION,
            format!("operator is not unique: {}", shown()),
        )
        .hint(format!(
            "Could not choose a best candidate operator. {CASTS}"
        ))),
    }
}
