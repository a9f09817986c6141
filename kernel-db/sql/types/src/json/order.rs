//! Order, equality and containment of `jsonb` values.

use std::cmp::Ordering;
use std::collections::HashSet;

use super::tree::find;
use super::{Node, number};

/// Compares two canonical texts.
pub fn compare(a: &str, b: &str) -> Ordering {
    if a == b {
        return Ordering::Equal;
    }
    let (mut left, mut right) = (Vec::new(), Vec::new());
    sort_key(a, &mut left);
    sort_key(b, &mut right);
    left.cmp(&right)
}

/// Appends bytes that sort as PostgreSQL sorts the value. Equal values, such as `1.0` and `1`, get
/// equal bytes, and no key is a prefix of another. Index keys and slots on disk depend on them.
pub fn sort_key(text: &str, out: &mut Vec<u8>) {
    match Node::parse(text) {
        // PostgreSQL sorts an empty array at the top level before everything else.
        Ok(Node::Array(items)) if items.is_empty() => out.push(0),
        Ok(node) => write_key(&node, out),
        // A canonical text parses unless the meter refuses, which fails the whole statement. Any
        // other text sorts last, by its bytes.
        Err(_) => {
            out.push(7);
            write_text_key(text, out);
        }
    }
}

fn write_key(node: &Node, out: &mut Vec<u8>) {
    match node {
        Node::Null => out.push(1),
        Node::String(text) => {
            out.push(2);
            write_text_key(text, out);
        }
        Node::Number(digits) => {
            out.push(3);
            number::sort_key(digits, out);
        }
        Node::Bool(truth) => out.extend([4, u8::from(*truth)]),
        Node::Array(items) => {
            out.push(5);
            out.extend((items.len() as u32).to_be_bytes());
            items.iter().for_each(|item| write_key(item, out));
        }
        Node::Object(members) => {
            out.push(6);
            out.extend((members.len() as u32).to_be_bytes());
            for (key, value) in members {
                write_text_key(key, out);
                write_key(value, out);
            }
        }
    }
}

/// A `jsonb` string holds no zero byte, so one can end it.
fn write_text_key(text: &str, out: &mut Vec<u8>) {
    out.extend(text.bytes());
    out.push(0);
}

fn key_of(node: &Node) -> Vec<u8> {
    let mut key = Vec::new();
    write_key(node, &mut key);
    key
}

/// `outer @> inner`.
pub fn contains(outer: &Node, inner: &Node) -> bool {
    match outer {
        // Only at the top level does an array contain a bare scalar.
        Node::Array(items) if inner.is_scalar() => contains_all(items, std::slice::from_ref(inner)),
        _ => contains_nested(outer, inner),
    }
}

fn contains_nested(outer: &Node, inner: &Node) -> bool {
    match (outer, inner) {
        (Node::Object(members), Node::Object(wanted)) => wanted.iter().all(|(key, value)| {
            find(members, key).is_ok_and(|at| contains_nested(&members[at].1, value))
        }),
        (Node::Array(items), Node::Array(wanted)) => contains_all(items, wanted),
        _ => outer.is_scalar() && inner.is_scalar() && key_of(outer) == key_of(inner),
    }
}

fn contains_all(items: &[Node], wanted: &[Node]) -> bool {
    let scalars: HashSet<_> = items
        .iter()
        .filter(|item| item.is_scalar())
        .map(key_of)
        .collect();
    wanted.iter().all(|value| match value.is_scalar() {
        true => scalars.contains(&key_of(value)),
        false => items.iter().any(|item| contains_nested(item, value)),
    })
}
