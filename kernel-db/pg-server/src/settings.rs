//! A connection's settings: what SET, SHOW and RESET work on.
//!
//! [`kernel_sql_types::settings`] defines them. A change belongs to its transaction: `restore` takes it
//! back, and `end_local` ends what SET LOCAL did.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use kernel_base::error::Result;
use kernel_sql_types::errors::invalid_setting;
use kernel_sql_types::settings::{
    Definition, IS_SUPERUSER, LISTENING, ROLE, SESSION_AUTHORIZATION, SETTINGS_MAX, TEMPORARY,
    check, definition, definitions, is_custom, too_many, unrecognized,
};
pub use kernel_sql_types::settings::{SERVER_VERSION, severity_rank};
use kernel_sql_types::time::style::complete_date_style;

/// Setting that is the highest timestamp seen by the node, in hybrid logical microseconds.
pub const SEEN: &str = "dbos.seen";
/// Setting that is the session's next request number (I11); the request may have been sent before.
pub const REQUEST: &str = "dbos.request";
/// The same for a request that is sent for the first time. The server can then skip the search for
/// an earlier outcome, which asks every partition.
pub const NEW_REQUEST: &str = "dbos.new_request";
/// Setting that shows the client's session (I11); given by startup options only.
pub const SESSION: &str = "dbos.session";

/// A client that sets this to W awaits no id below N - W + 1 when it sends request N.
pub const WINDOW: &str = "dbos_client.window";

/// By lower-case name.
type Values = BTreeMap<String, String>;

/// Values that differ from the defaults.
#[derive(Clone, Default)]
pub struct Settings {
    values: Values,
    /// What the transaction's end returns to, by names that SET LOCAL has changed; `None`: the default.
    local: BTreeMap<String, Option<String>>,
    /// What RESET returns to: values from the startup message and from the database.
    startup: Values,
}

/// A change the client may have to be told about (ParameterStatus).
#[derive(Debug, PartialEq, Eq)]
pub struct Changed {
    pub name: &'static str,
    pub reported: bool,
}

impl From<&Definition> for Changed {
    fn from(definition: &Definition) -> Self {
        Self {
            name: definition.name,
            reported: definition.reported,
        }
    }
}

impl Settings {
    /// From the startup message: checked like SET, and the value RESET returns to.
    pub fn start(&mut self, name: &str, value: &str) -> Result<()> {
        self.set(name, Some(value))?;
        if let Some((name, value)) = self.values.get_key_value(&name.to_lowercase()) {
            self.startup.insert(name.clone(), value.clone());
        }
        Ok(())
    }

    /// A checked value from the database or the node. The startup message overrides it.
    pub fn inherit(&mut self, name: String, value: String) {
        let value = complete_date_style(&name, value, None);
        self.values.entry(name).or_insert(value);
        self.startup.clone_from(&self.values);
    }

