//! Functions of texts. Lengths and positions count characters, from 1.

use super::overload::{ANY, Overload, f};
use super::{Args, FnCtx, mismatch};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Bool, Bpchar, Bytea, Int4, Text};
use kernel_sql_types::size::check_size;
use kernel_sql_types::{Value, text};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("length", &[Text], Int4, length),
    f("length", &[Bytea], Int4, length),
    f("char_length", &[Text], Int4, length),
    f("character_length", &[Text], Int4, length),
    f("octet_length", &[Text], Int4, octet_length),
    f("octet_length", &[Bytea], Int4, octet_length),
    f("bit_length", &[Text], Int4, bit_length),
    f("bit_length", &[Bytea], Int4, bit_length),
    f("lower", &[Text], Text, lower),
    f("upper", &[Text], Text, upper),
    f("initcap", &[Text], Text, initcap),
    f("substr", &[Text, Int4], Text, substr),
    f("substr", &[Text, Int4, Int4], Text, substr),
    f("substr", &[Bytea, Int4], Bytea, substr),
    f("substr", &[Bytea, Int4, Int4], Bytea, substr),
    f("substring", &[Text, Int4], Text, substr),
    f("substring", &[Text, Int4, Int4], Text, substr),
    f("substring", &[Bytea, Int4], Bytea, substr),
    f("substring", &[Bytea, Int4, Int4], Bytea, substr),
    f("overlay", &[Text, Text, Int4, Int4], Text, overlay).optional(1),
    f("overlay", &[Bytea, Bytea, Int4, Int4], Bytea, overlay).optional(1),
    f("textlen", &[Text], Int4, length),
    f("btrim", &[Text], Text, btrim),
    f("btrim", &[Text, Text], Text, btrim),
    f("trim", &[Text], Text, btrim),
    f("trim", &[Text, Text], Text, btrim),
    f("ltrim", &[Text], Text, ltrim),
    f("ltrim", &[Text, Text], Text, ltrim),
    f("rtrim", &[Text], Text, rtrim),
    f("rtrim", &[Text, Text], Text, rtrim),
    f("replace", &[Text, Text, Text], Text, replace),
    f("translate", &[Text, Text, Text], Text, translate),
    f("position", &[Text, Text], Int4, strpos),
    f("strpos", &[Text, Text], Int4, strpos),
    f("left", &[Text, Int4], Text, left),
    f("right", &[Text, Int4], Text, right),
    f("repeat", &[Text, Int4], Text, repeat),
    f("reverse", &[Text], Text, reverse),
    f("lpad", &[Text, Int4], Text, lpad),
    f("lpad", &[Text, Int4, Text], Text, lpad),
    f("rpad", &[Text, Int4], Text, rpad),
    f("rpad", &[Text, Int4, Text], Text, rpad),
    f("split_part", &[Text, Text, Int4], Text, split_part),
    f("starts_with", &[Text, Text], Bool, starts_with),
    f("ascii", &[Text], Int4, ascii),
    f("chr", &[Int4], Text, chr),
    f("octet_length", &[Bpchar], Int4, octet_length),
    f("concat", &[ANY], Text, concat).stable().accepts_null().variadic(),
    f("concat_ws", &[Text, ANY], Text, concat_ws).stable().accepts_null().variadic(),
    f("||", &[Text, Text], Text, concat_texts),
    f("||", &[Bytea, Bytea], Bytea, concat_bytes),
    f("^@", &[Text, Text], Bool, starts_with),
    f("~<~", &[Text, Text], Bool, |a, _| Ok(Value::Bool(a[0].as_str() < a[1].as_str()))),
    f("~<=~", &[Text, Text], Bool, |a, _| Ok(Value::Bool(a[0].as_str() <= a[1].as_str()))),
    f("~>=~", &[Text, Text], Bool, |a, _| Ok(Value::Bool(a[0].as_str() >= a[1].as_str()))),
    f("~>~", &[Text, Text], Bool, |a, _| Ok(Value::Bool(a[0].as_str() > a[1].as_str()))),
    f("~<~", &[Bpchar, Bpchar], Bool, |a, _| Ok(Value::Bool(unpadded(&a[0]) < unpadded(&a[1])))),
    f("~<=~", &[Bpchar, Bpchar], Bool, |a, _| Ok(Value::Bool(unpadded(&a[0]) <= unpadded(&a[1])))),
    f("~>=~", &[Bpchar, Bpchar], Bool, |a, _| Ok(Value::Bool(unpadded(&a[0]) >= unpadded(&a[1])))),
    f("~>~", &[Bpchar, Bpchar], Bool, |a, _| Ok(Value::Bool(unpadded(&a[0]) > unpadded(&a[1])))),
];

