//! Functions and operators of bit strings. Positions count from the left.

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Bit, Int4, Int8, Varbit};
use kernel_sql_types::packed::bits::{self, value};
use kernel_sql_types::{Value, text};

use crate::overload::{Overload, f, fold};
use crate::{Args, FnCtx, mismatch};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("&", &[Bit, Bit], Bit, |args, _| bitwise(args, AND)),
    f("|", &[Bit, Bit], Bit, |args, _| bitwise(args, OR)),
    f("#", &[Bit, Bit], Bit, |args, _| bitwise(args, XOR)),
    f("~", &[Bit], Bit, |args, _| value(Bit, &Vec::from_iter(string(args, 0)?.iter().map(|bit| !bit)))),
    f("<<", &[Bit, Int4], Bit, |args, _| shift_left(args, args.int(1)?)),
    f(">>", &[Bit, Int4], Bit, |args, _| shift_left(args, -args.int(1)?)),
    f("||", &[Bit, Bit], Varbit, concat),
    f("||", &[Varbit, Varbit], Varbit, concat),
    f("bit", &[Int8, Int4], Bit, |args, _| bits::from_int(args.int(0)?, args.int(1)?.max(1) as usize)),
    f("length", &[Bit], Int4, |args, _| length(args, 1)),
    f("bit_length", &[Bit], Int4, |args, _| length(args, 1)),
    f("octet_length", &[Bit], Int4, |args, _| length(args, 8)),
    f("bit_count", &[Bit], Int8, |args, _| Ok(Value::Int8(string(args, 0)?.into_iter().map(i64::from).sum()))),
    f("get_bit", &[Bit, Int4], Int4, |args, _| indexed(args).map(|(all, at)| Value::Int4(all[at].into()))),
    f("set_bit", &[Bit, Int4, Int4], Bit, set_bit),
    f("position", &[Bit, Bit], Int4, position),
    f("substring", &[Bit, Int4, Int4], Bit, substring).optional(1),
    f("overlay", &[Bit, Bit, Int4, Int4], Bit, overlay).optional(1),
    fold("bit_and", &[Bit], Bit, |state, args| accumulate(state, args, AND), result),
    fold("bit_or", &[Bit], Bit, |state, args| accumulate(state, args, OR), result),
    fold("bit_xor", &[Bit], Bit, |state, args| accumulate(state, args, XOR), result),
];

type Operation = (&'static str, fn(bool, bool) -> bool);

const AND: Operation = ("AND", |a, b| a & b);
const OR: Operation = ("OR", |a, b| a | b);
const XOR: Operation = ("XOR", |a, b| a ^ b);

fn string(args: &[Value], at: usize) -> Result<Vec<bool>> {
    args[at]
        .as_packed()
        .map(bits::unpack)
        .ok_or_else(|| mismatch(args))
}

fn length(args: &[Value], unit: usize) -> Result<Value> {
    let stored = args[0].as_packed().ok_or_else(|| mismatch(args))?;
    Ok(Value::Int4(bits::length(stored).div_ceil(unit) as i32))
}

fn bitwise(args: &[Value], (verb, combine): Operation) -> Result<Value> {
    let (left, right) = (string(args, 0)?, string(args, 1)?);
    if left.len() != right.len() {
        let message = format!("cannot {verb} bit strings of different sizes");
        return Err(Error::new(sqlstate::STRING_DATA_LENGTH_MISMATCH, message));
    }
    value(
        Bit,
        &Vec::from_iter(left.into_iter().zip(right).map(|(a, b)| combine(a, b))),
    )
}

fn accumulate(state: &mut Vec<Value>, args: &[Value], operation: Operation) -> Result<()> {
    state.extend_from_slice(args);
    if state.len() > 1 {
        *state = vec![bitwise(state, operation)?];
    }
    Ok(())
}

fn result(state: &[Value]) -> Result<Value> {
    Ok(state.first().cloned().unwrap_or(Value::Null))
}

fn shift_left(args: &[Value], by: i64) -> Result<Value> {
    let all = string(args, 0)?;
    let bit = |at: i64| usize::try_from(at).is_ok_and(|at| all.get(at) == Some(&true));
    value(Bit, &Vec::from_iter((by..).take(all.len()).map(bit)))
}

fn concat(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    value(Varbit, &[string(args, 0)?, string(args, 1)?].concat())
}

/// The first argument, and the second as a valid index from 0.
fn indexed(args: &[Value]) -> Result<(Vec<bool>, usize)> {
    let (all, at) = (string(args, 0)?, args.int(1)?);
    let last = all.len() as i64 - 1;
    if !(0..=last).contains(&at) {
        let message = format!("bit index {at} out of valid range (0..{last})");
        return Err(Error::new(sqlstate::ARRAY_SUBSCRIPT_ERROR, message));
    }
    Ok((all, at as usize))
}

fn set_bit(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (mut all, at) = indexed(args)?;
    let bit @ 0..=1 = args.int(2)? else {
        return Err(Error::invalid_parameter("new bit must be 0 or 1"));
    };
    all[at] = bit == 1;
    value(Bit, &all)
}

/// Searches the texts, which takes linear time.
fn position(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let [whole, part] = [0, 1].map(|at| text::to_text(&args[at]).unwrap_or_default());
    let found = whole.find(&part).filter(|_| !whole.is_empty());
    Ok(Value::Int4(found.map_or(0, |at| at as i32 + 1)))
}

/// `count` bits from the position `from`, counted from 1, as far as they exist.
fn slice(all: &[bool], from: i64, count: Option<i64>) -> Result<&[bool]> {
    if count.is_some_and(i64::is_negative) {
        return Err(Error::new(
            sqlstate::SUBSTRING_ERROR,
            "negative substring length not allowed",
        ));
    }
    let index = |position: i64| (position - 1).clamp(0, all.len() as i64) as usize;
    Ok(&all[index(from)..count.map_or(all.len(), |count| index(from + count))])
}

fn substring(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    value(
        Bit,
        slice(
            &string(args, 0)?,
            args.int(1)?,
            args.get(2).and_then(Value::as_int),
        )?,
    )
}

fn overlay(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (all, new, from) = (string(args, 0)?, string(args, 1)?, args.int(2)?);
    let count = args
        .get(3)
        .and_then(Value::as_int)
        .unwrap_or(new.len() as i64);
    value(
        Bit,
        &[
            slice(&all, 1, Some(from - 1))?,
            &new,
            slice(&all, from + count, None)?,
        ]
        .concat(),
    )
}
