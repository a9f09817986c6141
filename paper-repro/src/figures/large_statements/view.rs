//! The table, the summary and the plot of `large-statements`.

use super::peek::SHORT_QUEUE;
use super::probes::{FAILOVERS, READ_WAIT, REQUESTS_PER_ROW, WRITE_WAIT};
use super::{DBOS, PEEK_X, RENAME_X, SIZE_STEP};
use crate::bulk::Operation;
use crate::bulk::operations::COMPARED;
use crate::figures::data::{At, Data, bars, highest};
use crate::figures::runs::POSTGRES;
use crate::figures::view::{cell, pair, times};
use crate::figures::{Table, View, number, ranged, rounded};
use crate::plan::BASE;
use crate::plot::{Panel, Series};
use crate::record::{Metric, Spread, Status};

const GROWTH: u32 = 10;
const CASES_PER_PANEL: usize = 3;

/// The size and the operation at `x`, if PostgreSQL runs it too.
fn compared(x: f64) -> Option<(u32, Operation)> {
    let index = x as u32 % SIZE_STEP;
    (x < RENAME_X).then(|| (x as u32 - index, COMPARED[index as usize]))
}

fn divided(seconds: Option<Spread>, divisor: Option<Spread>) -> Option<Spread> {
    Some(seconds?.times(1.0 / divisor?.median))
}

fn ratio(data: &Data<'_>, at: At<'_>) -> Option<Spread> {
    if at.1 == PEEK_X {
        return divided(data.value(at), data.get(at, Metric::Named(SHORT_QUEUE)));
    }
    data.ratio(at, (POSTGRES, at.1))
}

/// The time divided by that of a tenth of the rows.
fn growth(data: &Data<'_>, (series, x): At<'_>) -> Option<Spread> {
    let (size, _) = compared(x)?;
    let smaller = x - f64::from(size - size / GROWTH);
    divided(data.value((series, x)), data.value((series, smaller)))
}

/// The highest value of a measure in any repeat.
fn worst(data: &Data<'_>, at: At<'_>, measure: &'static str) -> Option<Spread> {
    Some(Spread::exactly(data.get(at, Metric::Named(measure))?.max))
}

/// Failed operations and failed probes, in all repeats.
fn failures(data: &Data<'_>, (series, x): At<'_>) -> u64 {
    let mut failures = 0;
    for record in data.results.records.iter().filter(|r| r.is_of(series, x)) {
        failures += u64::from(matches!(record.status, Status::Failed(_)));
        failures += record.rows.iter().map(|row| row.errors).sum::<u64>();
    }
    failures
}

fn row(data: &Data<'_>, at: At<'_>, label: String) -> Vec<String> {
    let peer = (POSTGRES, at.1);
    let short_queue = data.get(at, Metric::Named(SHORT_QUEUE));
    let waits = |measure| pair(worst(data, at, measure), worst(data, peer, measure));
    vec![
        label,
        pair(data.value(at), data.value(peer).or(short_queue)),
        ratio(data, at).map_or("–".into(), |ratio| ranged(ratio, "×")),
        times(growth(data, at)).unwrap_or("–".into()),
        waits(READ_WAIT),
        waits(WRITE_WAIT),
        failures(data, at).to_string(),
        cell(worst(data, at, FAILOVERS)),
        cell(data.get(at, Metric::Named(REQUESTS_PER_ROW))),
    ]
}

/// The longest wait of a probe that the operation at `at` need not lock out.
fn needless_wait(data: &Data<'_>, at: At<'_>) -> Option<Spread> {
    let (_, operation) = compared(at.1)?;
    let probes = [(operation.read, READ_WAIT), (operation.write, WRITE_WAIT)];
    let free = probes
        .into_iter()
        .filter(|(probe, _)| probe.is_some_and(|p| !p.is_locked_out));
    highest(free.map(|(_, measure)| worst(data, at, measure)))
}

/// One series at one size. `cases` has the x of each operation.
fn summary(data: &Data<'_>, series: &str, cases: &[f64]) -> Option<String> {
    let (size, _) = compared(*cases.first()?)?;
    let all = || cases.iter().map(|x| (series, *x));
    let ratios: Vec<Spread> = all().filter_map(|at| ratio(data, at)).collect();
    let worst_ratio = times(highest(ratios.iter().copied().map(Some)))?;
    let logarithms = ratios.iter().map(|ratio| ratio.median.ln());
    let mean = (logarithms.sum::<f64>() / ratios.len() as f64).exp();
    let wait = highest(all().filter_map(|at| needless_wait(data, at)).map(Some));
    Some(format!(
        "At {} rows, {series} takes {} × PostgreSQL's time in the geometric mean of {} operations, \
         and {worst_ratio} in the worst. Where the operation need not lock a probe out, the \
         longest wait is {} s. Failed operations and probes: {}.",
        number(size.into()),
        rounded(mean),
        ratios.len(),
        cell(wait),
        all().map(|at| failures(data, at)).sum::<u64>(),
    ))
}

