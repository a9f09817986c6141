//! What an ordinary application sends, for the figure `everyday` and for the budgets.
//!
//! A cluster and PostgreSQL get the same text, through the simple query protocol. The loads of one
//! layout share a database, whose tables the first load that needs them creates. A load that
//! creates its tables as its work gets an empty database for each run.

mod database;
pub mod loads;

use std::time::Instant;

use anyhow::{Context, ensure};

pub use self::database::{Database, Layout};
use crate::figures::runs;
use crate::pgbench;

const APPLICATION: &str = include_str!("sql/application.sql");
/// In these two, `:n` stands for a number.
const ITEM: &str = include_str!("sql/item.sql");
const MIGRATION: &str = include_str!("sql/migration.sql");
const EMPTY_DATABASE: &str = "everyday_empty";
/// They fill the server's caches of plans and of the catalogue.
const WARM_UP_TRANSACTIONS: u32 = 20;

#[derive(Clone, Copy)]
pub struct Size {
    /// Of each client of pgbench.
    pub transactions: u32,
    /// pgbench's scale for its transactions.
    pub branches: u32,
    /// pgbench's scale for the load `pgbench -i`.
    pub initialised_branches: u32,
    /// The tables among which a query of the catalogue finds one.
    pub items: u32,
    pub migrations: u32,
}

/// What a load needs before it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Tables {
    /// An empty database.
    None,
    Application,
    Items,
    Pgbench,
}

#[derive(Clone, Copy)]
enum Work {
    /// One client of pgbench repeats these lines, at the server's default isolation level.
    Script(&'static [&'static str]),
    /// pgbench's own transaction, at READ COMMITTED.
    BuiltIn { clients: u32 },
    /// One operation is one migration.
    Migrations { begin: bool },
    /// `pgbench -i` is one operation.
    Initialise,
}

/// A count that each acknowledged operation must increase.
#[derive(Clone, Copy)]
struct Growth {
    count: &'static str,
    per_operation: u64,
}

impl Growth {
    const fn one(count: &'static str) -> Self {
        Self {
            count,
            per_operation: 1,
        }
    }
}

#[derive(Clone, Copy)]
pub struct Load {
    pub label: &'static str,
    /// Each client of pgbench needs about a third of a second for this many transactions.
    pub transactions: u32,
    tables: Tables,
    work: Work,
    growth: Option<Growth>,
    /// A query that returns true after a run.
    check: Option<&'static str>,
}

/// The result of a run.
#[derive(Clone, Copy)]
pub struct Timed {
    pub operations: u64,
    pub seconds: f64,
}

impl Load {
    /// Whether pgbench repeats it for [`Size::transactions`].
    pub fn is_repeated(&self) -> bool {
        self.tables != Tables::None
    }

    /// Opens the load's database on the server of `initial`.
    pub fn open(&self, initial: &Database, layout: Layout) -> anyhow::Result<Database> {
        let name = match (self.tables, layout) {
            (Tables::None, _) => EMPTY_DATABASE,
            (_, Layout::Default) => "everyday",
            (_, Layout::Spread) => "everyday_spread",
        };
        initial.open(name, layout)
    }

    /// As [`Load::open`], with the load's tables and with warm caches.
    pub fn prepare(
        &self,
        initial: &Database,
        layout: Layout,
        size: Size,
    ) -> anyhow::Result<Database> {
        let database = self.open(initial, layout)?;
        create_tables(&database, self.tables, size).context("in the setup")?;
        if self.is_repeated() {
            let warm_up = Size {
                transactions: WARM_UP_TRANSACTIONS,
                ..size
            };
            self.run(&database, warm_up)?;
        }
        Ok(database)
    }

    /// Closes the database of [`Load::prepare`], and drops it unless other loads share it.
    pub fn finish(&self, initial: &Database, database: Database) -> anyhow::Result<()> {
        drop(database);
        if self.tables == Tables::None {
            initial.run(&format!("DROP DATABASE {EMPTY_DATABASE} WITH (FORCE)"))?;
        }
        Ok(())
    }

