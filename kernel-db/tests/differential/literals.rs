//! A statement ends the same way with a template as with its own plan.
//!
//! Two databases run every statement of the differential scripts, the sqllogictest files and the
//! random generator. Rows, their order, notices, and errors with their positions must be equal.

use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;

use kernel_db::sql::literals::Templates;
use kernel_db::sql::prepare::Prepared;
use kernel_db::sql::testing::Database;

use crate::{random, script};

const TEMPLATES_MAX: NonZeroUsize = NonZeroUsize::new(1000).unwrap();

struct Both {
    own: Database,
    shared: Database,
    templates: Templates<Prepared>,
    /// The statements that have run with a template.
    lifted: usize,
}

impl Both {
    fn new() -> Self {
        let database = || Database::empty(5_000_000, 1_700_000_000_000_000);
        Self {
            own: database(),
            shared: database(),
            templates: Templates::new(TEMPLATES_MAX),
            lifted: 0,
        }
    }

    fn run(&mut self, sql: &str) {
        let catalog = Arc::clone(&self.shared.catalog);
        let mut get = || {
            self.templates
                .get((&catalog, catalog.scope()), sql, |_, _, plan| plan)
        };
        // A text gets its template when it comes for the second time.
        let outcome = match get().or_else(get) {
            Some((plan, params)) => {
                self.lifted += 1;
                self.shared.run_prepared(plan, &params)
            }
            None => self.shared.run_one(sql, &[]),
        };
        // This database runs a plan in the catalogue that it was made in, where a gateway carries it
        // to the newest one.
        if !catalog.is_same(&self.shared.catalog) {
            self.templates = Templates::new(TEMPLATES_MAX);
        }
        // As text, because NaN differs from itself.
        let expected = self.own.run_one(sql, &[]);
        assert_eq!(format!("{outcome:?}"), format!("{expected:?}"), "{sql}");
    }
}

/// Runs statements on new databases, and returns how many had a template.
fn compare(statements: impl IntoIterator<Item = String>) -> usize {
    let mut both = Both::new();
    statements.into_iter().for_each(|sql| both.run(&sql));
    let catalog = Arc::clone(&both.own.catalog);
    for table in catalog.tables() {
        both.run(&format!("TABLE \"{}\".\"{}\"", table.schema, table.name));
    }
    both.lifted
}

#[test]
fn templates_agree_on_the_scripts() {
    let scripts = script::all("sql").into_iter();
    let lifted: usize = scripts
        .map(|own| compare(own.statements.into_iter().map(|s| s.sql)))
        .sum();
    assert!(lifted >= 500, "only {lifted} statements had a template");
}

#[test]
fn templates_agree_on_the_sqllogictest_files() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("sql/tests/slt");
    let statement = |record: &str| {
        let is_header = |line: &&str| line.starts_with("statement") || line.starts_with("query");
        let lines = record.lines().skip_while(|line| !is_header(line)).skip(1);
        lines
            .take_while(|line| *line != "----")
            .collect::<Vec<_>>()
            .join("\n")
    };
    let mut lifted = 0;
    for file in std::fs::read_dir(folder).unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        lifted += compare(
            text.split("\n\n")
                .map(statement)
                .filter(|sql| !sql.is_empty()),
        );
    }
    assert!(lifted >= 30, "only {lifted} statements had a template");
}

#[test]
fn templates_agree_on_random_statements() {
    for seed in 0..3 {
        let mut generator = random::Generator::new(seed);
        let mut statements: Vec<String> = generator.setup().into_iter().collect();
        statements.extend((0..1000).map(|_| generator.statement()));
        let lifted = compare(statements);
        assert!(lifted >= 100, "only {lifted} statements had a template");
    }
}
