//! A parsed `jsonb` value and its text.

use std::cmp::Ordering;
use std::fmt::Write;

use super::check_depth;
use crate::size::check_size;
use kernel_base::error::Result;

#[derive(Clone, Debug)]
pub enum Node {
    Null,
    Bool(bool),
    /// In its canonical text.
    Number(String),
    String(String),
    Array(Vec<Node>),
    /// The keys are unique and in canonical order.
    Object(Vec<(String, Node)>),
}

fn key_order(a: &str, b: &str) -> Ordering {
    (a.len(), a).cmp(&(b.len(), b))
}

/// The position of a key among an object's members, or the position where it belongs.
pub(super) fn find(members: &[(String, Node)], key: &str) -> Result<usize, usize> {
    members.binary_search_by(|member| key_order(&member.0, key))
}

impl Node {
    /// An object of members in any order. Of several with one key, the last one counts.
    pub fn object(mut members: Vec<(String, Node)>) -> Self {
        if !members.is_sorted_by(|a, b| key_order(&a.0, &b.0).is_lt()) {
            members.reverse();
            members.sort_by(|a, b| key_order(&a.0, &b.0));
            members.dedup_by(|a, b| a.0 == b.0);
        }
        Self::Object(members)
    }

    pub fn is_scalar(&self) -> bool {
        !matches!(self, Self::Array(_) | Self::Object(_))
    }

    /// The canonical text.
    pub fn to_text(&self) -> Result<String> {
        let mut out = String::new();
        self.write(&mut out, 0, false)?;
        Ok(out)
    }

    /// The text of `jsonb_pretty`.
    pub fn to_pretty_text(&self) -> Result<String> {
        let mut out = String::new();
        self.write(&mut out, 0, true)?;
        Ok(out)
    }

    pub(super) fn write(&self, out: &mut String, depth: usize, pretty: bool) -> Result<()> {
        match self {
            Self::Null => out.push_str("null"),
            Self::Bool(truth) => out.push_str(if *truth { "true" } else { "false" }),
            Self::Number(digits) => out.push_str(digits),
            Self::String(text) => write_string(out, text),
            Self::Array(items) => {
                let items = items.iter().map(|item| (None, item));
                write_container(out, ['[', ']'], items, depth, pretty)?;
            }
            Self::Object(members) => {
                let members = members
                    .iter()
                    .map(|(key, value)| (Some(key.as_str()), value));
                write_container(out, ['{', '}'], members, depth, pretty)?;
            }
        }
        check_size(out.len())
    }
}

fn write_container<'a>(
    out: &mut String,
    [open, close]: [char; 2],
    children: impl Iterator<Item = (Option<&'a str>, &'a Node)>,
    depth: usize,
    pretty: bool,
) -> Result<()> {
    check_depth(depth + 1)?;
    let new_line = |out: &mut String, depth: usize| {
        if pretty {
            out.push('\n');
            out.extend(std::iter::repeat_n("    ", depth));
        }
    };
    out.push(open);
    for (index, (key, child)) in children.enumerate() {
        if index > 0 {
            out.push_str(if pretty { "," } else { ", " });
        }
        new_line(out, depth + 1);
        if let Some(key) = key {
            write_string(out, key);
            out.push_str(": ");
        }
        child.write(out, depth + 1, pretty)?;
    }
    new_line(out, depth);
    out.push(close);
    Ok(())
}

/// Appends a text as a JSON string.
pub fn write_string(out: &mut String, text: &str) {
    out.push('"');
    let mut rest = text;
    while let Some(at) = rest
        .bytes()
        .position(|byte| byte < b' ' || byte == b'"' || byte == b'\\')
    {
        out.push_str(&rest[..at]);
        let _ = match rest.as_bytes()[at] {
            b'"' => out.write_str("\\\""),
            b'\\' => out.write_str("\\\\"),
            b'\x08' => out.write_str("\\b"),
            b'\x0c' => out.write_str("\\f"),
            b'\n' => out.write_str("\\n"),
            b'\r' => out.write_str("\\r"),
            b'\t' => out.write_str("\\t"),
            control => write!(out, "\\u{control:04x}"),
        };
        rest = &rest[at + 1..];
    }
    out.push_str(rest);
    out.push('"');
}
