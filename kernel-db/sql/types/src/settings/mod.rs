//! The run-time settings: their names, defaults and valid values.
//!
//! A value is accepted only if the server then behaves as PostgreSQL would, as far as results show.
//! Other values are refused with 0A000. A name with a dot is a custom setting and takes any text;
//! the prefix `dbos.` is reserved.

mod as_of;
mod checks;
mod definitions;
mod function;
mod path;
mod tuning;

use std::sync::{Arc, LazyLock};

use crate::quote::quoted_identifier;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::DEFAULT_USER;

pub use as_of::{
    AS_OF, AS_OF_HINT, Moment, SNAPSHOT_NAME_HINT, as_of_stamp, is_snapshot_name, refuse_as_of,
    write_in_the_past,
};
pub use checks::severity_rank;
pub use function::{Overridden, clause, parse_clause};
pub use path::{DEFAULT_PATH, name_scope, schema_path};

/// The server's version as clients compare it: the dialect follows this PostgreSQL.
pub const SERVER_VERSION: &str = "15.0";

/// A hidden setting. It has a value once the connection has a temporary schema, so that a rollback
/// takes it back together with the schema.
pub const TEMPORARY: &str = "dbos.temporary";
/// The value of [`TEMPORARY`] if some table of the schema has an ON COMMIT action.
pub const WITH_COMMIT_ACTIONS: &str = "commit actions";

/// A hidden setting: the channels that the connection listens to.
pub const LISTENING: &str = "dbos.listening";

/// The extra checks of PL/pgSQL that fail, and those that warn.
pub const EXTRA_ERRORS: &str = "plpgsql.extra_errors";
pub const EXTRA_WARNINGS: &str = "plpgsql.extra_warnings";

/// `current_setting` gives `on` for this name between BEGIN and COMMIT. It cannot be set.
pub const IN_EXPLICIT_TRANSACTION: &str = "dbos.in_explicit_transaction";

/// `current_setting` gives `on` for this name in a transaction that takes locks. It cannot be set.
pub const TAKES_LOCKS: &str = "dbos.takes_locks";

/// A restore stores its time, in seconds since the epoch, as this setting of the default database.
/// Services start no work that is older. `current_setting` reads it from there in every session.
pub const HELD_BEFORE: &str = "dbos.held_before";

/// `off` refuses what a read-only transaction allows, but what still changes the cluster.
pub const SIDE_EFFECTS: &str = "dbos.side_effects";
/// `on` lets the statements of a table's owner store values without the columns' type modifiers.
/// A partial restore and an undo use it to put rows back exactly as they were.
pub const VERBATIM: &str = "dbos.verbatim";
/// Whether queries run over batches: `auto`, `on` or `off`.
pub const BATCHES: &str = "dbos.batches";
/// The layout of new tables: `home`, `spread`, or `auto` for the database's. It is a table option too.
pub const LAYOUT: &str = "dbos.layout";

/// 25006 if `setting`, the value of [`SIDE_EFFECTS`], is off. `what` completes "cannot ...".
pub fn require_side_effects(setting: Option<&str>, what: &str) -> Result<()> {
    if setting == Some("off") {
        let message = format!("cannot {what} while {SIDE_EFFECTS} is off");
        return Err(Error::new(sqlstate::READ_ONLY_SQL_TRANSACTION, message));
    }
    Ok(())
}

/// The setting that names a session's purpose.
pub const PURPOSE: &str = "dbos.purpose";

/// The purpose that a value of the setting names.
pub fn purpose(setting: &str) -> Option<String> {
    Some(setting.trim().to_lowercase()).filter(|name| !name.is_empty())
}

/// The value `replica` suspends foreign keys and ordinary triggers.
pub const REPLICATION_ROLE: &str = "session_replication_role";

pub const STATEMENT_TIMEOUT: &str = "statement_timeout";

/// The setting of SET ROLE.
pub const ROLE: &str = "role";
pub const SESSION_AUTHORIZATION: &str = "session_authorization";
/// It follows the two settings above.
pub const IS_SUPERUSER: &str = "is_superuser";

/// True for the settings that change whose privileges a connection uses.
pub fn is_identity(name: &str) -> bool {
    name.eq_ignore_ascii_case(ROLE) || name.eq_ignore_ascii_case(SESSION_AUTHORIZATION)
}

/// Settings with a value of their own in one context.
pub const SETTINGS_MAX: usize = 1_000;
/// Bytes of one setting's name and value.
const SETTING_BYTES_MAX: usize = 64 << 10;

type Check = fn(&str) -> Result<String>;

/// One setting.
#[derive(Debug)]
pub struct Definition {
    /// As it is shown.
    pub name: &'static str,
    pub default: &'static str,
    /// `pg_settings.vartype`: `bool`, `integer`, `real`, `enum` or `string`.
    pub kind: &'static str,
    /// The unit of the stored value: `ms`, `kB` or `8kB`.
    pub unit: Option<&'static str>,
    /// The client is sent a ParameterStatus when the value changes.
    pub reported: bool,
    /// Makes a value canonical. None if the setting cannot be changed.
    check: Option<Check>,
}

impl Definition {
    pub fn is_fixed(&self) -> bool {
        self.check.is_none()
    }

