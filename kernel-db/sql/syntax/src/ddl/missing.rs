//! PostgreSQL's kinds of objects that do not exist here. Their statements are valid SQL, so they
//! are refused with 0A000, not as syntax errors.

use sqlparser::parser::Parser;

use super::tokens::eat;
use crate::ddl::{Parse, refused};
use kernel_base::error::Error;

const VERBS: [&str; 4] = ["CREATE OR REPLACE", "CREATE", "ALTER", "DROP"];

const KINDS: [&str; 17] = [
    "ACCESS METHOD",
    "CAST",
    "COLLATION",
    "CONVERSION",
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

pub(super) fn try_parse(p: &mut Parser<'_>) -> Parse {
    let Some(verb) = VERBS.into_iter().find(|verb| eat(p, verb)) else {
        return Ok(None);
    };
    let Some(kind) = KINDS.into_iter().find(|kind| eat(p, kind)) else {
        return Ok(None);
    };
    let error = Error::unsupported(format!("{verb} {kind}"));
    Ok(Some(refused(p, error)))
}
