//! The scope of a statement: where it resolves names, and whose privileges it has.
//!
//! A scope follows from a connection's settings alone. The catalogue interprets and verifies it.

use std::sync::Arc;

use crate::settings::{PURPOSE, ROLE, SESSION_AUTHORIZATION, parse_clause, purpose, schema_path};
use crate::time::style::OUTPUT;
use kernel_base::context::Context;
use kernel_base::transaction::DEFAULT_USER;

/// The oid of the database `dbos`.
pub const DEFAULT_DATABASE: u32 = 90;

pub const PUBLIC: &str = "public";

/// The schema of the kernel's own relations.
pub const KERNEL_SCHEMA: &str = "dbos";

/// Everything that decides which object a name means, and what a statement may do with it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NameScope {
    pub database: u32,
    /// What `$user` means.
    pub user: String,
    /// Schema names, with `$user` expanded. A name without a schema is skipped.
    pub path: Vec<String>,
    /// The name of the connection's temporary schema, which need not exist yet.
    pub temp: Option<String>,
    pub actor: Actor,
    /// `row_security` is off: a statement fails if a policy would apply to it.
    pub refuses_policies: bool,
    /// The code decides which rows a role gets, so it must not be newer than the rows. It runs below
    /// a SECURITY DEFINER function, or below a view or a policy in a read of the past.
    pub lends_rows: bool,
    /// From `dbos.verbatim`. It never holds in a function, and so not in a trigger.
    pub is_verbatim: bool,
    /// From `dbos.purpose`: the values of people who opted out of it are withheld.
    pub purpose: Option<String>,
    /// `IntervalStyle` and `bytea_output` have their defaults, which index keys use too.
    pub has_default_output: bool,
}

impl NameScope {
    /// The scope under a function's SET clauses.
    pub fn with_clauses(self: &Arc<Self>, clauses: &[String]) -> Arc<Self> {
        let mut scope = Arc::clone(self);
        if scope.is_verbatim {
            Arc::make_mut(&mut scope).is_verbatim = false;
        }
        for (name, value) in clauses.iter().filter_map(|clause| parse_clause(clause)) {
            if name == "search_path" {
                Arc::make_mut(&mut scope).path = schema_path(&value, &self.user);
            } else if name == PURPOSE {
                Arc::make_mut(&mut scope).purpose = purpose(&value);
            } else if OUTPUT
                .iter()
                .any(|(own, default)| name.eq_ignore_ascii_case(own) && value != *default)
            {
                Arc::make_mut(&mut scope).has_default_output = false;
            }
        }
        scope
    }
}

impl Default for NameScope {
    fn default() -> Self {
        Self {
            database: DEFAULT_DATABASE,
            user: DEFAULT_USER.to_string(),
            path: vec![PUBLIC.to_string()],
            temp: None,
            actor: Actor::default(),
            refuses_policies: false,
            lends_rows: false,
            is_verbatim: false,
            purpose: None,
            has_default_output: true,
        }
    }
}

/// Who runs a statement. The default value is the node itself, or a user without a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Actor {
    /// As `Context::role_id`.
    pub login: u32,
    /// From SET SESSION AUTHORIZATION.
    pub session: Option<String>,
    /// From SET ROLE.
    pub role: Option<String>,
    /// The role that replaces all of these: the owner of a SECURITY DEFINER function, or of a table
    /// that the kernel works on.
    pub definer: Option<u32>,
    /// A table to which neither privileges nor policies apply.
    pub exempt: Option<u32>,
}

impl Actor {
    pub fn of(context: &Context) -> Self {
        let session = context.setting(SESSION_AUTHORIZATION);
        // A user without a role may name itself.
        let session = session.filter(|name| context.role_id != 0 || *name != context.user);
        let role = context.setting(ROLE).filter(|name| *name != "none");
        Self {
            login: context.role_id,
            session: session.map(str::to_owned),
            role: role.map(str::to_owned),
            ..Self::default()
        }
    }

    pub fn definer(role: u32) -> Self {
        Self {
            definer: Some(role),
            ..Self::default()
        }
    }

    /// True for a user without a role who acts as no other.
    pub fn is_anonymous(&self) -> bool {
        *self == Self::default()
    }
}