    /// A stored value as SHOW prints it: in the largest unit that it is a whole number of.
    pub fn shown(&self, value: &str) -> String {
        match (self.unit, value.parse::<u64>()) {
            // PostgreSQL shows these without a unit.
            _ if self.name.starts_with("tcp_") => value.to_owned(),
            (Some("8kB"), Ok(pages)) => checks::in_units(8 * pages, "kB"),
            (Some(unit), Ok(number)) => checks::in_units(number, unit),
            _ => value.to_owned(),
        }
    }

    /// The stored value in a context: `pg_settings.setting`.
    pub fn value<'a>(&self, context: Option<&'a Context>) -> &'a str {
        let own = context.and_then(|c| c.setting(&self.name.to_ascii_lowercase()));
        match (own, self.name) {
            (Some(own), _) => own,
            (None, "session_authorization") => context.map_or(self.default, |c| &c.user),
            (
                None,
                "transaction_deferrable" | "transaction_isolation" | "transaction_read_only",
            ) => {
                let inherited = context.and_then(|c| c.setting(&format!("default_{}", self.name)));
                inherited.unwrap_or(self.default)
            }
            (None, _) => self.default,
        }
    }
}

/// All settings, in the order of their names.
pub fn definitions() -> impl Iterator<Item = &'static Definition> {
    static SORTED: LazyLock<Vec<&Definition>> = LazyLock::new(|| {
        let mut all: Vec<_> = definitions::GENERAL.iter().chain(tuning::TUNING).collect();
        all.sort_by_cached_key(|d| d.name.to_ascii_lowercase());
        all
    });
    SORTED.iter().copied()
}

pub fn definition(name: &str) -> Option<&'static Definition> {
    let mut all = definitions::GENERAL.iter().chain(tuning::TUNING);
    all.find(|d| d.name.eq_ignore_ascii_case(name))
}

pub fn is_custom(name: &str) -> bool {
    let is_word = |part: &str| {
        part.starts_with(|c: char| c.is_alphabetic() || c == '_')
            && part
                .chars()
                .all(|c| c.is_alphanumeric() || "_$".contains(c))
    };
    let reserved = |(prefix, _): (&str, &str)| prefix.eq_ignore_ascii_case("dbos");
    name.split_once('.').is_some_and(|parts| !reserved(parts))
        && name.split('.').all(is_word)
        && definition(name).is_none()
}

/// 42704, or 0A000 for the other names of PostgreSQL 15's `pg_settings`.
pub fn unrecognized(name: &str) -> Error {
    let mut missing = include_str!("missing.txt").split_ascii_whitespace();
    if missing.any(|known| known.eq_ignore_ascii_case(name)) {
        return Error::unsupported(format!("configuration parameter \"{name}\""));
    }
    let message = format!("unrecognized configuration parameter \"{name}\"");
    Error::new(sqlstate::UNDEFINED_OBJECT, message)
}

/// The error for a context with more than [`SETTINGS_MAX`] settings.
pub fn too_many() -> Error {
    let message = format!("more than {SETTINGS_MAX} settings on one connection");
    Error::limit_exceeded(message)
}

/// Checks an assignment and returns the value to store. `None` resets the setting.
pub fn check(name: &str, value: Option<&str>) -> Result<Option<String>> {
    if name.len() + value.map_or(0, str::len) > SETTING_BYTES_MAX {
        let message = format!("a setting is longer than {SETTING_BYTES_MAX} bytes");
        return Err(Error::limit_exceeded(message));
    }
    let Some(definition) = definition(name) else {
        return match is_custom(name) {
            true => Ok(value.map(str::to_owned)),
            false => Err(unrecognized(name)),
        };
    };
    let Some(check) = definition.check else {
        let message = format!("parameter \"{}\" cannot be changed", definition.name);
        let error = Error::new(sqlstate::CANT_CHANGE_RUNTIME_PARAM, message);
        if definition.name == kernel_base::branch::BRANCH {
            return Err(error.hint("select a branch when you connect, with the database dbos@NAME"));
        }
        return Err(error);
    };
    let checked = |value| check(value).map_err(|error| invalid(&error, definition.name, value));
    value.map(checked).transpose()
}

/// A setting as SHOW and `current_setting` print it; none if there is no such setting.
pub fn shown(context: Option<&Context>, name: &str) -> Option<String> {
    match definition(name) {
        Some(definition) => Some(definition.shown(definition.value(context))),
        None if is_custom(name) => context?.setting(&name.to_lowercase()).map(str::to_owned),
        None => None,
    }
}

/// The value of `SET name TO a, b`. The elements of a search path are quoted as identifiers.
pub fn joined(name: &str, values: &[String]) -> String {
    if name != "search_path" {
        return values.join(", ");
    }
    let names: Vec<String> = values.iter().map(|v| quoted_identifier(v)).collect();
    names.join(", ")
}

/// A transaction's own copy of its context.
pub fn editable(context: &mut Option<Arc<Context>>) -> &mut Context {
    Arc::make_mut(context.get_or_insert_with(|| Arc::new(Context::of_user(DEFAULT_USER))))
}

/// Puts the parameter's name into the message of a check.
fn invalid(error: &Error, name: &str, value: &str) -> Error {
    let message = match error.sqlstate() {
        sqlstate::FEATURE_NOT_SUPPORTED => {
            format!("value \"{value}\" of parameter \"{name}\" is not supported yet")
        }
        _ => format!("invalid value for parameter \"{name}\": \"{value}\""),
    };
    let mut named = Error::new(error.sqlstate(), message);
    if let Some(hint) = error.get_hint() {
        named = named.hint(hint);
    }
    named
}
