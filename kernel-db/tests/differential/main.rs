//! The same statements on the kernel's SQL and on a real PostgreSQL must end the same way: same rows (in order where the
//! statement orders them), same column names, same number of rows touched, or an error of the same SQLSTATE.
//!
//! Statements come from `sql/*.sql` (written by hand) and from a seeded generator. PostgreSQL 15 is started privately and
//! removed afterwards; a missing one fails these tests. The kernel's side is one partition over a store in memory, or a node.
//!
//! A hand-written statement after a line `-- differs: reason` is run on both sides but not compared; if the two agree
//! after all, that is an error too, so that no reason outlives its cause.
//!
//! The environment variable `SCRIPT` selects the scripts whose names start with its value.

mod access;
mod kernel;
mod literals;
mod namespace;
mod outcome;
mod positions;
mod postgres;
mod random;
mod refusals;
mod routines;
mod script;
mod server;
mod session;
mod utility;
mod writes;

use kernel::Kernel;
use outcome::Outcome;
use postgres::Postgres;
use server::Server;

/// Differences printed before a test gives up.
const SHOWN_MAX: usize = 40;

/// The kernel, one way or another.
trait Side {
    /// An empty database.
    fn reset(&mut self);
    /// Runs one statement as a transaction of its own.
    fn run(&mut self, sql: &str) -> Outcome;
}

/// Another configuration of the kernel. PostgreSQL runs a statement once for all of them.
struct Variant {
    name: &'static str,
    kernel: Box<dyn Side>,
}

/// Runs statements on both sides and collects what differs.
struct Pair {
    kernel: Box<dyn Side>,
    variants: Vec<Variant>,
    postgres: Postgres,
    statements: usize,
    differences: Vec<String>,
}

impl Pair {
    fn new(kernel: impl Side + 'static) -> Self {
        Self {
            kernel: Box::new(kernel),
            variants: Vec::new(),
            postgres: Postgres::start(),
            statements: 0,
            differences: Vec::new(),
        }
    }

    fn with_variant(mut self, name: &'static str, kernel: impl Side + 'static) -> Self {
        self.variants.push(Variant {
            name,
            kernel: Box::new(kernel),
        });
        self
    }

    /// An empty database on both sides.
    fn reset(&mut self) {
        self.kernel.reset();
        for variant in &mut self.variants {
            variant.kernel.reset();
        }
        self.postgres.reset();
    }

    fn run(&mut self, from: &str, sql: &str, differs: Option<&str>) {
        self.statements += 1;
        let ordered = outcome::is_ordered(sql);
        let mut outcomes = vec![(from.to_owned(), self.kernel.run(sql))];
        for variant in &mut self.variants {
            outcomes.push((format!("{from}, {}", variant.name), variant.kernel.run(sql)));
        }
        let postgres = self.postgres.run(sql).normalised(ordered);
        for (from, kernel) in outcomes {
            self.compare(&from, sql, &kernel.normalised(ordered), &postgres, differs);
        }
    }

    fn compare(
        &mut self,
        from: &str,
        sql: &str,
        kernel: &Outcome,
        postgres: &Outcome,
        differs: Option<&str>,
    ) {
        match (kernel == postgres, differs) {
            (true, None) | (false, Some(_)) => {}
            (true, Some(reason)) => self
                .differences
                .push(format!("{from}: {sql}\n  no longer differs: {reason}")),
            (false, None) => {
                let text =
                    format!("{from}: {sql}\n  kernel:     {kernel}\n  PostgreSQL: {postgres}");
                self.differences.push(text);
            }
        }
    }

    fn run_all(&mut self, name: &str, statements: &[script::Statement]) {
        for statement in statements {
            let from = format!("{name}:{}", statement.line);
            self.run(&from, &statement.sql, statement.differs.as_deref());
        }
    }

    fn finish(self, at_least: usize) {
        let count = self.differences.len();
        let shown = self
            .differences
            .iter()
            .take(SHOWN_MAX)
            .cloned()
            .collect::<Vec<_>>()
            .join("\n");
        assert!(
            count == 0,
            "{count} of {} statements differ:\n{shown}",
            self.statements
        );
        assert!(
            self.statements >= at_least,
            "only {} statements ran",
            self.statements
        );
    }
}

fn with_row_and_batch_plans() -> Pair {
    Pair::new(Kernel::new()).with_variant("with batch plans", Kernel::with_batches())
}

#[test]
fn hand_written_statements_before_p_end_as_on_postgresql() {
    hand_written(|name| name < "p", false);
}

#[test]
fn hand_written_statements_from_p_end_as_on_postgresql() {
    hand_written(|name| name >= "p", false);
}

#[test]
#[ignore = "long tier"]
fn long_hand_written_statements_end_as_on_postgresql() {
    hand_written(|_| true, true);
}

/// Runs the chosen scripts in this process, and through a node's sockets, gateway, log and state
/// store in both layouts.
fn hand_written(is_chosen: fn(&str) -> bool, is_long: bool) {
    let mut pair = with_row_and_batch_plans()
        .with_variant("in a home", Server::start_in_home(4))
        .with_variant("over four partitions", Server::start(4));
    if is_long {
        pair = pair.with_variant("over one partition", Server::start(1));
    }
    let scripts = script::all("sql").into_iter();
    for script in scripts.filter(|s| is_chosen(&s.name)) {
        pair.reset();
        pair.run_all(&script.name, &script.statements);
    }
    pair.finish(if std::env::var("SCRIPT").is_ok() {
        0
    } else {
        500
    });
}

#[test]
fn random_statements_end_as_on_postgresql_with_row_and_batch_plans() {
    random(3);
}

#[test]
#[ignore = "long tier"]
fn long_random_statements_end_as_on_postgresql_with_row_and_batch_plans() {
    random(10);
}

fn random(seeds: usize) {
    let mut pair = with_row_and_batch_plans();
    // A database for each thousand statements, so that one difference does not blur all that follows.
    for seed in 0..seeds as u64 {
        pair.reset();
        let mut generator = random::Generator::new(seed);
        for sql in generator.setup() {
            pair.run(&format!("seed {seed}"), &sql, None);
        }
        for number in 0..1000 {
            let sql = generator.statement();
            pair.run(&format!("seed {seed}, statement {number}"), &sql, None);
        }
    }
    pair.finish(1000 * seeds);
}

#[test]
fn a_difference_is_found() {
    let one = Outcome::rows(vec!["a".into()], vec![vec![Some("1".into())], vec![None]]);
    let other = Outcome::rows(vec!["a".into()], vec![vec![None], vec![Some("1".into())]]);
    assert_eq!(
        one.clone().normalised(false),
        other.clone().normalised(false)
    );
    assert_ne!(one.clone().normalised(true), other.normalised(true));
    assert_ne!(
        one.normalised(false),
        Outcome::error("22012", "").normalised(false)
    );
    assert_ne!(Outcome::Touched(1), Outcome::Touched(2));
}
