//! VACUUM and ANALYZE.

use crate::words::{Words, quote};
use kernel_base::error::Result;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Maintenance {
    pub is_vacuum: bool,
    /// True for ANALYZE, and for VACUUM with that option.
    pub analyzes: bool,
    /// For each table, a query that names it and its columns.
    pub queries: Vec<String>,
}

impl Maintenance {
    pub(super) fn parse(words: &mut Words<'_>, is_vacuum: bool) -> Result<Self> {
        let mut analyzes = !is_vacuum;
        for option in words.list()? {
            let option = option.to_ascii_lowercase();
            analyzes |= matches!(
                Vec::from_iter(option.split_whitespace())[..],
                ["analyze" | "analyse"] | ["analyze" | "analyse", "true" | "on" | "1"]
            );
        }
        for option in ["FULL", "FREEZE", "VERBOSE", "ANALYZE", "ANALYSE"] {
            analyzes |= words.eat(option) && option.starts_with("ANALY");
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
        Ok(Self {
            is_vacuum,
            analyzes,
            queries,
        })
    }
}
