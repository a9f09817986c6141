//! quote_literal, quote_ident and format.

use super::overload::{ANY, ANY_ELEMENT, Overload, f};
use super::{Args, FnCtx};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Int4, Text};
use kernel_sql_types::quote::{quoted_identifier, quoted_literal};
use kernel_sql_types::{Value, text};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("format", &[Text], Text, format).stable().accepts_null(),
    f("format", &[Text, ANY], Text, format).stable().accepts_null().variadic(),
    f("quote_ident", &[Text], Text, quote_ident),
    f("quote_literal", &[Text], Text, quote_literal),
    f("quote_literal", &[ANY_ELEMENT], Text, |args, cx| quote_literal(&as_text(args)?, cx)).stable(),
    f("quote_nullable", &[Text], Text, quote_nullable).accepts_null(),
    f("quote_nullable", &[ANY_ELEMENT], Text, |args, cx| quote_nullable(&as_text(args)?, cx))
        .stable().accepts_null(),
];

fn quote_literal(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(quoted_literal(args.text(0)?).into())
}

fn quote_nullable(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    match &args[0] {
        Value::Null => Ok("NULL".into()),
        _ => Ok(quoted_literal(args.text(0)?).into()),
    }
}

fn quote_ident(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(quoted_identifier(args.text(0)?).into())
}

/// format(template, any...) with %s, %I, %L and %%, positions (`%2$s`) and widths (`%-10s`,
/// `%*s`, `%*2$s`).
fn format(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    if args[0].is_null() {
        return Ok(Value::Null);
    }
    let mut out = String::new();
    let mut next = 1;
    let mut chars = args.text(0)?.chars().peekable();
    while let Some(c) = chars.next() {
        if c != '%' {
            out.push(c);
            continue;
        }
        if chars.next_if_eq(&'%').is_some() {
            out.push('%');
            continue;
        }
        let position = take_position(&mut chars)?;
        let mut left = false;
        while chars.next_if_eq(&'-').is_some() {
            left = true;
        }
        let width = if chars.next_if_eq(&'*').is_some() {
            next = take_position(&mut chars)?.unwrap_or(next);
            let width = width_of(args.get(next).ok_or_else(too_few)?)?;
            next += 1;
            left |= width < 0;
            width.unsigned_abs() as usize
        } else {
            take_number(&mut chars)?.unwrap_or(0)
        };
        next = position.unwrap_or(next);
        super::check_size(width.saturating_add(out.len()))?;
        let kind = chars.next().ok_or_else(|| {
            Error::invalid_parameter("unterminated format() type specifier")
                .hint("For a single \"%\" use \"%%\".")
        })?;
        let shown = convert(kind, args.get(next))?;
        next += 1;
        // By hand: a width given to `format!` ends at 65,535.
        let blanks = " ".repeat(width.saturating_sub(shown.chars().count()));
        let (first, second) = if left {
            (shown, blanks)
        } else {
            (blanks, shown)
        };
        out.push_str(&first);
        out.push_str(&second);
    }
    Ok(out.into())
}

fn convert(kind: char, argument: Option<&Value>) -> Result<String> {
    if !matches!(kind, 's' | 'I' | 'L') {
        let message = format!("unrecognized format() type specifier \"{kind}\"");
        return Err(Error::invalid_parameter(message).hint("For a single \"%\" use \"%%\"."));
    }
    let argument = argument.ok_or_else(too_few)?;
    match (kind, text::to_text(argument)) {
        ('s', shown) => Ok(shown.unwrap_or_default()),
        ('L', None) => Ok("NULL".to_string()),
        ('L', Some(shown)) => Ok(quoted_literal(&shown)),
        (_, None) => Err(Error::new(
            sqlstate::NULL_VALUE_NOT_ALLOWED,
            "null values cannot be formatted as an SQL identifier",
        )),
        (_, Some(shown)) => Ok(quoted_identifier(&shown)),
    }
}

fn too_few() -> Error {
    Error::invalid_parameter("too few arguments for format()")
}

/// The width that an argument gives. NULL means no padding.
fn width_of(argument: &Value) -> Result<i64> {
    let shown = text::to_text(argument);
    let width = shown
        .map(|shown| text::from_text(&shown, Int4))
        .transpose()?;
    match width.and_then(|width| width.as_int()).unwrap_or(0) {
        width if width == i64::from(i32::MIN) => Err(Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            "number is out of range",
        )),
        width => Ok(width),
    }
}

type Template<'t> = std::iter::Peekable<std::str::Chars<'t>>;

/// Takes `n$`, if that comes next.
fn take_position(chars: &mut Template<'_>) -> Result<Option<usize>> {
    let mut ahead = chars.clone();
    let position = take_number(&mut ahead)?.filter(|_| ahead.next() == Some('$'));
    if position == Some(0) {
        let message = "format specifies argument 0, but arguments are numbered from 1";
        return Err(Error::invalid_parameter(message));
    }
    if position.is_some() {
        *chars = ahead;
    }
    Ok(position)
}

fn take_number(chars: &mut Template<'_>) -> Result<Option<usize>> {
    let mut number = None;
    while let Some(digit) = chars.peek().and_then(|c| c.to_digit(10)) {
        chars.next();
        let so_far: usize = number.unwrap_or(0);
        let grown = so_far
            .checked_mul(10)
            .and_then(|n| n.checked_add(digit as usize));
        let fits = grown.filter(|n| *n <= i32::MAX as usize);
        number = Some(fits.ok_or_else(|| {
            Error::new(
                sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
                "number is out of range",
            )
        })?);
    }
    Ok(number)
}

/// The first argument, cast to text.
fn as_text(args: &[Value]) -> Result<[Value; 1]> {
    kernel_sql_types::cast::cast(
        &args[0],
        Text,
        kernel_sql_types::cast::CastContext::Explicit,
    )
    .map(|text| [text])
}
