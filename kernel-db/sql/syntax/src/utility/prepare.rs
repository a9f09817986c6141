//! PREPARE and EXECUTE.

use crate::words::{Words, end, syntax};
use kernel_base::error::Result;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepare {
    pub name: String,
    pub types: Vec<String>,
    pub statement: String,
    /// Characters of the command before the statement.
    pub offset: u32,
}

impl Prepare {
    pub(super) fn parse(words: &mut Words<'_>) -> Result<Self> {
        let name = words.identifier()?;
        let types = words.list()?;
        words.expect("AS")?;
        let first = words.peek().ok_or_else(end)?;
        let starts = "SELECT VALUES TABLE WITH INSERT UPDATE DELETE MERGE (";
        if !starts.split(' ').any(|w| first.eq_ignore_ascii_case(w)) {
            return Err(syntax(first));
        }
        let (statement, offset) = words.rest()?;
        Ok(Self {
            name,
            types,
            statement,
            offset,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Execute {
    pub name: String,
    pub arguments: Vec<String>,
}

impl Execute {
    pub(super) fn parse(words: &mut Words<'_>) -> Result<Self> {
        Ok(Self {
            name: words.identifier()?,
            arguments: words.list()?,
        })
    }
}
