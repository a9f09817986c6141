//! The setting `search_path`, and the scope that a connection's settings give its statements.

use super::TEMPORARY;
use crate::quote::identifier_list;
use crate::scope::{Actor, DEFAULT_DATABASE, KERNEL_SCHEMA, NameScope};
use crate::settings::{PURPOSE, purpose};
use crate::time::style::OUTPUT;
use kernel_base::context::Context;

pub const DEFAULT_PATH: &str = "\"$user\", public";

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
        lends_rows: false,
        is_verbatim: context.setting(super::VERBATIM) == Some("on"),
        purpose: context.setting(PURPOSE).and_then(purpose),
        has_default_output: OUTPUT
            .iter()
            .all(|(name, default)| context.setting(name).is_none_or(|own| own == *default)),
    }
}