    /// Calls `run`, and checks that the database has what it acknowledged.
    pub fn checked(
        &self,
        database: &Database,
        run: impl FnOnce() -> anyhow::Result<Timed>,
    ) -> anyhow::Result<Timed> {
        let count = || self.growth.map_or(Ok(0), |of| database.number(of.count));
        let before = count()?;
        let timed = run()?;
        let per_operation = self.growth.map_or(0, |growth| growth.per_operation);
        let expected = before + timed.operations * per_operation;
        let found = count()?;
        ensure!(
            found == expected,
            "wrong result: {found} rows are there, {expected} were acknowledged"
        );
        if let Some(query) = self.check {
            database.expect_true(query)?;
        }
        Ok(timed)
    }

    pub fn run(&self, database: &Database, size: Size) -> anyhow::Result<Timed> {
        let url = &database.socket_url();
        let length = format!("--transactions={}", size.transactions);
        match self.work {
            Work::Script(lines) => {
                let file = tempfile::NamedTempFile::new()?;
                std::fs::write(&file, lines.join("\n") + "\n")?;
                let mut command = pgbench::command()?;
                command.args(["--no-vacuum", &length, "--file"]);
                command.arg(file.path());
                command.arg(format!("--define=items={}", size.items));
                reported(&runs::output(command.arg(url))?)
            }
            Work::BuiltIn { clients } => {
                let jobs = format!("--jobs={}", clients.min(2));
                let flags = [format!("--client={clients}"), jobs, length];
                reported(&pgbench::built_in(url, "simple", &flags)?)
            }
            Work::Migrations { begin } => timed(size.migrations, || {
                let script = if begin {
                    format!("BEGIN;\n{MIGRATION}COMMIT;\n")
                } else {
                    MIGRATION.to_owned()
                };
                database.run_each(&numbered(&script, size.migrations))
            }),
            Work::Initialise => timed(1, || {
                pgbench::initialise(url, &format!("--scale={}", size.initialised_branches))
            }),
        }
    }
}

/// Creates the tables unless they exist.
fn create_tables(database: &Database, tables: Tables, size: Size) -> anyhow::Result<()> {
    let lacks = |table: &str| database.is_true(&format!("SELECT to_regclass('{table}') IS NULL"));
    match tables {
        Tables::Application if lacks("account")? => database.run_each(APPLICATION),
        Tables::Items if lacks("item_1")? => {
            let items = numbered(ITEM, size.items);
            database.run_each(&format!("BEGIN;\n{items}COMMIT;\nANALYZE pg_attribute;\n"))
        }
        Tables::Pgbench if lacks("pgbench_history")? => pgbench::initialise(
            &database.socket_url(),
            &format!("--scale={}", size.branches),
        ),
        _ => Ok(()),
    }
}

/// The script once for each number from 1 to `count`.
fn numbered(script: &str, count: u32) -> String {
    let scripts = (1..=count).map(|number| script.replace(":n", &number.to_string()));
    scripts.collect()
}

fn timed(operations: u32, work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<Timed> {
    let start = Instant::now();
    work()?;
    Ok(Timed {
        operations: operations.into(),
        seconds: start.elapsed().as_secs_f64(),
    })
}

/// The result in pgbench's output, whose rate leaves out the logins.
fn reported(output: &str) -> anyhow::Result<Timed> {
    // With a number of transactions, the line has "processed/requested".
    let operations = pgbench::reported(&output.replace('/', " "), "actually processed: ")?;
    let failed = pgbench::reported(output, "failed transactions: ")?;
    ensure!(failed == 0.0, "{failed} transactions have failed");
    Ok(Timed {
        operations: operations as u64,
        seconds: operations / pgbench::reported(output, "tps = ")?,
    })
}
