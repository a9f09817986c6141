//! Functions and operators of regular expressions. Positions count characters, from 1.

mod automata;
mod deterministic;
mod groups;
pub mod letters;
mod matcher;
mod pattern;
pub mod released;
mod similar;
mod syntax;
mod tree;
mod unicode;

use std::ops::Range;
use std::rc::Rc;

use super::overload::{Overload, TEXT_ARRAY, f};
use super::{Args, FnCtx, check_size};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Bool, Bytea, Int4, Text};
use kernel_sql_types::letters::Mode;
use kernel_sql_types::{Value, array};
pub use matcher::Matcher;
use pattern::{Match, Pattern};
use similar::similar_to_regex;
use syntax::Options;

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("~", &[Text, Text], Bool, |args, _| Ok(is_match(args, false)?.into())),
    f("!~", &[Text, Text], Bool, |args, _| Ok((!is_match(args, false)?).into())),
    f("~*", &[Text, Text], Bool, |args, _| Ok(is_match(args, true)?.into())),
    f("!~*", &[Text, Text], Bool, |args, _| Ok((!is_match(args, true)?).into())),
    f("regexp_like", &[Text, Text, Text], Bool, like).optional(1),
    f("regexp_match", &[Text, Text, Text], TEXT_ARRAY, first_match).optional(1),
    f("regexp_count", &[Text, Text, Int4, Text], Int4, count).optional(2),
    f("regexp_substr", &[Text, Text, Int4, Int4, Text, Int4], Text, substr).optional(4),
    f("regexp_instr", &[Text, Text, Int4, Int4, Int4, Text, Int4], Int4, instr).optional(5),
    f("regexp_replace", &[Text, Text, Text, Text], Text, replace).optional(1),
    f("regexp_replace", &[Text, Text, Text, Int4], Text, replace_from),
    f("regexp_replace", &[Text, Text, Text, Int4, Int4, Text], Text, replace_from).optional(1),
    f("regexp_split_to_array", &[Text, Text, Text], TEXT_ARRAY, split_to_array).optional(1),
    f("substring", &[Text, Text], Text, |args, _| substring(args.text(0)?, args.text(1)?)),
    f("substring", &[Text, Text, Text], Text, |args, _| substring(args.text(0)?, &similar(&args[1..])?)),
    f("like_escape", &[Text, Text], Text, |args, _| like_escape(args.text(0)?, args.text(1)?).map(Value::from)),
    f("like_escape", &[Bytea, Bytea], Bytea, like_escape_bytes),
    f("similar_to_escape", &[Text, Text], Text, |args, _| similar(args).map(Value::from)).optional(1),
];

/// A pattern without the binder's mark, and the options for matching it against a text.
fn unmarked(is_text_ascii: bool, pattern: &str) -> (&str, Options) {
    let (pattern, mode) = kernel_sql_types::letters::unmarked(pattern);
    let mut options = Options::default();
    options.ignore_case = mode == Mode::Citext;
    options.has_former_rules = released::are_in_force();
    // Unicode classes are slow to compile, and make no difference within ASCII.
    options.is_unicode = mode != Mode::Ascii && !(is_text_ascii && pattern.is_ascii());
    (pattern, options)
}

/// As [`unmarked`], with a function's flags.
fn options<'a>(is_text_ascii: bool, pattern: &'a str, flags: &str) -> Result<(&'a str, Options)> {
    let (pattern, mut options) = unmarked(is_text_ascii, pattern);
    for flag in flags.chars().filter(|flag| *flag != 'g') {
        if !options.set(flag)? {
            let message = format!("invalid regular expression option: \"{flag}\"");
            return Err(Error::invalid_parameter(message));
        }
    }
    Ok((pattern, options))
}

/// Whether the first argument matches the second.
pub(super) fn is_match(args: &[Value], ignore_case: bool) -> Result<bool> {
    Matcher::new(args.text(1)?, ignore_case).is_match(args.text(0)?)
}

/// Compiles the second argument with the flags at `flags_index`, if the call has them. Also returns
/// whether they ask for all matches.
fn compile(args: &[Value], flags_index: usize) -> Result<(Rc<Pattern>, bool)> {
    let flags = args
        .get(flags_index)
        .and_then(Value::as_str)
        .unwrap_or_default();
    let (pattern, options) = options(args.text(0)?.is_ascii(), args.text(1)?, flags)?;
    Ok((Pattern::compile(pattern, options)?, flags.contains('g')))
}