fn unpadded(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) | Value::Bpchar(text) => Some(text.trim_end_matches(' ')),
        _ => None,
    }
}

fn length(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Text(text)] => Ok(Value::Int4(text.chars().count() as i32)),
        [Value::Bytea(bytes)] => Ok(Value::Int4(bytes.len() as i32)),
        _ => Err(mismatch(args)),
    }
}

fn octet_length(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Text(text) | Value::Bpchar(text)] => Ok(Value::Int4(text.len() as i32)),
        [Value::Bytea(bytes)] => Ok(Value::Int4(bytes.len() as i32)),
        _ => Err(mismatch(args)),
    }
}

fn bit_length(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    match octet_length(args, context)? {
        Value::Int4(bytes) => Ok(Value::Int4(bytes.saturating_mul(8))),
        other => Ok(other),
    }
}

/// Letters of ASCII only, as in PostgreSQL's locale C, which text is sorted by too.
fn lower(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(args.text(0)?.to_ascii_lowercase().into())
}

fn upper(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(args.text(0)?.to_ascii_uppercase().into())
}

fn initcap(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut inside = false;
    let shown = args.text(0)?.chars().map(|c| {
        let shown = match inside {
            true => c.to_ascii_lowercase(),
            false => c.to_ascii_uppercase(),
        };
        inside = c.is_ascii_alphanumeric();
        shown
    });
    Ok(shown.collect::<String>().into())
}

/// The window [from, to) of 1-based positions that substr(start, length) asks for.
pub(super) fn window(start: i64, length: Option<i64>) -> Result<(usize, usize)> {
    let end = match length {
        None => i64::MAX,
        Some(length) if length < 0 => {
            return Err(Error::new(
                sqlstate::SUBSTRING_ERROR,
                "negative substring length not allowed",
            ));
        }
        Some(length) => start.saturating_add(length),
    };
    let from = usize::try_from(start.max(1) - 1).unwrap_or(0);
    let to = usize::try_from(end.max(1) - 1).unwrap_or(usize::MAX);
    Ok((from, to.max(from)))
}

fn substr(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let length = if args.len() > 2 {
        Some(args.int(2)?)
    } else {
        None
    };
    let (from, to) = window(args.int(1)?, length)?;
    match &args[0] {
        Value::Text(text) => Ok(text
            .chars()
            .skip(from)
            .take(to - from)
            .collect::<String>()
            .into()),
        Value::Bytea(bytes) => {
            let from = from.min(bytes.len());
            Ok(Value::Bytea(
                bytes.slice(from..to.min(bytes.len()).max(from)),
            ))
        }
        _ => Err(mismatch(args)),
    }
}

/// `overlay(whole, part, start [, count])` replaces `count` characters or bytes by the part.
fn overlay(args: &[Value], context: &mut FnCtx<'_>) -> Result<Value> {
    let start = args.int(2)?;
    let count = args
        .get(3)
        .cloned()
        .map_or_else(|| length(&args[1..2], context), Ok)?;
    let before = substr(&[args[0].clone(), 1.into(), (start - 1).into()], context)?;
    let after = substr(
        &[args[0].clone(), (start + [count].int(0)?).into()],
        context,
    )?;
    let join = if context.ret == Bytea {
        concat_bytes
    } else {
        concat_texts
    };
    let head = join(&[before, args[1].clone()], context)?;
    join(&[head, after], context)
}

/// The set of characters to trim: blanks by default.
fn trim_set(args: &[Value]) -> Result<Vec<char>> {
    if args.len() > 1 {
        Ok(args.text(1)?.chars().collect())
    } else {
        Ok(vec![' '])
    }
}

fn btrim(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(args.text(0)?.trim_matches(&trim_set(args)?[..]).into())
}

fn ltrim(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(args
        .text(0)?
        .trim_start_matches(&trim_set(args)?[..])
        .into())
}

fn rtrim(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(args.text(0)?.trim_end_matches(&trim_set(args)?[..]).into())
}

fn replace(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (text, from, to) = (args.text(0)?, args.text(1)?, args.text(2)?);
    if from.is_empty() {
        return Ok(args[0].clone());
    }
    if to.len() > from.len() {
        check_size(
            text.len()
                + text
                    .matches(from)
                    .count()
                    .saturating_mul(to.len() - from.len()),
        )?;
    }
    Ok(text.replace(from, to).into())
}

/// strpos(text, part): 0 if the part does not occur.
fn strpos(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (text, part) = (args.text(0)?, args.text(1)?);
    let position = text
        .find(part)
        .map_or(0, |at| text[..at].chars().count() as i32 + 1);
    Ok(Value::Int4(position))
}

