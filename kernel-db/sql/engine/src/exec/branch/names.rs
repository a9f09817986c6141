//! Translates a view or a policy of the trunk into the names of a branch's base.

use crate::bind::stored::renamed;
use crate::bind::view::rename_column;
use crate::catalog::{Catalog, Object};
use kernel_sql_types::quote::quoted_identifier;

/// Each column's name in the base, and its name today.
fn column_names<'o>(then: &'o Object, today: &'o Object) -> Vec<(&'o str, &'o str)> {
    match (then, today) {
        (Object::Table(then), Object::Table(today)) => then
            .visible_columns()
            .iter()
            .enumerate()
            .filter_map(|(at, old)| {
                Some((
                    &*old.name,
                    &*today.columns[today.position_of(then.number_of(at))?].name,
                ))
            })
            .collect(),
        (Object::View(then), Object::View(today)) => (then.columns.iter().zip(&today.columns))
            .map(|(old, new)| (&*old.name, &*new.name))
            .collect(),
        _ => Vec::new(),
    }
}

/// Reverts the renames between `then` and `today` in a stored query.
pub(super) fn with_names_of(then: &Catalog, today: &Catalog, text: &str) -> String {
    let (mut text, named) = renamed(today, today, text);
    // Two columns may have exchanged their names, so each gets a placeholder first.
    let mut placeholders = Vec::new();
    for (old, new) in named
        .iter()
        .filter_map(|oid| then.object(*oid).zip(today.object(*oid)))
    {
        for (old_name, new_name) in column_names(old, new).into_iter().filter(|(a, b)| a != b) {
            let placeholder = format!("dbos_renamed_{}_{}_", today.version, placeholders.len());
            if let Ok((edited, _)) = rename_column(today, &text, new.oid(), new_name, &placeholder)
            {
                text = edited;
                placeholders.push((placeholder, quoted_identifier(old_name)));
            }
        }
    }
    let text = renamed(today, then, &text).0;
    placeholders.iter().fold(text, |text, (placeholder, name)| {
        text.replace(placeholder, name)
    })
}
