//! Finds the parts of a valid JSON text without parsing the others.

use std::borrow::Cow;

use super::parse::unescape;
use super::write_string;
use kernel_base::error::Result;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Null,
    Boolean,
    Number,
    String,
    Array,
    Object,
}

impl Kind {
    pub fn of(text: &str) -> Self {
        match text.trim_ascii_start().bytes().next() {
            Some(b'{') => Self::Object,
            Some(b'[') => Self::Array,
            Some(b'"') => Self::String,
            Some(b't' | b'f') => Self::Boolean,
            Some(b'n') | None => Self::Null,
            Some(_) => Self::Number,
        }
    }

    /// As `json_typeof` names it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Number => "number",
            Self::String => "string",
            Self::Array => "array",
            Self::Object => "object",
        }
    }
}

fn is_filler(character: char) -> bool {
    character.is_ascii_whitespace() || matches!(character, ',' | ':')
}

/// The length of the value that `text` starts with. It is zero at a closing bracket.
fn value_length(text: &str) -> usize {
    if !text.starts_with(['"', '[', '{']) {
        return text
            .find(|c| is_filler(c) || matches!(c, ']' | '}'))
            .unwrap_or(text.len());
    }
    let (mut depth, mut in_string, mut escaped) = (0_usize, false, false);
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => in_string = !in_string,
            b'[' | b'{' if !in_string => depth += 1,
            b']' | b'}' if !in_string => depth -= 1,
            _ => continue,
        }
        if depth == 0 && !in_string {
            return at + 1;
        }
    }
    text.len()
}

/// The elements of an array, or the keys and values of an object in turn. A scalar has none.
pub fn children(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = inside(text);
    std::iter::from_fn(move || next_child(&mut rest))
}

/// What follows the opening bracket of an array or object.
pub fn inside(text: &str) -> &str {
    text.trim_ascii_start()
        .strip_prefix(['[', '{'])
        .unwrap_or("")
}

/// Takes the next child from the rest of an array or object.
pub fn next_child<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let start = rest.trim_start_matches(is_filler);
    let child;
    (child, *rest) = start.split_at(value_length(start));
    (!child.is_empty()).then_some(child)
}

/// The quoted keys and the values of an object.
pub fn members(object: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut parts = children(object);
    std::iter::from_fn(move || parts.next().zip(parts.next()))
}

/// The content of a JSON string.
pub fn unquote(quoted: &str) -> Result<Cow<'_, str>> {
    let plain = quoted
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    match plain.filter(|content| !content.contains('\\')) {
        Some(content) => Ok(Cow::Borrowed(content)),
        None => unescape(quoted).map(Cow::Owned),
    }
}

/// A value as the operator `->>` returns it: a string without its quotes, and `None` for null.
pub fn as_text(value: &str) -> Result<Option<Cow<'_, str>>> {
    let value = value.trim_ascii();
    match Kind::of(value) {
        Kind::Null => Ok(None),
        Kind::String => unquote(value).map(Some),
        _ => Ok(Some(Cow::Borrowed(value))),
    }
}

/// The value of an object's last member with this key.
pub fn field<'a>(text: &'a str, key: &str) -> Result<Option<&'a str>> {
    let mut found = None;
    if Kind::of(text) == Kind::Object {
        for (name, value) in members(text) {
            if unquote(name)? == key {
                found = Some(value);
            }
        }
    }
    Ok(found)
}

/// An array's element. A negative index counts from the end.
pub fn element(text: &str, index: i64) -> Option<&str> {
    if Kind::of(text) != Kind::Array {
        return None;
    }
    let index = if index < 0 {
        index + children(text).count() as i64
    } else {
        index
    };
    children(text).nth(usize::try_from(index).ok()?)
}

/// One step of a path: a key of an object, or an index of an array.
pub fn step<'a>(text: &'a str, step: &str) -> Result<Option<&'a str>> {
    match Kind::of(text) {
        Kind::Array => Ok(index_of(step).and_then(|index| element(text, index))),
        _ => field(text, step),
    }
}

pub(super) fn index_of(step: &str) -> Option<i64> {
    step.trim_ascii_start().parse::<i32>().ok().map(i64::from)
}

/// The strings that the operator `?` finds: an object's keys, an array's strings, or the value.
pub fn top_level_strings(text: &str) -> Result<Vec<Cow<'_, str>>> {
    match Kind::of(text) {
        Kind::Object => members(text).map(|(key, _)| unquote(key)).collect(),
        Kind::Array => children(text)
            .filter(|item| item.starts_with('"'))
            .map(unquote)
            .collect(),
        Kind::String => Ok(vec![unquote(text)?]),
        _ => Ok(Vec::new()),
    }
}

/// Removes white space, and the members of objects whose value is null.
pub fn strip_nulls(text: &str) -> Result<String> {
    let (mut out, mut rest) = (String::new(), text);
    // A key is written only when its value is known not to be null.
    let mut key = None;
    loop {
        rest = rest.trim_start_matches(is_filler);
        let length = match rest.bytes().next() {
            None => return Ok(out),
            Some(b'[' | b'{' | b']' | b'}') => 1,
            Some(_) => value_length(rest),
        };
        let token;
        (token, rest) = rest.split_at(length);
        if rest.trim_ascii_start().starts_with(':') {
            key = Some(token);
            continue;
        }
        if token == "null" && key.take().is_some() {
            continue;
        }
        if !matches!(token, "]" | "}") && !out.is_empty() && !out.ends_with(['[', '{']) {
            out.push(',');
        }
        if let Some(key) = key.take() {
            write_string(&mut out, &unquote(key)?);
            out.push(':');
        }
        match Kind::of(token) {
            Kind::String => write_string(&mut out, &unquote(token)?),
            _ => out.push_str(token),
        }
    }
}
