//! VACUUM and ANALYZE check their arguments and have no work to do: the state store removes old row
//! versions by itself, and the planner uses no statistics.

use kernel_base::error::{Error, Result};

use crate::backend::Outcome;
use crate::block::done;
use crate::reader::Reader;
use crate::words::{Words, quote};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Maintenance {
    is_vacuum: bool,
    /// For each table, a query that names it and its columns.
    queries: Vec<String>,
}

impl Maintenance {
    pub(super) fn parse(words: &mut Words<'_>, is_vacuum: bool) -> Result<Self> {
        words.list()?;
        for option in ["FULL", "FREEZE", "VERBOSE", "ANALYZE", "ANALYSE"] {
            words.eat(option);
        }
        let mut queries = Vec::new();
        while queries.is_empty() && words.peek().is_some() || words.eat(",") {
            let table = quote(&words.qualified_name()?, ".");
            let columns = match words.column_list()?.as_slice() {
                [] => "*".to_owned(),
                columns => quote(columns, ", "),
            };
            queries.push(format!("SELECT {columns} FROM {table}"));
        }
        Ok(Self { is_vacuum, queries })
    }
}

impl Reader {
    pub(super) async fn maintain(&mut self, maintenance: &Maintenance) -> Result<Outcome> {
        if maintenance.is_vacuum && self.in_transaction() {
            let message = "VACUUM cannot run inside a transaction block";
            return Err(Error::new("25001", message));
        }
        for query in &maintenance.queries {
            self.plan_generated(query).await?;
        }
        let tag = if maintenance.is_vacuum {
            "VACUUM"
        } else {
            "ANALYZE"
        };
        Ok(done(tag, None))
    }
}
