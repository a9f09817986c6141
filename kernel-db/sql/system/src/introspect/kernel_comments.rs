//! The comments on the relations of the schema `dbos`, read from `kernel_comments.txt`.

use std::collections::HashMap;
use std::sync::LazyLock;

use kernel_sql_engine::catalog::{KERNEL_SCHEMA, Table};

/// The key is a relation's name, and the name of a column or `None` for the relation itself.
type Comments = HashMap<(&'static str, Option<&'static str>), &'static str>;

static COMMENTS: LazyLock<Comments> = LazyLock::new(|| {
    let mut comments = Comments::new();
    let mut relation = "";
    let lines = include_str!("kernel_comments.txt").lines();
    let entries = lines.filter(|line| !line.starts_with('#'));
    for (name, text) in entries.filter_map(|line| line.split_once(": ")) {
        if let Some(unqualified) = name.strip_prefix("dbos.") {
            relation = unqualified;
            comments.insert((relation, None), text);
        } else {
            comments.insert((relation, Some(name.trim_start())), text);
        }
    }
    comments
});

/// The comment on a system relation, or on the column with this name.
pub(super) fn find<'a>(table: &'a Table, column: Option<&'a str>) -> Option<&'a str> {
    if !table.is_system || table.schema != KERNEL_SCHEMA {
        return None;
    }
    let comments: &HashMap<(&str, Option<&str>), &str> = &COMMENTS;
    comments.get(&(table.name.as_str(), column)).copied()
}
