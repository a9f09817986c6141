//! Byte counts with units: `pg_size_pretty` and `pg_size_bytes`.

use bigdecimal::num_bigint::BigInt;
use bigdecimal::num_traits::Signed;

use super::overload::{Overload, f};
use super::{Args, FnCtx};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Int8, Numeric, Text};
use kernel_sql_types::cast::{CastContext, cast};
use kernel_sql_types::{Value, numeric, text};

pub(super) static FUNCTIONS: &[Overload] = &[
    f("pg_size_pretty", &[Int8], Text, pretty),
    f("pg_size_pretty", &[Numeric], Text, pretty),
    f("pg_size_bytes", &[Text], Int8, bytes),
];

/// Each is 1,024 times the one before.
const UNITS: [&str; 6] = ["bytes", "kB", "MB", "GB", "TB", "PB"];
/// From this number on, the next unit is used.
const SHOWN_LIMIT: u32 = 10 * 1024;

fn pretty(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let size = cast(&args[0], Numeric, CastContext::Explicit)?;
    let shown =
        |unit: &str| Ok(format!("{} {unit}", text::to_text(&size).unwrap_or_default()).into());
    let Value::Numeric(number) = &size else {
        return shown(UNITS[UNITS.len() - 1]);
    };
    if number.big().abs() < SHOWN_LIMIT {
        return shown(UNITS[0]);
    }
    // Counted in halves of the unit, so that the last bit rounds.
    let mut halves = numeric::truncate(number, 0)?
        .big()
        .as_bigint_and_exponent()
        .0
        / 512_u32;
    let mut unit = 1;
    while unit < UNITS.len() - 1 && halves.abs() >= BigInt::from(2 * SHOWN_LIMIT - 1) {
        halves /= 1024_u32;
        unit += 1;
    }
    Ok(format!("{} {}", (halves.signum() + halves) / 2_u32, UNITS[unit]).into())
}

fn bytes(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    size_bytes(args.text(0)?).map(Value::Int8)
}

/// `pg_size_bytes`.
pub fn size_bytes(text: &str) -> Result<i64> {
    let invalid = || Error::invalid_parameter(format!("invalid size: \"{text}\""));
    let digits = text.trim_end_matches(|c: char| !c.is_ascii_digit() && c != '.');
    let number = numeric::parse(digits).map_err(|e| {
        if e.sqlstate() == sqlstate::INVALID_TEXT_REPRESENTATION {
            invalid()
        } else {
            e
        }
    })?;
    let unit = text[digits.len()..].trim_ascii();
    let known = UNITS
        .iter()
        .position(|known| unit.is_empty() || known.eq_ignore_ascii_case(unit));
    let hint = "Valid units are \"bytes\", \"kB\", \"MB\", \"GB\", \"TB\", and \"PB\".";
    let power = known.ok_or_else(|| invalid().hint(hint))?;
    let size = numeric::multiply(&number, &(1_u64 << (10 * power)).into())?;
    cast(&size.into(), Int8, CastContext::Explicit)?
        .as_int()
        .ok_or_else(invalid)
}
