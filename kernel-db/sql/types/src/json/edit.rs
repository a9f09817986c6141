//! Changes of `jsonb` values: concatenation, deletion, `jsonb_set` and `jsonb_insert`.

use std::collections::HashSet;

use super::Node;
use super::scan::index_of;
use super::tree::find;
use kernel_base::error::{Error, Result};

/// What happens at the end of a path.
pub enum Edit {
    Delete,
    /// Replaces a value, and does nothing if there is none.
    Replace(Node),
    /// Replaces or adds a value.
    Set(Node),
    InsertBefore(Node),
    InsertAfter(Node),
}

/// `left || right`. Two objects are merged; anything else is joined as arrays.
pub fn concatenate(left: Node, right: Node) -> Node {
    let items = |node: Node| match node {
        Node::Array(items) => items,
        other => vec![other],
    };
    match (left, right) {
        (Node::Object(mut left), Node::Object(right)) => {
            left.extend(right);
            Node::object(left)
        }
        (left, right) => Node::Array(items(left).into_iter().chain(items(right)).collect()),
    }
}

/// Removes an object's members with these keys, or an array's equal strings.
pub fn delete_keys(node: &mut Node, keys: &HashSet<&str>) -> Result<()> {
    match node {
        Node::Object(members) => members.retain(|(key, _)| !keys.contains(key.as_str())),
        Node::Array(items) => {
            items
                .retain(|item| !matches!(item, Node::String(text) if keys.contains(text.as_str())));
        }
        _ => return Err(Error::invalid_parameter("cannot delete from scalar")),
    }
    Ok(())
}

pub fn delete_element(node: &mut Node, index: i64) -> Result<()> {
    match node {
        Node::Array(items) => edit_element(items, index, Edit::Delete),
        Node::Object(_) => {
            return Err(Error::invalid_parameter(
                "cannot delete from object using integer index",
            ));
        }
        _ => return Err(Error::invalid_parameter("cannot delete from scalar")),
    }
    Ok(())
}

/// Applies an edit at the end of a path. Nothing changes if an earlier step does not exist.
pub fn edit_path(root: &mut Node, path: &[Option<&str>], edit: Edit) -> Result<()> {
    let empty = match &*root {
        Node::Array(items) => items.is_empty(),
        Node::Object(members) => members.is_empty(),
        _ if matches!(edit, Edit::Delete) => {
            return Err(Error::invalid_parameter("cannot delete path in scalar"));
        }
        _ => return Err(Error::invalid_parameter("cannot set path in scalar")),
    };
    if empty && matches!(edit, Edit::Delete | Edit::Replace(_)) {
        return Ok(());
    }
    let mut node = root;
    for (position, step) in (1..).zip(path) {
        let step = step.ok_or_else(|| {
            Error::new(
                sqlstate::NULL_VALUE_NOT_ALLOWED,
                format!("path element at position {position} is null"),
            )
        })?;
        let next = match node {
            Node::Object(members) if position == path.len() => {
                return edit_member(members, step, edit);
            }
            Node::Object(members) => find(members, step).ok().map(|at| &mut members[at].1),
            Node::Array(items) => {
                let index = index_of(step).ok_or_else(|| {
                    let place = format!("path element at position {position}");
                    Error::new(
                        sqlstate::INVALID_TEXT_REPRESENTATION,
                        format!("{place} is not an integer: \"{step}\""),
                    )
                })?;
                if position == path.len() {
                    edit_element(items, index, edit);
                    return Ok(());
                }
                existing(items, index).map(|at| &mut items[at])
            }
            _ => None,
        };
        let Some(next) = next else { break };
        node = next;
    }
    Ok(())
}

fn existing(items: &[Node], index: i64) -> Option<usize> {
    let index = if index < 0 {
        index + items.len() as i64
    } else {
        index
    };
    usize::try_from(index).ok().filter(|at| *at < items.len())
}

fn edit_element(items: &mut Vec<Node>, index: i64, edit: Edit) {
    match (existing(items, index), edit) {
        (Some(at), Edit::Delete) => drop(items.remove(at)),
        (Some(at), Edit::Replace(new) | Edit::Set(new)) => items[at] = new,
        (Some(at), Edit::InsertBefore(new)) => items.insert(at, new),
        (Some(at), Edit::InsertAfter(new)) => items.insert(at + 1, new),
        (None, Edit::Delete | Edit::Replace(_)) => {}
        (None, Edit::Set(new) | Edit::InsertBefore(new) | Edit::InsertAfter(new)) => {
            items.insert(if index < 0 { 0 } else { items.len() }, new);
        }
    }
}

fn edit_member(members: &mut Vec<(String, Node)>, key: &str, edit: Edit) -> Result<()> {
    match (find(members, key), edit) {
        (Ok(at), Edit::Delete) => drop(members.remove(at)),
        (Ok(at), Edit::Replace(new) | Edit::Set(new)) => members[at].1 = new,
        (Ok(_), Edit::InsertBefore(_) | Edit::InsertAfter(_)) => {
            return Err(Error::invalid_parameter("cannot replace existing key")
                .hint("Try using the function jsonb_set to replace key value."));
        }
        (Err(_), Edit::Delete | Edit::Replace(_)) => {}
        (Err(at), Edit::Set(new) | Edit::InsertBefore(new) | Edit::InsertAfter(new)) => {
            members.insert(at, (key.to_string(), new));
        }
    }
    Ok(())
}
