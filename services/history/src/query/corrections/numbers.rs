//! Widens the numbers of sums, averages and quotients. DataFusion lets a sum wrap around, and gives
//! a quotient only four more decimal places than its dividend.

use datafusion::arrow::datatypes::{DECIMAL256_MAX_PRECISION, DataType, TimeUnit};
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, Operator, cast};

use super::functions::Kind;
use super::{aggregate_mut, type_of};

/// DataFusion adds four, so a quotient has at least 20 decimal places.
const DIVIDEND_SCALE: i8 = 16;
/// Ten billion numbers with so many digits fit into 128 bits.
const SUMMAND_DIGITS_MAX: u8 = 28;

/// Gives the operands of an operator the kernel's types. Returns true if it has changed one.
pub fn promote(expr: &mut Expr, schema: &DFSchema) -> bool {
    use Operator::{BitwiseShiftLeft, BitwiseShiftRight, Divide};
    let (operator, operands): (_, Vec<&mut Expr>) = match expr {
        Expr::BinaryExpr(own) => (Some(own.op), vec![&mut *own.left, &mut *own.right]),
        Expr::Between(own) => (None, vec![&mut *own.expr, &mut *own.low, &mut *own.high]),
        _ => return false,
    };
    let types = Vec::from_iter(operands.iter().map(|own| type_of(own, schema)));
    let is_exact = |own: &DataType| own.is_decimal() || own.is_integer();
    let to = match operator {
        Some(BitwiseShiftLeft | BitwiseShiftRight) if is_int4(operands[0], schema) => {
            DataType::Int32
        }
        // DataFusion's ranks are unsigned, and their quotients would have a fraction.
        Some(Divide)
            if types.contains(&DataType::UInt64) && types.iter().all(DataType::is_integer) =>
        {
            DataType::Int64
        }
        _ if types.contains(&DataType::Float32) && types.iter().any(is_exact) => DataType::Float64,
        _ => return false,
    };
    for operand in operands {
        cast_in_place(operand, Some(to.clone()));
    }
    true
}

/// True for an integer that is no `bigint` in the kernel.
pub fn is_int4(expr: &Expr, schema: &DFSchema) -> bool {
    type_of(expr, schema).is_signed_integer() && !is_bigint(expr, schema)
}

/// Returns true if it has changed the expression.
pub fn widen(expr: &mut Expr, schema: &DFSchema) -> bool {
    if let Expr::BinaryExpr(binary) = expr {
        if !matches!(binary.op, Operator::Divide | Operator::Modulo) {
            return false;
        }
        let left = type_of(&binary.left, schema);
        let right = type_of(&binary.right, schema);
        // DataFusion would return an infinity or NaN.
        if right.is_floating() || left.is_floating() && right.is_numeric() {
            let divisor = vec![std::mem::take(&mut *binary.right)];
            *binary.right = Kind::CheckDivisor.call(right, divisor);
            return true;
        }
        let is_exact = |own: &DataType| own.is_decimal() || own.is_integer();
        let is_numeric =
            left.is_decimal() && is_exact(&right) || is_exact(&left) && right.is_decimal();
        let wider = (is_numeric && binary.op == Operator::Divide).then(|| dividend(&left));
        return cast_in_place(&mut binary.left, wider);
    }
    let Some((name, [value])) = aggregate_mut(expr) else {
        return false;
    };
    let wider = match (name.as_str(), type_of(value, schema)) {
        ("sum", DataType::Int64 | DataType::UInt64) if is_bigint(value, schema) => {
            Some(DataType::Decimal128(20, 0))
        }
        ("sum", DataType::Decimal128(digits, scale)) if digits > SUMMAND_DIGITS_MAX => {
            Some(DataType::Decimal256(digits, scale))
        }
        ("sum" | "avg", DataType::Duration(TimeUnit::Nanosecond)) => {
            Some(DataType::Duration(TimeUnit::Microsecond))
        }
        ("avg", own) if own.is_decimal() || own.is_integer() => Some(dividend(&own)),
        _ => None,
    };
    cast_in_place(value, wider)
}

fn cast_in_place(expr: &mut Expr, to: Option<DataType>) -> bool {
    let Some(to) = to else {
        return false;
    };
    *expr = cast(std::mem::take(expr), to);
    true
}

fn dividend(own: &DataType) -> DataType {
    let (digits, scale) = match *own {
        DataType::Decimal128(digits, scale) | DataType::Decimal256(digits, scale) => {
            (digits, scale)
        }
        _ => (20, 0),
    };
    let added = DIVIDEND_SCALE.saturating_sub(scale).max(0);
    let digits = digits + added.unsigned_abs();
    DataType::Decimal256(digits.min(DECIMAL256_MAX_PRECISION), scale + added)
}

/// False if only DataFusion's wide literals make the expression a `bigint`. The kernel's sum of it is
/// then a `bigint` too, and is divided as an integer.
fn is_bigint(expr: &Expr, schema: &DFSchema) -> bool {
    let found = expr.exists(|part| {
        Ok(match part {
            Expr::Literal(ScalarValue::Int64(Some(number)), _) => i32::try_from(*number).is_err(),
            Expr::Literal(..) | Expr::Column(_) | Expr::Cast(_) | Expr::ScalarFunction(_) => {
                matches!(type_of(part, schema), DataType::Int64 | DataType::UInt64)
            }
            _ => false,
        })
    });
    found.unwrap_or(true)
}
