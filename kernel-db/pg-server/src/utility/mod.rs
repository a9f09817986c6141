//! Statements that the connection builds from ordinary queries: COPY, cursors, PREPARE and VACUUM.

mod cursor;
mod maintenance;
mod prepare;
mod run;

pub(crate) use cursor::Cursors;
pub(crate) use run::Planned;

use kernel_base::error::Result;

use crate::copy;
use crate::session::syntax;
use crate::words::Words;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Utility {
    Copy(copy::Copy),
    Declare(cursor::Declare),
    Fetch(cursor::Fetch),
    /// `None` closes all cursors.
    Close(Option<String>),
    Prepare(prepare::Prepare),
    Execute(prepare::Execute),
    Maintenance(maintenance::Maintenance),
}

/// Parses `sql` if it is one of these statements.
pub(crate) fn parse(sql: &str) -> Result<Option<Utility>> {
    let mut words = Words::new(sql);
    let Some(first) = words.upper() else {
        return Ok(None);
    };
    let utility = match first.as_str() {
        "COPY" => Utility::Copy(copy::parse(&mut words)?),
        "DECLARE" => Utility::Declare(cursor::Declare::parse(&mut words)?),
        "FETCH" | "MOVE" => Utility::Fetch(cursor::Fetch::parse(&mut words, first == "MOVE")?),
        "CLOSE" if words.eat("ALL") => Utility::Close(None),
        "CLOSE" => Utility::Close(Some(words.identifier()?)),
        "PREPARE" if words.eat("TRANSACTION") => return Ok(None),
        "PREPARE" => Utility::Prepare(prepare::Prepare::parse(&mut words)?),
        "EXECUTE" => Utility::Execute(prepare::Execute::parse(&mut words)?),
        "VACUUM" | "ANALYZE" | "ANALYSE" => Utility::Maintenance(maintenance::Maintenance::parse(
            &mut words,
            first == "VACUUM",
        )?),
        _ => return Ok(None),
    };
    match words.next() {
        Some(extra) => Err(syntax(extra)),
        None => Ok(Some(utility)),
    }
}
