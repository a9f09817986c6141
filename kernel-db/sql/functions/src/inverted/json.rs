//! The terms of `jsonb`.
//!
//! Each scalar has a hash of its value and of the keys that lead to it. Arrays add nothing to that
//! path, because containment ignores positions. `jsonb_ops` also has the strings that `?` finds.

use super::{AddTerm, Filter, HASH_START, hash};
use kernel_base::error::Result;
use kernel_sql_types::json::Node;

pub(super) fn key_term(key: &str) -> Vec<u8> {
    [b"k", key.as_bytes()].concat()
}

pub(super) fn terms(text: &str, with_keys: bool, add: &mut AddTerm<'_>) -> Result<()> {
    let document = Node::parse(text)?;
    if with_keys {
        keys(&document, add)?;
    }
    scalars(&document, HASH_START, add)
}

/// What a document needs in order to contain `text`.
pub(super) fn containing(text: &str, with_keys: bool) -> Result<Filter> {
    let (document, mut parts) = (Node::parse(text)?, Vec::new());
    scalars(&document, HASH_START, &mut |term| {
        parts.push(Filter::term(term));
        Ok(())
    })?;
    if let Node::Object(members) = &document
        && with_keys
        && parts.is_empty()
    {
        parts.extend(members.iter().map(|(key, _)| Filter::term(&key_term(key))));
    }
    Ok(Filter::all(parts))
}

fn keys(document: &Node, add: &mut AddTerm<'_>) -> Result<()> {
    match document {
        Node::String(text) => add(&key_term(text)),
        Node::Object(members) => members.iter().try_for_each(|(key, _)| add(&key_term(key))),
        Node::Array(items) => items
            .iter()
            .filter(|item| item.is_scalar())
            .try_for_each(|item| keys(item, add)),
        _ => Ok(()),
    }
}

fn scalars(node: &Node, path: u64, add: &mut AddTerm<'_>) -> Result<()> {
    let (kind, text) = match node {
        Node::Array(items) => return items.iter().try_for_each(|item| scalars(item, path, add)),
        Node::Object(members) => {
            let below = |key: &str| hash(hash(path, key.as_bytes()), &[0]);
            return members
                .iter()
                .try_for_each(|(key, value)| scalars(value, below(key), add));
        }
        Node::Null => (b'z', ""),
        Node::Bool(true) => (b't', ""),
        Node::Bool(false) => (b'f', ""),
        // 1.0 equals 1.
        Node::Number(digits) if digits.contains('.') => {
            (b'n', digits.trim_end_matches('0').trim_end_matches('.'))
        }
        Node::Number(digits) => (b'n', digits.as_str()),
        Node::String(text) => (b's', text.as_str()),
    };
    let mut term = [kind; 9];
    term[1..].copy_from_slice(&hash(path, text.as_bytes()).to_be_bytes());
    add(&term)
}
