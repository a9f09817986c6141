//! The sides that the user has taken.

use std::collections::{BTreeMap, BTreeSet};

use dbos_operation::{Failure, Result};
use serde::Serialize;
use serde_json::{Value, json};

use super::Request;
use crate::listing::{field, is_at_or_below, names_table};

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Take {
    Branch,
    Trunk,
}

#[derive(Default)]
pub struct Choices {
    pub combines: bool,
    tables: BTreeMap<String, Take>,
    paths: BTreeMap<String, Take>,
    otherwise: Option<Take>,
    /// The branch's changes of these tables, and at and below these paths, are left out.
    pub discarded_tables: Vec<String>,
    pub discarded_paths: BTreeSet<String>,
    /// For a merge: the paths with a conflict, which only the rules of `harmless` may resolve.
    pub unattended: BTreeSet<String>,
}

impl Choices {
    /// `conflicts` are rows of `dbos_branch.conflicts`. A path or a table without any is a mistake.
    pub fn new(request: &Request, conflicts: &[Value]) -> Result<Self> {
        let mut choices = Self {
            combines: request.combine,
            ..Self::default()
        };
        for (take, selectors) in [
            (Take::Branch, &request.take_branch),
            (Take::Trunk, &request.take_trunk),
        ] {
            for selector in selectors {
                if choices
                    .add(selector, take, conflicts)?
                    .is_some_and(|earlier| earlier != take)
                {
                    return Err(Failure::usage(format!(
                        "both sides are taken for {selector}"
                    )));
                }
            }
        }
        Ok(choices)
    }

    /// Returns the earlier choice.
    fn add(&mut self, selector: &str, take: Take, conflicts: &[Value]) -> Result<Option<Take>> {
        if selector == "all" {
            return Ok(self.otherwise.replace(take));
        }
        // The entries of a directory with a conflict may be chosen one by one.
        let mut paths = conflicts.iter().filter_map(|row| row["path"].as_str());
        if paths.any(|path| is_at_or_below(path, selector) || is_at_or_below(selector, path)) {
            let path = format!("/{}", selector.trim_matches('/'));
            return Ok(self.paths.insert(path, take));
        }
        let rows = conflicts.iter().filter(|row| row["path"].is_null());
        let table = rows
            .map(|row| field(row, "table_name"))
            .find(|name| names_table(selector, name));
        let table = table.ok_or_else(|| {
            Failure::usage(format!(
                "{selector} is no table or absolute path with a conflict"
            ))
            .hint("`dbos branch merge --dry-run` lists the conflicts")
        })?;
        Ok(self.tables.insert(table.to_owned(), take))
    }

    /// The choice for the nearest path at or above this one.
    pub fn for_path(&self, path: &str) -> Option<Take> {
        let nearest = self
            .paths
            .iter()
            .rev()
            .find(|(top, _)| is_at_or_below(path, top));
        let is_disposable = !self.unattended.is_empty() && super::harmless::is_bytecode(path);
        let chosen = nearest.map(|(_, take)| *take).or(self.otherwise);
        chosen.or(is_disposable.then_some(Take::Trunk))
    }

    pub fn discards(&self, path: &str) -> bool {
        self.discarded_paths
            .iter()
            .any(|top| is_at_or_below(path, top))
    }

    /// The argument of `dbos_take_changes`.
    pub fn for_kernel(&self, mut omitted: Value) -> Value {
        for table in &self.discarded_tables {
            omitted[table] = json!([{}]);
        }
        json!({"combine": self.combines, "take": self.tables, "otherwise": self.otherwise, "omit": omitted})
    }
}