fn compile_without_global(args: &[Value], flags_index: usize) -> Result<Rc<Pattern>> {
    match compile(args, flags_index)? {
        (pattern, false) => Ok(pattern),
        _ => Err(Error::invalid_parameter(
            "this function does not support the \"global\" option",
        )),
    }
}

/// An optional integer argument whose default is also its least value.
fn parameter(args: &[Value], index: usize, name: &str, least: i64) -> Result<usize> {
    match args.get(index).and_then(Value::as_int).unwrap_or(least) {
        value if value >= least => Ok(value as usize),
        value => Err(Error::invalid_parameter(format!(
            "invalid value for parameter \"{name}\": {value}"
        ))),
    }
}

/// The byte offset of the `start` argument; none beyond the end of the text.
fn start(args: &[Value], index: usize) -> Result<Option<usize>> {
    let text = args.text(0)?;
    let mut offsets = text
        .char_indices()
        .map(|(offset, _)| offset)
        .chain([text.len()]);
    Ok(offsets.nth(parameter(args, index, "start", 1)? - 1))
}

fn like(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    Ok(compile_without_global(args, 2)?
        .is_match(args.text(0)?)
        .into())
}

/// The groups of a match, or the whole match if the pattern has none.
fn groups(text: &str, found: &Match) -> Result<Value> {
    let parts = (1..=found.groups.len().max(1)).map(|number| found.part(number));
    array::value(
        Text,
        parts
            .map(|part| part.map(|part| &text[part]).into())
            .collect(),
    )
}

fn first_match(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let text = args.text(0)?;
    let mut matches = compile_without_global(args, 2)?.matches(text, 0, true);
    let found = matches.next();
    found.map_or(Ok(Value::Null), |found| groups(text, &found?))
}

/// The rows of `regexp_matches`.
pub fn all_matches(args: &[Value]) -> Result<impl Iterator<Item = Result<Value>> + use<>> {
    let (pattern, is_global) = compile(args, 2)?;
    let text: Rc<str> = args.text(0)?.into();
    let matches = pattern.matches(Rc::clone(&text), 0, true);
    let matches = matches.take(if is_global { usize::MAX } else { 1 });
    Ok(matches.map(move |found| groups(&text, &found?)))
}

fn count(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let pattern = compile_without_global(args, 3)?;
    let Some(from) = start(args, 2)? else {
        return Ok(Value::Int4(0));
    };
    let mut matches = pattern.matches(args.text(0)?, from, false);
    matches
        .try_fold(0, |count, found| found.map(|_| count + 1))
        .map(Value::Int4)
}

/// For arguments `text, pattern, start, n`, with flags and a group's number from `flags_index` on.
fn nth_match(args: &[Value], flags_index: usize) -> Result<Option<Range<usize>>> {
    let (from, nth) = (start(args, 2)?, parameter(args, 3, "n", 1)?);
    let group = parameter(args, flags_index + 1, "subexpr", 0)?;
    let pattern = compile_without_global(args, flags_index)?;
    let text = args.text(0)?;
    let Some(from) = from else {
        return Ok(None);
    };
    for (number, found) in (1..).zip(pattern.matches(text, from, group > 0)) {
        let found = found?;
        if number == nth {
            return Ok(found.part(group));
        }
    }
    Ok(None)
}

fn substr(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let text = args.text(0)?;
    Ok(nth_match(args, 4)?.map(|part| &text[part]).into())
}

fn instr(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let wants_end = match parameter(args, 4, "endoption", 0)? {
        option @ 0..=1 => option == 1,
        _ => {
            return Err(Error::invalid_parameter(
                "invalid value for parameter \"endoption\"",
            ));
        }
    };
    let text = args.text(0)?;
    let offset = nth_match(args, 5)?.map(|part| if wants_end { part.end } else { part.start });
    Ok(Value::Int4(offset.map_or(0, |offset| {
        text[..offset].chars().count() as i32 + 1
    })))
}

