//! LOCK TABLE.

use sqlparser::ast::ObjectName;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::tokens::{eat, expect};
use super::{Ddl, Parse};

#[derive(Debug)]
pub struct LockTable {
    pub names: Vec<ObjectName>,
    pub mode: TableLockMode,
    pub no_wait: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum TableLockMode {
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
}

/// A longer name comes before its prefix.
const MODES: [(&str, TableLockMode); 8] = [
    ("access share", TableLockMode::AccessShare),
    ("row share", TableLockMode::RowShare),
    ("row exclusive", TableLockMode::RowExclusive),
    (
        "share update exclusive",
        TableLockMode::ShareUpdateExclusive,
    ),
    ("share row exclusive", TableLockMode::ShareRowExclusive),
    ("share", TableLockMode::Share),
    ("exclusive", TableLockMode::Exclusive),
    ("access exclusive", TableLockMode::AccessExclusive),
];

pub(super) fn try_parse(p: &mut Parser<'_>) -> Parse {
    if !eat(p, "lock") {
        return Ok(None);
    }
    eat(p, "table");
    let names = p.parse_comma_separated(|p| {
        eat(p, "only");
        let name = p.parse_object_name(false)?;
        let _ = p.consume_token(&Token::Mul);
        Ok(name)
    })?;
    let mut mode = TableLockMode::AccessExclusive;
    if eat(p, "in") {
        let Some(found) = MODES.iter().find(|(words, _)| eat(p, words)) else {
            return p.expected("a lock mode", p.peek_token());
        };
        mode = found.1;
        expect(p, "mode")?;
    }
    Ok(Some(Ddl::LockTable(LockTable {
        names,
        mode,
        no_wait: eat(p, "nowait"),
    })))
}
