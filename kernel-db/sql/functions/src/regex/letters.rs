//! The functions that know the case of all letters: those of `citext`, and those that the binder
//! chooses in a database with a UTF-8 locale.

use std::borrow::Cow;
use std::collections::HashMap;

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Citext, Int4, Text};
use kernel_sql_types::letters::{lower, lower_text, upper, upper_text};
use kernel_sql_types::{Value, size::check_size};

use crate::overload::{Overload, f};
use crate::text_search::letters::is_alphanumeric;
use crate::{Args, FnCtx, Function, mismatch, resolve_function};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Overload] = &[
    f("unicode lower", &[Text], Text, |args, _| Ok(lower_text(args.text(0)?).into())),
    f("unicode upper", &[Text], Text, |args, _| Ok(upper_text(args.text(0)?).into())),
    f("unicode initcap", &[Text], Text, initcap),
    f("strpos", &[Citext, Citext], Int4, strpos),
    f("replace", &[Citext, Citext, Citext], Text, replace),
    f("split_part", &[Citext, Citext, Int4], Text, split_part),
    f("translate", &[Citext, Citext, Text], Text, translate),
];

/// The counterpart of a function that changes the case of ASCII letters.
pub fn unicode_variant(function: &Function) -> Option<Function> {
    let name = Some(function.name).filter(|name| matches!(*name, "lower" | "upper" | "initcap"))?;
    resolve_function(&format!("unicode {name}"), &function.args).ok()
}

/// Whether a function's second argument, if it is a text, is a regular expression.
pub fn takes_regex(name: &str) -> bool {
    name.starts_with("regexp_") || matches!(name, "~" | "!~" | "~*" | "!~*" | "substring")
}

/// Whether such a function ignores the case of a `citext`. The operators always do, and some of
/// the functions do unless the pattern is a plain text.
pub fn folds_citext(name: &str, has_text_pattern: bool) -> bool {
    let prefixes = ["regexp_match", "regexp_replace", "regexp_split"];
    name.contains('~') || !has_text_pattern && prefixes.iter().any(|own| name.starts_with(own))
}

fn initcap(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut is_in_word = false;
    let shown = args.text(0)?.chars().map(|c| {
        let shown = if is_in_word { lower(c) } else { upper(c) };
        is_in_word = is_alphanumeric(c);
        shown
    });
    Ok(String::from_iter(shown).into())
}

fn citext(args: &[Value], at: usize) -> Result<Cow<'_, str>> {
    args[at]
        .as_packed()
        .map(String::from_utf8_lossy)
        .ok_or_else(|| mismatch(args))
}

fn strpos(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let text = lower_text(&citext(args, 0)?);
    let found = text.find(&lower_text(&citext(args, 1)?));
    Ok(Value::Int4(
        found.map_or(0, |at| text[..at].chars().count() as i32 + 1),
    ))
}

/// Passes each part of the first argument between occurrences of the second, with its number.
fn each_part(args: &[Value], mut visit: impl FnMut(i64, String) -> Result<()>) -> Result<()> {
    let (text, separator) = (citext(args, 0)?, lower_text(&citext(args, 1)?));
    // The two cases of a letter may differ in their number of bytes.
    let (mut rest, skipped) = (text.chars(), separator.chars().count());
    for (number, part) in (1..).zip(lower_text(&text).split(&separator)) {
        visit(number, rest.by_ref().take(part.chars().count()).collect())?;
        rest.by_ref().take(skipped).for_each(drop);
    }
    Ok(())
}

fn replace(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let (new, mut out) = (citext(args, 2)?, String::new());
    // PostgreSQL reads it as in `regexp_replace`.
    if new.contains('\\') {
        return Err(
            Error::unsupported("a backslash in the replacement for a citext")
                .hint("use regexp_replace"),
        );
    }
    each_part(args, |number, part| {
        out.extend([if number > 1 { &*new } else { "" }, part.as_str()]);
        check_size(out.len())
    })?;
    Ok(out.into())
}

/// Unlike that of a text, a missing part is NULL, and an empty separator splits into characters.
fn split_part(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let by_character = citext(args, 1)?.is_empty() && !citext(args, 0)?.is_empty();
    let (wanted, mut found) = (args.int(2)? + i64::from(by_character), Value::Null);
    each_part(args, |number, part| {
        if number == wanted && !(by_character && part.is_empty()) {
            found = part.into();
        }
        Ok(())
    })?;
    Ok(found)
}

/// Translates the lower case of the letters, and then their upper case.
fn translate(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut text = citext(args, 0)?.into_owned();
    for case in [lower, upper] {
        let (mut table, mut to) = (HashMap::new(), args.text(2)?.chars());
        for from in citext(args, 1)?.chars() {
            table.entry(case(from)).or_insert(to.next());
        }
        text = text
            .chars()
            .filter_map(|c| table.get(&c).copied().unwrap_or(Some(c)))
            .collect();
    }
    Ok(text.into())
}