fn replace(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (pattern, is_global) = compile(args, 3)?;
    replaced(args, pattern, 0, usize::from(!is_global))
}

fn replace_from(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let nth = if args.len() > 4 {
        parameter(args, 4, "n", 0)?
    } else {
        1
    };
    let (pattern, _) = compile(args, 5)?;
    match start(args, 3)? {
        Some(from) => replaced(args, pattern, from, nth),
        None => Ok(args[0].clone()),
    }
}

/// Replaces the `nth` match from byte `from` on; all of them if `nth` is 0.
fn replaced(args: &[Value], pattern: Rc<Pattern>, from: usize, nth: usize) -> Result<Value> {
    let (text, replacement) = (args.text(0)?, args.text(2)?);
    let (mut out, mut copied) = (String::new(), 0);
    let mut escaped = replacement.split('\\').skip(1);
    let wants_groups = escaped.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let matches = pattern.matches(text, from, wants_groups);
    for (number, found) in (1..).zip(matches.take(if nth == 0 { usize::MAX } else { nth })) {
        let found = found?;
        if number < nth {
            continue;
        }
        out.push_str(&text[copied..found.whole.start]);
        copied = found.whole.end;
        let mut chars = replacement.chars();
        while let Some(c) = chars.next() {
            match (c, (c == '\\').then(|| chars.next()).flatten()) {
                (_, Some(digit @ '1'..='9')) => {
                    let group = found.groups.get(digit as usize - '1' as usize).cloned();
                    out.extend(group.flatten().map(|group| &text[group]));
                }
                (_, Some('&')) => out.push_str(&text[found.whole.clone()]),
                (_, Some('\\') | None) => out.push(c),
                (_, Some(other)) => out.extend([c, other]),
            }
            check_size(out.len())?;
        }
    }
    Ok((out + &text[copied..]).into())
}

/// The parts between matches. An empty match at either end, or right after a match, is ignored.
pub fn split(args: &[Value]) -> Result<Vec<Value>> {
    let (text, pattern) = (args.text(0)?, compile_without_global(args, 2)?);
    let (mut parts, mut begin) = (Vec::new(), 0);
    for found in pattern.matches(text, 0, false) {
        let separator = found?.whole;
        if separator.start < text.len() && separator.end > begin {
            parts.push(Value::from(&text[begin..separator.start]));
            begin = separator.end;
        }
        if parts.len() >= array::ELEMENTS_MAX {
            return Err(array::too_many_elements());
        }
    }
    parts.push(Value::from(&text[begin..]));
    Ok(parts)
}

fn split_to_array(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    array::value(Text, split(args)?)
}

fn substring(text: &str, pattern: &str) -> Result<Value> {
    Ok(Matcher::new(pattern, false).substring(text)?.into())
}

/// A LIKE pattern with another escape character as one with the backslash.
fn like_escape(original: &str, escape: &str) -> Result<String> {
    let mut given = escape.chars();
    let escape = given.next();
    if given.next().is_some() {
        return Err(
            Error::new(sqlstate::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
                .hint("Escape string must be empty or one character."),
        );
    }
    let mut pattern = String::new();
    let mut is_escaped = false;
    for letter in original.chars() {
        let escapes = !is_escaped && Some(letter) == escape;
        match letter {
            _ if escapes => pattern.push('\\'),
            '\\' if !is_escaped => pattern.push_str(r"\\"),
            _ => pattern.push(letter),
        }
        is_escaped = escapes;
    }
    Ok(pattern)
}

fn like_escape_bytes(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let letters = |bytes: &[u8]| String::from_iter(bytes.iter().copied().map(char::from));
    let pattern = like_escape(&letters(args.bytes(0)?), &letters(args.bytes(1)?))?;
    Ok(Value::Bytea(
        pattern.chars().map(|letter| letter as u8).collect(),
    ))
}

/// The arguments are a SIMILAR TO pattern and an optional escape character.
fn similar(args: &[Value]) -> Result<String> {
    let (pattern, mode) = kernel_sql_types::letters::unmarked(args.text(0)?);
    let escape = args.get(1).and_then(Value::as_str).unwrap_or("\\");
    let regex = similar_to_regex(pattern, escape, released::are_in_force())?;
    Ok([mode.mark(), &regex].concat())
}
