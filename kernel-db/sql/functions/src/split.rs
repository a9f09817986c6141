//! Functions that split a text into parts, and patterns matched against each element of an array.

use super::overload::{Overload, TEXT_ARRAY, f};
use super::{Args, FnCtx, Function, Volatility, mismatch, regex};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Bool, Text};
use kernel_sql_types::letters::{self, Mode};
use kernel_sql_types::quote::unquote;
use kernel_sql_types::{Value, array, like};

#[rustfmt::skip]
pub(super) static FUNCTIONS: &[Overload] = &[
    f("string_to_array", &[Text, Text, Text], TEXT_ARRAY, string_to_array).accepts_null().optional(1),
    f("parse_ident", &[Text, Bool], TEXT_ARRAY, parse_ident).optional(1),
];

/// An operator reads its left operand again for each element.
const OPERAND_BYTES_PER_STEP: usize = 64;

/// The parts of a text. The arguments are the text, the separator, and a text that stands for NULL.
/// A NULL separator splits it into characters.
pub fn parts(args: &[Value]) -> Result<Vec<Value>> {
    let text = args[0].as_str().unwrap_or_default();
    let parts: Box<dyn Iterator<Item = &str>> = match args[1].as_str() {
        _ if text.is_empty() => return Ok(Vec::new()),
        None => Box::new(text.split_inclusive(|_| true)),
        Some("") => Box::new(std::iter::once(text)),
        Some(separator) => Box::new(text.split(separator)),
    };
    let null = args.get(2).and_then(Value::as_str);
    let values = parts.map(|part| Value::from(Some(part).filter(|part| Some(*part) != null)));
    let values: Vec<Value> = values.take(array::ELEMENTS_MAX + 1).collect();
    if values.len() > array::ELEMENTS_MAX {
        Err(array::too_many_elements())
    } else {
        Ok(values)
    }
}

fn string_to_array(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    if args[0].is_null() {
        Ok(Value::Null)
    } else {
        array::value(Text, parts(args)?)
    }
}

/// Splits a qualified name. Unless the second argument is false, nothing may follow the name.
fn parse_ident(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let text = args.text(0)?;
    let invalid =
        || Error::invalid_parameter(format!("string is not a valid identifier: \"{text}\""));
    let (mut names, mut rest) = (Vec::new(), text);
    while names.len() <= array::ELEMENTS_MAX {
        let (name, after) = identifier(rest.trim_ascii_start()).ok_or_else(invalid)?;
        names.push(Value::from(name));
        match after.trim_ascii_start().strip_prefix('.') {
            Some(next) => rest = next,
            None if after.trim_ascii().is_empty() || args.get(1) == Some(&Value::Bool(false)) => {
                break;
            }
            None => return Err(invalid()),
        }
    }
    array::value(Text, names)
}

/// The identifier that a text begins with, and the rest of the text.
fn identifier(text: &str) -> Option<(String, &str)> {
    let Some(rest) = text.strip_prefix('"') else {
        let starts = |c: char| c.is_ascii_alphabetic() || c == '_' || !c.is_ascii();
        let end = text.find(|c: char| !starts(c) && !c.is_ascii_digit() && c != '$');
        let (name, rest) = text.split_at(end.unwrap_or(text.len()));
        return name
            .starts_with(starts)
            .then(|| (name.to_ascii_lowercase(), rest));
    };
    unquote(rest).filter(|(name, _)| !name.is_empty())
}

/// `text op ANY (patterns)` for LIKE and regular expressions. The arguments are the text, the
/// patterns, the operator's symbol after the patterns' mark, and whether ALL is meant.
pub fn match_each() -> Function {
    Function {
        name: "match_each",
        args: vec![Text, TEXT_ARRAY, Text, Bool],
        ret: Bool,
        strict: false,
        volatility: Volatility::Immutable,
        eval: |args, _| {
            let [text, patterns, Value::Text(symbol), Value::Bool(all)] = args else {
                return Err(mismatch(args));
            };
            let Some(patterns) = array::items(patterns) else {
                return Ok(Value::Null);
            };
            let (symbol, mode) = letters::unmarked(symbol);
            let marked = |pattern: &str| [mode.mark(), pattern].concat();
            let (ignore_case, mut result) = (
                symbol.ends_with('*') || mode == Mode::Citext,
                Value::Bool(*all),
            );
            for pattern in patterns.iter() {
                let found = match (text.as_str(), pattern.as_str()) {
                    (Some(text), Some(pattern)) if symbol.contains("~~") => {
                        like::like(text, &marked(pattern), Some('\\'), ignore_case)?
                    }
                    (Some(_), Some(pattern)) => {
                        regex::is_match(&[text.clone(), marked(pattern).into()], ignore_case)?
                    }
                    _ => {
                        result = Value::Null;
                        continue;
                    }
                };
                if (found != symbol.starts_with('!')) != *all {
                    return Ok(Value::Bool(!all));
                }
            }
            Ok(result)
        },
    }
}

/// As [`match_each`], for any other operator. None unless it is strict and boolean.
pub fn apply_each(operator: &Function) -> Option<Function> {
    let [left, right] = operator.args[..] else {
        return None;
    };
    (operator.strict && operator.ret == Bool && right.element().is_none()).then(|| Function {
        name: "apply_each",
        args: vec![left, right.array_of(), Text, Bool],
        ret: Bool,
        strict: false,
        volatility: operator.volatility,
        eval: |args, context| {
            let [
                left,
                Value::Array { element, items, .. },
                Value::Text(symbol),
                all,
            ] = args
            else {
                return Ok(Value::Null);
            };
            let mut result = all.clone();
            if left.is_null() {
                return Ok(if items.is_empty() {
                    result
                } else {
                    Value::Null
                });
            }
            let operator = crate::extension::resolve_bound(symbol, &[left.data_type(), *element])?;
            for item in items.iter() {
                context
                    .budget
                    .step(1 + (left.bytes() / OPERAND_BYTES_PER_STEP) as u64)?;
                match operator.call(&[left.clone(), item.clone()], context)? {
                    Value::Null => result = Value::Null,
                    found if found != *all => return Ok(found),
                    _ => {}
                }
            }
            Ok(result)
        },
    })
}
