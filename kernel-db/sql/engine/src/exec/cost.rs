//! Steps of the budget that work on large values takes, beside the one step of its row or statement.
//!
//! The run limit keeps a leader's event loop free for its heartbeats, and a cancel is looked for
//! every so many steps. Both need steps that take about as long as each other, a microsecond or so.
//! Values of the usual size cost nothing here.
//!
//! Left out on purpose: a function that has begun is not interrupted. Its arguments are paid for
//! before, so a long one runs off the event loop.

use super::ExecCtx;
use crate::Value;
use crate::functions::Function;
use kernel_base::error::Result;
use kernel_base::meter;

/// Of texts, which are mostly gone through character by character.
const TEXT_BYTES_PER_STEP: usize = 256;
/// Of JSON, which is parsed or scanned.
const JSON_BYTES_PER_STEP: usize = 64;
/// Of byte strings, and of all that is in arrays and records.
const BYTES_PER_STEP: usize = 512;
/// Of rows that are read or written, which is a copy at most.
const ROW_BYTES_PER_STEP: usize = 4096;
const ELEMENTS_PER_STEP: usize = 32;
/// Of numerics. Products, quotients and digits take the square of it.
const NUMERIC_BITS_PER_STEP: u64 = 1024;
/// A result of more steps is paid for in advance.
const MADE_STEPS_MAX: u64 = 50_000;
/// Of a power or logarithm of numerics with the usual number of digits.
const SERIES_STEPS: u64 = 50;

/// Work of more steps announces its memory.
const UNANNOUNCED_STEPS_MAX: u64 = 2048;
/// The copies of its arguments that a function or a cast may make.
const COPIES: usize = 3;

/// Takes the steps of work on `args`, and reserves memory if they are large.
#[inline]
pub(super) fn pay(steps: u64, args: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    ctx.steps(steps)?;
    if steps > UNANNOUNCED_STEPS_MAX {
        meter::reserve(COPIES * args.iter().map(Value::bytes).sum::<usize>())?;
    }
    Ok(())
}

/// To make a value, or to go through it once.
#[inline]
pub(super) fn of_value(value: &Value) -> u64 {
    match value {
        Value::Text(text) => (text.len() / TEXT_BYTES_PER_STEP) as u64,
        Value::Bytea(bytes) => (bytes.len() / BYTES_PER_STEP) as u64,
        Value::Numeric(number) => (number.bits() / NUMERIC_BITS_PER_STEP).pow(2),
        Value::Json(text) | Value::Jsonb(text) => (text.len() / JSON_BYTES_PER_STEP) as u64,
        Value::Packed(own) => (own.bytes.len() / TEXT_BYTES_PER_STEP) as u64,
        Value::Record(_) => (value.bytes() / BYTES_PER_STEP) as u64,
        Value::Array { items, .. } => {
            (items.len() / ELEMENTS_PER_STEP + value.bytes() / BYTES_PER_STEP) as u64
        }
        _ => 0,
    }
}

/// To go through each of them once.
#[inline]
pub(super) fn of_values(values: &[Value]) -> u64 {
    values.iter().map(of_value).sum()
}

/// To read, write or keep a row of so many bytes.
#[inline]
pub(super) fn of_row(bytes: usize) -> u64 {
    (bytes / ROW_BYTES_PER_STEP) as u64
}

/// To compare two values, which ends with the shorter one.
#[inline]
pub(super) fn of_comparison(left: &Value, right: &Value) -> u64 {
    match of_value(left) {
        0 => 0,
        steps => steps.min(of_value(right)),
    }
}

/// To try a pattern at every place of a text.
pub fn of_search(text: &str, pattern: &str) -> u64 {
    ((text.len() + 1).saturating_mul(pattern.len() + 1) / TEXT_BYTES_PER_STEP) as u64
}

/// For a function to read its arguments.
#[inline]
pub(super) fn of_call(function: &Function, args: &[Value]) -> u64 {
    match (args, function.name) {
        // These look at a length, or at one place.
        ([Value::Text(_) | Value::Bytea(_)], "octet_length" | "bit_length")
        | ([Value::Bytea(_), ..], "length" | "substr" | "substring" | "get_byte")
        | (
            [Value::Array { .. }, ..],
            "cardinality" | "array_length" | "array_lower" | "array_upper",
        ) => 0,
        (
            [Value::Text(text), Value::Text(pattern), ..],
            "like" | "~" | "!~" | "~*" | "!~*" | "translate" | "trim" | "btrim" | "ltrim" | "rtrim",
        ) => of_search(text, pattern),
        ([Value::Text(text), Value::Text(pattern), ..], name)
            if name.starts_with("regexp_") || name == "substring" =>
        {
            of_search(text, pattern)
        }
        ([Value::Text(text), patterns, ..], "match_each") => {
            (text.len() + 1).saturating_mul(patterns.bytes()) as u64 / TEXT_BYTES_PER_STEP as u64
        }
        ([Value::Numeric(_), ..], "exp" | "ln" | "log" | "log10" | "power" | "pow" | "^") => {
            SERIES_STEPS + of_values(args)
        }
        (
            [Value::Text(text), Value::Int4(count @ 0..), ..],
            name @ ("repeat" | "lpad" | "rpad"),
        ) => {
            let unit = if name == "repeat" { text.len() } else { 1 };
            // A large result must leave the event loop before it is made.
            let steps = (unit * *count as usize / TEXT_BYTES_PER_STEP) as u64;
            of_values(args) + if steps > MADE_STEPS_MAX { steps } else { 0 }
        }
        ([_, Value::Text(salt)], "crypt") => crate::functions::passwords::steps_of_crypt(salt),
        ([Value::Int8(n)], "factorial") => {
            n.unsigned_abs().min(1 << 15).pow(2) / NUMERIC_BITS_PER_STEP
        }
        _ => of_values(args),
    }
}
