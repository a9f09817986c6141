//! LOCK TABLE.
//!
//! PostgreSQL's eight modes map to three. No mode blocks a plain read, which uses a snapshot.

use std::sync::Arc;

use sqlparser::ast::ObjectName;
use sqlparser::keywords::Keyword::{
    self, ACCESS, EXCLUSIVE, IN, LOCK, MODE, NOWAIT, ONLY, ROW, SHARE, TABLE, UPDATE,
};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{Change, DdlStatement, Parse};
use crate::bind::object_name;
use crate::catalog::{Key, Privileges, Relation};
use crate::schema::{Lock, Mode};
use kernel_base::error::{Error, Result};

/// A longer name comes before its prefix.
const MODES: [(&[Keyword], Mode); 8] = [
    (&[ACCESS, SHARE], Mode::Use),
    (&[ROW, SHARE], Mode::Use),
    (&[ROW, EXCLUSIVE], Mode::Use),
    (&[SHARE, UPDATE, EXCLUSIVE], Mode::Use),
    (&[SHARE, ROW, EXCLUSIVE], Mode::Exclusive),
    (&[SHARE], Mode::Share),
    (&[EXCLUSIVE], Mode::Exclusive),
    (&[ACCESS, EXCLUSIVE], Mode::Exclusive),
];

#[derive(Debug)]
struct LockTable {
    names: Vec<ObjectName>,
    mode: Mode,
    /// The role needs one of these.
    privileges: Privileges,
    no_wait: bool,
}

pub(super) fn try_parse(parser: &mut Parser<'_>) -> Parse {
    if !parser.parse_keyword(LOCK) {
        return Ok(None);
    }
    let _ = parser.parse_keyword(TABLE);
    let names = parser.parse_comma_separated(|parser| {
        let _ = parser.parse_keyword(ONLY);
        let name = parser.parse_object_name(false)?;
        let _ = parser.consume_token(&Token::Mul);
        Ok(name)
    })?;
    let mut mode = Mode::Exclusive;
    let mut privileges = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    if parser.parse_keyword(IN) {
        let Some(found) = MODES.iter().find(|(words, _)| parser.parse_keywords(words)) else {
            return parser.expected("a lock mode", parser.peek_token());
        };
        mode = found.1;
        privileges = match found.0 {
            [ACCESS, SHARE] => Privileges::SELECT,
            [ROW, EXCLUSIVE] => privileges | Privileges::INSERT,
            _ => privileges,
        };
        parser.expect_keyword_is(MODE)?;
    }
    let no_wait = parser.parse_keyword(NOWAIT);
    Ok(Some(Arc::new(LockTable {
        names,
        mode,
        privileges,
        no_wait,
    })))
}

impl DdlStatement for LockTable {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        if change.is_alone() {
            let message = "LOCK TABLE can only be used in transaction blocks";
            return Err(Error::new("25P01", message));
        }
        let mut locks = Vec::with_capacity(self.names.len());
        for name in &self.names {
            let (schema, name) = object_name(name)?;
            match change.catalog.readable_relation(schema.as_deref(), &name) {
                Some(Relation::Table(table)) if table.is_system || table.is_audit() => {}
                Some(Relation::Table(table)) => {
                    change.catalog.require(table.secured(), self.privileges)?;
                    // Exclusive lockers queue at the object, or each could get some partitions.
                    locks.push((Lock::Catalog(Key::object(table.meta.oid)), self.mode));
                    locks.push((Lock::Table(table.id), self.mode));
                }
                Some(Relation::View(view)) => {
                    change.catalog.require(view.secured(), self.privileges)?;
                    locks.push((Lock::Catalog(Key::object(view.meta.oid)), self.mode));
                }
                Some(_) => {
                    let message = format!("cannot lock relation \"{name}\"");
                    return Err(Error::new("42809", message));
                }
                None => {
                    let message = format!("relation \"{name}\" does not exist");
                    return Err(Error::new("42P01", message));
                }
            }
        }
        change.lock(&locks, self.no_wait)?;
        Ok("LOCK TABLE".to_string())
    }
}
