//! A table with a chosen set of rules, and seeded statements that meet each of them.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// A row with a body of this size exceeds the quota, whatever the table holds.
const HUGE_BYTES: usize = 3 << 20;
/// A row with a body of this size may replace another one unseen.
const LARGE_BYTES: usize = 20_000;
/// More than two batches of COPY.
const BULK_ROWS: i32 = 2100;
pub const COLUMNS: &str = "g, k, parent, code, n, step, body";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    NotNull,
    Check,
    Unique,
    ForeignKey,
    Capture,
    Policy,
    Quota,
}

impl Rule {
    fn definition(self) -> &'static str {
        match self {
            Self::NotNull => "ALTER TABLE item ALTER n SET NOT NULL",
            Self::Check => "ALTER TABLE item ADD CONSTRAINT positive CHECK (n >= 0)",
            Self::Unique => "ALTER TABLE item ADD CONSTRAINT one_code UNIQUE (g, code)",
            Self::ForeignKey => "ALTER TABLE item ADD FOREIGN KEY (g, parent) REFERENCES parent",
            Self::Capture => "ALTER TABLE item SET (dbos.provenance = 'write_data')",
            Self::Policy => {
                "ALTER TABLE item ENABLE ROW LEVEL SECURITY;
                 CREATE POLICY small ON item USING (true) WITH CHECK (n IS DISTINCT FROM 99)"
            }
            Self::Quota => "ALTER TABLE item OWNER TO payer",
        }
    }
}

/// Creates the tables in the current schema.
pub fn tables(rules: &[Rule]) -> String {
    let definitions: Vec<_> = rules.iter().map(|rule| rule.definition()).collect();
    format!(
        "CREATE TABLE parent (g int, k int, PRIMARY KEY (g, k));
         CREATE TABLE item (g int, k int, parent int, code int, n int, step int, body text,
                            PRIMARY KEY (g, k));
         INSERT INTO parent SELECT g, k FROM generate_series(0, 2) g, generate_series(0, 2) k;
         GRANT ALL ON parent, item TO writer; {}",
        definitions.join("; ")
    )
}

#[derive(Clone)]
pub struct Row {
    g: i32,
    k: i32,
    parent: i32,
    code: i32,
    n: Option<i32>,
    step: i32,
    body_bytes: usize,
}

impl Row {
    fn fields(&self, null: &str, body: &str) -> String {
        let Self {
            g,
            k,
            parent,
            code,
            step,
            ..
        } = self;
        let n = self.n.map_or(null.to_owned(), |n| n.to_string());
        format!("{g},{k},{parent},{code},{n},{step},{body}")
    }

    fn values(&self) -> String {
        let body = format!("repeat('x', {})", self.body_bytes);
        format!("({})", self.fields("NULL", &body))
    }

    pub fn csv(&self) -> String {
        self.fields("", &"x".repeat(self.body_bytes)) + "\n"
    }

    /// Makes the row break a rule.
    fn break_rule(&mut self, rule: Rule) {
        match rule {
            Rule::NotNull => self.n = None,
            Rule::Check => self.n = Some(-1),
            Rule::Unique => self.code = 0,
            Rule::ForeignKey => self.parent = 7,
            Rule::Capture => {}
            Rule::Policy => self.n = Some(99),
            Rule::Quota => self.body_bytes = HUGE_BYTES,
        }
    }
}

pub enum Step {
    Insert(Vec<Row>),
    Other(String),
}

impl Step {
    /// Whether it inserts many valid rows, and then one that breaks a rule.
    pub fn is_refused_load(&self) -> bool {
        matches!(self, Self::Insert(rows) if rows.len() > BULK_ROWS as usize)
    }

    pub fn sql(&self) -> String {
        match self {
            Self::Insert(rows) => {
                let values: Vec<_> = rows.iter().map(Row::values).collect();
                format!("INSERT INTO item VALUES {}", values.join(", "))
            }
            Self::Other(sql) => sql.clone(),
        }
    }
}

fn valid_row(g: i32, k: i32, step: i32) -> Row {
    Row {
        g,
        k,
        parent: 0,
        code: k,
        n: Some(1),
        step,
        body_bytes: 1,
    }
}

fn assignments(row: &Row) -> String {
    let Row {
        parent,
        code,
        step,
        body_bytes,
        ..
    } = row;
    let n = row.n.map_or("NULL".to_owned(), |n| n.to_string());
    format!(
        "parent = {parent}, code = {code}, n = {n}, step = {step}, body = repeat('x', {body_bytes})"
    )
}

fn upsert(row: &Row) -> Step {
    let taken =
        ["parent", "code", "n", "step", "body"].map(|name| format!("{name} = excluded.{name}"));
    Step::Other(format!(
        "INSERT INTO item VALUES {} ON CONFLICT (g, k) DO UPDATE SET {}",
        row.values(),
        taken.join(", ")
    ))
}

fn update(row: &Row) -> Step {
    let Row { g, k, .. } = row;
    Step::Other(format!(
        "UPDATE item SET {} WHERE g = {g} AND k = {k}",
        assignments(row)
    ))
}

/// Each step writes its number into its rows, because a merge leaves out a row that is unchanged.
fn random_step(step: i32, random: &mut StdRng) -> Step {
    let g = random.random_range(0..3);
    let k = random.random_range(2..8);
    let mut row = valid_row(g, k, step);
    row.parent = random.random_range(0..3);
    row.code = random.random_range(2..12);
    if random.random_bool(0.2) {
        row.body_bytes = LARGE_BYTES;
    }
    let one = format!("g = {g} AND k = {k}");
    Step::Other(match random.random_range(0..10) {
        0 | 1 => return Step::Insert(vec![row]),
        2 => return Step::Insert(vec![valid_row((g + 1) % 3, k, step), row]),
        3 | 4 => return upsert(&row),
        5 => return update(&row),
        6 => format!("UPDATE item SET n = n + 1, step = {step} WHERE k BETWEEN 2 AND {k}"),
        7 => format!("UPDATE item SET k = {}, step = {step} WHERE {one}", k + 1),
        8 => format!("DELETE FROM item WHERE {one}"),
        _ => format!(
            "DELETE FROM parent WHERE g = {g} AND k = {}",
            row.parent.max(1)
        ),
    })
}

/// Every form of write breaks each of `rules` once. Random steps follow.
pub fn steps(seed: u64, rules: &[Rule]) -> Vec<Step> {
    let mut steps = vec![Step::Insert(vec![valid_row(0, 0, 0), valid_row(0, 1, 0)])];
    let bulk = || (0..BULK_ROWS).map(|k| valid_row(k % 3, 100 + k, 0));
    for rule in rules.iter().filter(|rule| **rule != Rule::Capture) {
        let broken = |k| {
            let mut row = valid_row(0, k, 0);
            row.break_rule(*rule);
            row
        };
        steps.push(Step::Insert(vec![broken(50)]));
        steps.push(update(&broken(1)));
        steps.push(upsert(&broken(1)));
        steps.push(Step::Insert(bulk().chain([broken(51)]).collect()));
    }
    let mut random = StdRng::seed_from_u64(seed);
    steps.extend((1..=40).map(|step| random_step(step, &mut random)));
    steps.push(Step::Insert(bulk().collect()));
    steps
}
