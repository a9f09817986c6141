//! Finds the definitions of earlier releases whose meaning depends on the session, or has changed.

use std::sync::Arc;

use kernel_base::error::Result;
use kernel_sql_engine::bind::constants::{self, Edit};
use kernel_sql_engine::bind::{self, Definition};
use kernel_sql_engine::catalog::{Catalog, Dependencies, Index, Object, Table};
use kernel_sql_types::DataType;
use kernel_sql_types::admin::{Problem, ProblemKind};

/// Collects the literals that the settings of their database do not fix.
struct Unfixed(Vec<String>);

impl Edit for Unfixed {
    fn may_change(&self, literal: &str) -> bool {
        constants::may_be_time(literal)
    }

    fn change(&mut self, catalog: &Catalog, literal: &str, of: DataType) -> Result<Option<String>> {
        if constants::depends_on_session(catalog, literal, of)
            && constants::read(catalog, literal, of, None).is_err()
        {
            self.0.push(literal.to_owned());
        }
        Ok(None)
    }
}

fn problem(kind: ProblemKind, constraint: String, detail: String) -> Problem {
    Problem {
        kind,
        constraint,
        detail,
        row: None,
    }
}

/// `catalog` must be scoped to the object's database.
pub(super) fn problems(catalog: &Arc<Catalog>, object: &Object) -> Result<Vec<Problem>> {
    let _settings = constants::enter_database_settings(catalog);
    let mut found = Vec::new();
    constants::definitions(&mut object.clone(), &mut |name, text, place| {
        let mut unfixed = Unfixed(Vec::new());
        constants::rewrite(catalog, text, place, &mut unfixed)?;
        for literal in unfixed.0 {
            let detail = format!("The value of '{literal}' depends on the session.");
            found.push(problem(ProblemKind::UnfixedConstant, name.clone(), detail));
        }
        Ok(())
    })?;
    if let Some(table) = object.as_table() {
        for name in mutable_expressions(catalog, table) {
            let detail = "Its value depends on the settings of the session that writes the row.";
            found.push(problem(ProblemKind::NotImmutable, name, detail.to_owned()));
        }
        for index in table
            .indexes
            .iter()
            .filter(|index| is_outdated(catalog, table, index))
        {
            let detail = "An earlier release has computed its expressions otherwise. REINDEX it.";
            let name = format!("index {}", index.name);
            found.push(problem(ProblemKind::OutdatedIndex, name, detail.to_owned()));
        }
    }
    Ok(found)
}

fn is_outdated(catalog: &Arc<Catalog>, table: &Table, index: &Index) -> bool {
    let keys = index.columns.iter().flat_map(|key| &key.expression);
    let is_affected = |text: &String| {
        let bind = || bind::bind_definition(catalog, table, text, None, "");
        index.is_outdated(&Dependencies::record(catalog, bind).1)
    };
    keys.chain(&index.predicate).any(is_affected)
}

/// The indexes and generated columns that could not be created today.
fn mutable_expressions(catalog: &Arc<Catalog>, table: &Table) -> Vec<String> {
    let bind = |text: &String| bind::bind_definition(catalog, table, text, None, "").ok();
    let prints_zone = |bound: Definition| bound.printing.zone;
    let indexes = table.indexes.iter().filter(|index| {
        let keys = index.columns.iter().flat_map(|key| &key.expression);
        let texts = keys.chain(&index.predicate);
        texts.filter_map(bind).any(prints_zone)
    });
    let columns = table.columns.iter().filter(|column| {
        let mut bound = column.generated.iter().filter_map(bind);
        bound.any(|bound| bound.printing.zone || bound.printing.intervals)
    });
    let indexes = indexes.map(|index| format!("index {}", index.name));
    let columns = columns.map(|column| format!("column {}", column.name));
    indexes.chain(columns).collect()
}