    /// Changes a setting for the session. `None`: back to the default.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<Option<Changed>> {
        self.assign(name, check(name, value)?, false)
    }

    /// Stores a checked value; if `local`, until the transaction's end. A custom setting gives no
    /// `Changed`.
    pub fn assign(
        &mut self,
        name: &str,
        value: Option<String>,
        local: bool,
    ) -> Result<Option<Changed>> {
        let key = name.to_lowercase();
        if let Some(value) = value.as_deref().filter(|_| key == WINDOW)
            && !matches!(value.parse::<u64>(), Ok(1..=1024))
        {
            return Err(invalid_setting(WINDOW, value).hint("use an integer from 1 to 1024"));
        }
        let before = self.values.get(&key).cloned();
        if before.is_none() && self.values.len() >= SETTINGS_MAX {
            return Err(too_many());
        }
        let value = value.map(|value| complete_date_style(&key, value, before.as_deref()));
        if local {
            self.local.entry(key.clone()).or_insert(before);
        } else {
            self.local.remove(&key);
        }
        let value = value.or_else(|| self.startup.get(&key).cloned());
        self.put(key, value);
        Ok(definition(name).map(Changed::from))
    }

    /// As in PostgreSQL, a custom setting stays defined, with an empty value.
    fn put(&mut self, key: String, value: Option<String>) {
        match value.or_else(|| is_custom(&key).then(String::new)) {
            Some(value) => self.values.insert(key, value),
            None => self.values.remove(&key),
        };
    }

    /// The transaction is over: SET LOCAL has no effect any more. Returns what that changes.
    pub fn end_local(&mut self) -> Vec<Changed> {
        let before = self.values.clone();
        for (name, value) in std::mem::take(&mut self.local) {
            self.put(name, value);
        }
        self.replaced(&before)
    }

    /// All as it was in `saved`; returns what that changes.
    pub fn restore(&mut self, saved: Settings) -> Vec<Changed> {
        let before = std::mem::replace(self, saved).values;
        self.replaced(&before)
    }

    /// Every setting back to its default; returns those that were changed.
    pub fn reset(&mut self) -> Vec<Changed> {
        let before = std::mem::replace(&mut self.values, self.startup.clone());
        // As in PostgreSQL, the role stays.
        let identity = [ROLE, SESSION_AUTHORIZATION, IS_SUPERUSER];
        for kept in [TEMPORARY, LISTENING].into_iter().chain(identity) {
            self.put(kept.to_owned(), before.get(kept).cloned());
        }
        self.local
            .retain(|name, _| identity.contains(&name.as_str()));
        self.replaced(&before)
    }

    /// Keeps the custom settings of `before` defined, and returns what differs from it.
    fn replaced(&mut self, before: &Values) -> Vec<Changed> {
        for name in before.keys().filter(|name| is_custom(name)) {
            self.values.entry(name.clone()).or_default();
        }
        let names = BTreeSet::from_iter(before.keys().chain(self.values.keys()));
        let differing = names
            .into_iter()
            .filter(|name| before.get(*name) != self.values.get(*name));
        differing
            .filter_map(|name| definition(name))
            .map(Changed::from)
            .collect()
    }

    pub fn values(&self) -> &Values {
        &self.values
    }

    pub fn get(&self, name: &str) -> Result<&str> {
        /// A transaction asks for several settings, and most have their defaults.
        static DEFAULTS: LazyLock<foldhash::HashMap<&str, &str>> = LazyLock::new(|| {
            let is_lower = |name: &str| name == name.to_lowercase();
            let all = definitions().map(|d| (d.name, d.default));
            all.filter(|(name, _)| is_lower(name)).collect()
        });
        // Both maps have names in lower case, as most callers do.
        let session_value = |name: &str| self.values.get(name).map(String::as_str);
        session_value(name)
            .or_else(|| DEFAULTS.get(name).copied())
            .or_else(|| session_value(&name.to_lowercase()))
            .or_else(|| Some(definition(name)?.default))
            .ok_or_else(|| unrecognized(name))
    }

    /// The value as SHOW prints it: a time in the largest unit that it is a whole number of.
    pub fn shown(&self, name: &str) -> Result<String> {
        let value = self.get(name)?;
        Ok(definition(name).map_or_else(|| value.to_owned(), |d| d.shown(value)))
    }

    /// The setting's name as it is shown.
    pub fn shown_name(name: &str) -> Option<&'static str> {
        definition(name).map(|d| d.name)
    }

    /// All names and values as SHOW prints them; `reported`: only those told to the client at start.
    pub fn all(&self, reported: bool) -> impl Iterator<Item = (&'static str, String)> {
        let wanted = definitions().filter(move |d| d.reported || !reported);
        wanted.map(|d| (d.name, self.shown(d.name).unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_canonical_and_reset_returns_to_the_startup_value() {
        let mut settings = Settings::default();
        settings.start("application_name", "psql").unwrap();
        settings.set("Statement_Timeout", Some("2 min")).unwrap();
        settings.set("APPLICATION_NAME", Some("x")).unwrap();
        assert_eq!(settings.get("statement_timeout").unwrap(), "120000");
        assert_eq!(settings.shown("statement_timeout").unwrap(), "2min");
        for (given, shown) in [
            ("30s", "30s"),
            ("1500", "1500ms"),
            ("0", "0"),
            ("3600s", "1h"),
            ("48h", "2d"),
            ("90min", "90min"),
        ] {
            settings.set("statement_timeout", Some(given)).unwrap();
            assert_eq!(settings.shown("statement_timeout").unwrap(), shown);
        }
        let changed: Vec<_> = settings.reset().into_iter().map(|c| c.name).collect();
        assert_eq!(changed, ["application_name", "statement_timeout"]);
        assert_eq!(settings.get("application_name").unwrap(), "psql");
        assert_eq!(settings.get("statement_timeout").unwrap(), "30000");
    }

    #[test]
    fn what_the_server_would_not_do_is_refused() {
        let mut settings = Settings::default();
        for (name, value, state) in [
            ("TimeZone", "Europe/Nowhere", "22023"),
            ("DateStyle", "German", "0A000"),
            ("client_encoding", "LATIN1", "0A000"),
            ("standard_conforming_strings", "off", "0A000"),
            ("statement_timeout", "5 weeks", "22023"),
            ("statement_timeout", "-1", "22023"),
            ("server_version", "16", "55P02"),
            ("no_such", "1", "42704"),
            ("extra_float_digits", "0", "0A000"),
        ] {
            assert_eq!(
                settings.set(name, Some(value)).unwrap_err().sqlstate(),
                state,
                "{name} = {value}"
            );
        }
        assert_eq!(settings.get("TimeZone").unwrap(), "UTC");
    }
}