/// The first n characters; all but the last -n for a negative n.
fn left(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (text, n) = (args.text(0)?, args.int(1)?);
    let count = if n >= 0 {
        n
    } else {
        (text.chars().count() as i64 + n).max(0)
    };
    Ok(text.chars().take(count as usize).collect::<String>().into())
}

/// The last n characters; all but the first -n for a negative n.
fn right(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (text, n) = (args.text(0)?, args.int(1)?);
    let skip = if n >= 0 {
        (text.chars().count() as i64 - n).max(0)
    } else {
        -n
    };
    Ok(text.chars().skip(skip as usize).collect::<String>().into())
}

fn repeat(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (text, count) = (args.text(0)?, args.int(1)?.max(0) as usize);
    check_size(text.len().saturating_mul(count))?;
    Ok(text.repeat(count).into())
}

fn reverse(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(args.text(0)?.chars().rev().collect::<String>().into())
}

/// Text cut to `length`, and the filling it lacks.
fn padding(args: &[Value]) -> Result<(String, String)> {
    let fill = if args.len() > 2 { args.text(2)? } else { " " };
    let length = args.int(1)?.max(0) as usize;
    check_size(length.saturating_mul(4))?;
    let kept: String = args.text(0)?.chars().take(length).collect();
    let lacking = length - kept.chars().count();
    Ok((kept, fill.chars().cycle().take(lacking).collect()))
}

fn lpad(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (kept, filling) = padding(args)?;
    Ok((filling + &kept).into())
}

fn rpad(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (kept, filling) = padding(args)?;
    Ok((kept + &filling).into())
}

/// concat(any...): NULLs are skipped.
fn concat(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    // Most results fit, and so need no second allocation.
    let mut out = String::with_capacity(64);
    for arg in args {
        text::write_text(arg, &mut out);
        check_size(out.len())?;
    }
    Ok(out.into())
}

/// concat_ws(separator, any...): NULL only for a NULL separator.
fn concat_ws(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    if args[0].is_null() {
        return Ok(Value::Null);
    }
    joined(args.text(0)?, &args[1..])
}

/// The texts of all values that are not NULL, with a separator between them.
pub(super) fn joined<'a>(
    separator: &str,
    values: impl IntoIterator<Item = &'a Value>,
) -> Result<Value> {
    let mut out = String::new();
    for (at, value) in values.into_iter().filter(|v| !v.is_null()).enumerate() {
        if at > 0 {
            out.push_str(separator);
        }
        text::write_text(value, &mut out);
        check_size(out.len())?;
    }
    Ok(out.into())
}

fn concat_texts(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (a, b) = (args.text(0)?, args.text(1)?);
    check_size(a.len() + b.len())?;
    Ok([a, b].concat().into())
}

fn concat_bytes(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match args {
        [Value::Bytea(a), Value::Bytea(b)] => {
            check_size(a.len() + b.len())?;
            Ok(Value::bytea([&a[..], &b[..]].concat()))
        }
        _ => Err(mismatch(args)),
    }
}

fn split_part(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (text, separator, n) = (args.text(0)?, args.text(1)?, args.int(2)?);
    if n == 0 {
        return Err(Error::invalid_parameter("field position must not be zero"));
    }
    if separator.is_empty() {
        return Ok(if n == 1 || n == -1 {
            args[0].clone()
        } else {
            "".into()
        });
    }
    let parts: Vec<&str> = text.split(separator).collect();
    let at = if n > 0 { n - 1 } else { parts.len() as i64 + n };
    let part = usize::try_from(at)
        .ok()
        .and_then(|at| parts.get(at))
        .copied();
    Ok(part.unwrap_or("").into())
}

fn starts_with(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(args.text(0)?.starts_with(args.text(1)?).into())
}

fn translate(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let from: Vec<char> = args.text(1)?.chars().collect();
    let to: Vec<char> = args.text(2)?.chars().collect();
    let out: String = args
        .text(0)?
        .chars()
        .filter_map(|c| match from.iter().position(|f| *f == c) {
            Some(at) => to.get(at).copied(),
            None => Some(c),
        })
        .collect();
    Ok(out.into())
}

fn ascii(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(Value::Int4(
        args.text(0)?.chars().next().map_or(0, |c| c as i32),
    ))
}

fn chr(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let code = args.int(0)?;
    if code == 0 {
        return Err(Error::limit_exceeded("null character not permitted"));
    }
    if code < 0 {
        return Err(Error::limit_exceeded("character number must be positive"));
    }
    let c = u32::try_from(code)
        .ok()
        .and_then(char::from_u32)
        .ok_or_else(|| {
            Error::limit_exceeded(format!(
                "requested character too large for encoding: {code}"
            ))
        })?;
    Ok(c.to_string().into())
}
