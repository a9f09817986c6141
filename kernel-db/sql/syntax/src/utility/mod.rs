//! Statements that a connection builds from ordinary queries: COPY, cursors, PREPARE, WATCH and
//! VACUUM.

pub mod copy;
mod cursor;
mod maintenance;
mod prepare;
mod standing;

use crate::words::Words;
pub use cursor::{Declare, Direction, Fetch};
use kernel_base::error::Result;
pub use maintenance::Maintenance;
pub use prepare::{Execute, Prepare};
pub use standing::{Standing, Watch};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Utility {
    Copy(copy::Copy),
    Declare(Declare),
    Fetch(Fetch),
    /// `None` closes all cursors.
    Close(Option<String>),
    Prepare(Prepare),
    Execute(Execute),
    Maintenance(Maintenance),
    Standing(Standing),
}

/// The statement that begins with the upper-case word `first`, if it is one of these.
pub(crate) fn parse(first: &str, words: &mut Words<'_>) -> Result<Option<Utility>> {
    Ok(Some(match first {
        "COPY" => Utility::Copy(copy::parse(words)?),
        "DECLARE" => Utility::Declare(Declare::parse(words)?),
        "FETCH" | "MOVE" => Utility::Fetch(Fetch::parse(words, first == "MOVE")?),
        "CLOSE" if words.eat("ALL") => Utility::Close(None),
        "CLOSE" => Utility::Close(Some(words.identifier()?)),
        "PREPARE" => Utility::Prepare(Prepare::parse(words)?),
        "EXECUTE" => Utility::Execute(Execute::parse(words)?),
        "VACUUM" | "ANALYZE" | "ANALYSE" => {
            Utility::Maintenance(Maintenance::parse(words, first == "VACUUM")?)
        }
        "WATCH" | "AWAIT" | "UNWATCH" => Utility::Standing(Standing::parse(first, words)?),
        _ => return Ok(None),
    }))
}