fn panels(data: &Data<'_>, cases: &[(f64, String)]) -> Vec<Panel> {
    let series = data.results.series().into_iter().map(|name| {
        let numbered = (0..).map(f64::from).zip(cases);
        let points = numbered.filter_map(|(place, (x, _))| Some((place, data.value((name, *x))?)));
        Series {
            name: name.into(),
            points: points.collect(),
        }
    });
    let labels = cases.iter().map(|(_, label)| label.replace(", ", "\n"));
    let labels: Vec<String> = labels.collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    bars(&labels, "seconds", series.collect()).split(CASES_PER_PANEL)
}

pub fn view(data: &Data<'_>) -> View {
    let cases = data.labels();
    let xs: Vec<f64> = cases.iter().map(|(x, _)| *x).collect();
    let size = |x: &f64| compared(*x).map(|(size, _)| size);
    let mut rows = Vec::new();
    let mut summaries = Vec::new();
    for series in data.results.series() {
        let Some(suffix @ ("" | BASE)) = series.strip_prefix(DBOS) else {
            continue;
        };
        for (x, label) in &cases {
            rows.push(row(data, (series, *x), format!("{label}{suffix}")));
        }
        let sizes = xs.chunk_by(|a, b| size(a) == size(b));
        summaries.extend(sizes.filter_map(|cases| summary(data, series, cases)));
    }
    let head = vec![
        "Operation, rows",
        "Seconds (compared with)",
        "Ratio",
        "Against a tenth of the rows",
        "Longest read, s",
        "Longest write, s",
        "Failures",
        "Failovers",
        "Requests per row",
    ];
    View {
        summary: (!summaries.is_empty()).then(|| summaries.join(" ")),
        panels: panels(data, &cases),
        table: Some(Table { head, rows }),
        ..View::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Record;
    use crate::record::tests::{record, results};

    fn run(series: &str, size: u32, label: &str, seconds: f64, write_wait: f64) -> Record {
        let index = COMPARED.iter().position(|of| of.label == label).unwrap();
        let mut run = record(series, f64::from(size + index as u32), 1, seconds, 1);
        run.label = label.into();
        run.rows[0].measures = vec![(READ_WAIT.into(), 0.01), (WRITE_WAIT.into(), write_wait)];
        run
    }

    fn view_of(records: Vec<Record>) -> View {
        let results = &results(records);
        view(&Data { results, cores: 2 })
    }

    #[test]
    fn the_summary_divides_by_short_times_and_leaves_out_the_waits_that_postgres_has_too() {
        let mut failed = run(DBOS, 2000, "DELETE", 0.0, 0.0);
        failed.status = Status::Failed("timed out".into());
        let mut update = run(DBOS, 2000, "UPDATE", 2.0, 0.5);
        update.rows[0].errors = 2;
        let view = view_of(vec![
            update,
            run(POSTGRES, 2000, "UPDATE", 0.01, 0.0),
            run(DBOS, 2000, "TRUNCATE", 2.0, 9.0),
            run(POSTGRES, 2000, "TRUNCATE", 1.0, 1.0),
            failed,
        ]);
        let summary = view.summary.unwrap();
        for part in [
            "At 2,000 rows, DBOS takes 20",
            "mean of 2 operations, and 200 × in the worst",
            "wait is 0.50 s",
            "probes: 3.",
        ] {
            assert!(summary.contains(part), "{summary}");
        }
    }

    #[test]
    fn a_size_is_divided_by_the_same_operation_on_a_tenth_of_the_rows() {
        let view = view_of(vec![
            run(DBOS, 2000, "UPDATE", 2.0, 0.0),
            run(DBOS, 20_000, "UPDATE", 24.0, 0.0),
            run(DBOS, 20_000, "DELETE", 1.0, 0.0),
        ]);
        let rows = view.table.unwrap().rows;
        let growth: Vec<&str> = rows.iter().map(|row| row[3].as_str()).collect();
        assert_eq!(growth, ["–", "12 ×", "–"]);
    }
}
