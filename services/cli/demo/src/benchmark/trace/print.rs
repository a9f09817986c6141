//! Prints the outcomes of a trace's policies. `table` is the table that keeps their rows, if any.

use bench::trace::Outcome;
use cli_console::output::Rows;
use dbos_operation::Result;
use dbos_text::escape;
use serde_json::json;

/// The label of a row, and its cell for one policy.
type Measure = (&'static str, fn(&Outcome) -> String);

const MEASURES: [Measure; 8] = [
    ("mean wait, s", |of| format!("{:.0}", of.mean_wait_s)),
    ("p50 wait, s", |of| of.p50_wait_s.to_string()),
    ("p90 wait, s", |of| of.p90_wait_s.to_string()),
    ("p99 wait, s", |of| of.p99_wait_s.to_string()),
    ("longest wait, s", |of| of.max_wait_s.to_string()),
    ("utilisation, %", |of| {
        format!("{:.1}", of.utilisation * 100.0)
    }),
    ("mean bounded slowdown", |of| {
        format!("{:.1}", of.bounded_slowdown)
    }),
    ("the same by third", |of| {
        format!("{:.1?}", of.bounded_slowdown_by_third)
    }),
];

pub fn json_lines(trace: &str, outcomes: &[Outcome], table: Option<&str>) {
    for outcome in outcomes {
        let mut line = json!(outcome);
        line["trace"] = json!(trace);
        line["table"] = json!(table);
        println!("{line}");
    }
}

/// A table with one column for each policy. There is at least one outcome.
pub fn comparison(trace: &str, outcomes: &[Outcome], table: Option<&str>) -> Result<()> {
    let Outcome {
        jobs,
        cpus,
        skipped,
        settings,
        ..
    } = &outcomes[0];
    let times = if settings.exact {
        "true run times"
    } else {
        "users' estimates"
    };
    let trace = escape::line(trace);
    println!("{trace}: {jobs} jobs on {cpus} processors, with {times}; {skipped} records skipped");
    let mut rows = Rows::default();
    rows.columns.push("policy".into());
    rows.columns
        .extend(outcomes.iter().map(|of| of.settings.policy.clone()));
    for (label, cell) in MEASURES {
        let cells = std::iter::once(label.to_owned()).chain(outcomes.iter().map(cell));
        rows.rows.push(cells.map(Some).collect());
    }
    rows.print(false)?;
    if let Some(table) = table {
        println!("the table {table} has one row for each job and policy");
    }
    Ok(())
}
