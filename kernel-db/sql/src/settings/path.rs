//! The setting `search_path`.

use super::TEMPORARY;
use crate::catalog::{Actor, DEFAULT_DATABASE, KERNEL_SCHEMA, NameScope};
use crate::governance::{PURPOSE, purpose};
use kernel_base::context::Context;

pub const DEFAULT_PATH: &str = "\"$user\", public";

/// Splits `a, "B c"` at `separator` into names as PostgreSQL folds them. None if it is malformed.
pub fn identifier_list(text: &str, separator: char) -> Option<Vec<String>> {
    let mut names = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (name, after) = identifier(rest, separator)?;
        names.push(name);
        rest = match after.trim_start() {
            "" => "",
            after => Some(after.strip_prefix(separator)?.trim_start()).filter(|r| !r.is_empty())?,
        };
    }
    Some(names)
}

/// The name at the start of `text`, and the text after it.
fn identifier(text: &str, separator: char) -> Option<(String, &str)> {
    let Some(mut rest) = text.strip_prefix('"') else {
        let end = text.find(|c: char| c == separator || c.is_whitespace());
        let (name, rest) = text.split_at(end.unwrap_or(text.len()));
        return (!name.is_empty()).then(|| (name.to_lowercase(), rest));
    };
    let mut name = String::new();
    loop {
        let (part, after) = rest.split_once('"')?;
        name.push_str(part);
        match after.strip_prefix('"') {
            Some(after) => rest = after,
            None => return Some((name, after)),
        }
        name.push('"');
    }
}

/// The schema names of a search path for `user`. `$user` never means the kernel's schema: its
/// relations would hide the tables of the default user, whose name is also `dbos`.
pub fn schema_path(search_path: &str, user: &str) -> Vec<String> {
    let names = identifier_list(search_path, ',').unwrap_or_default();
    let expand = |name: String| match name.as_str() {
        "$user" => (user != KERNEL_SCHEMA).then(|| user.to_string()),
        _ => Some(name),
    };
    names.into_iter().filter_map(expand).collect()
}

/// The scope in which statements of this context resolve names. Connections without a temporary
/// schema have equal scopes, and so share plans.
pub fn name_scope(context: &Context) -> NameScope {
    let search_path = context.setting("search_path").unwrap_or(DEFAULT_PATH);
    let actor = Actor::of(context);
    let user = actor
        .role
        .as_ref()
        .or(actor.session.as_ref())
        .unwrap_or(&context.user);
    NameScope {
        database: match context.database_id {
            0 => DEFAULT_DATABASE,
            id => id,
        },
        user: user.clone(),
        path: schema_path(search_path, user),
        temp: context
            .setting(TEMPORARY)
            .map(|_| context.temp_schema.clone()),
        actor,
        refuses_policies: context.setting("row_security") == Some("off"),
        purpose: context.setting(PURPOSE).and_then(purpose),
    }
}
