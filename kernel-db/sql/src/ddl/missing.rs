//! PostgreSQL's kinds of objects that do not exist here. Their statements are valid SQL, so they
//! are refused with 0A000, not as syntax errors.

use std::sync::Arc;

use sqlparser::parser::Parser;

use super::namespace::parse::{eat, skip_rest};
use super::{Change, DdlStatement, Parse};
use kernel_base::error::{Error, Result};

const VERBS: [&str; 4] = ["CREATE OR REPLACE", "CREATE", "ALTER", "DROP"];

const KINDS: [&str; 19] = [
    "ACCESS METHOD",
    "AGGREGATE",
    "CAST",
    "COLLATION",
    "CONVERSION",
    "DOMAIN",
    "EVENT TRIGGER",
    "FOREIGN DATA WRAPPER",
    "FOREIGN TABLE",
    "LANGUAGE",
    "OPERATOR",
    "PUBLICATION",
    "RULE",
    "SERVER",
    "STATISTICS",
    "SUBSCRIPTION",
    "TABLESPACE",
    "TEXT SEARCH",
    "TRANSFORM",
];

/// A statement by its first words.
#[derive(Debug)]
struct Missing(String);

impl DdlStatement for Missing {
    fn apply(&self, _: &mut Change<'_>) -> Result<String> {
        Err(Error::unsupported(self.0.as_str()))
    }
}

pub(super) fn try_parse(p: &mut Parser<'_>) -> Parse {
    let Some(verb) = VERBS.into_iter().find(|verb| eat(p, verb)) else {
        return Ok(None);
    };
    let Some(kind) = KINDS.into_iter().find(|kind| eat(p, kind)) else {
        return Ok(None);
    };
    Ok(Some(Arc::new(skip_rest(
        p,
        Missing(format!("{verb} {kind}")),
    ))))
}
