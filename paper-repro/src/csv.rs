//! Records as CSV files, one an experiment.

use anyhow::{Context, bail};
use bench::{Latency, Processors, Thread};
use serde::Deserialize;

use crate::plan::Experiment;
use crate::record::{Cache, Record, Results, Row, Status, Timed};

const HEADER: &str = "series,x,label,repeat,status,count,errors,value,unit,p50_us,p95_us,p99_us,p999_us,max_us,start_delay_p99_us,\
                      fdatasync_before_us,fdatasync_after_us,fdatasync_p99_before_us,fdatasync_p99_after_us,hits,hit_p50_us,hit_p99_us,misses,miss_p50_us,miss_p99_us,\
                      processors_busy,processors_stolen,processors_us_per_operation,memory_mib,measures,version";

/// One line per run, or per moment of a time line; first of attempts whose runs were done again.
pub fn text(experiment: &Experiment, results: &Results) -> anyhow::Result<String> {
    let mut writer = ::csv::Writer::from_writer(Vec::new());
    writer.write_record(HEADER.split(','))?;
    for record in results.before.iter().chain(&results.records) {
        for row in &record.rows {
            writer.write_record(fields(record, row, experiment.figure.unit))?;
        }
    }
    Ok(String::from_utf8(writer.into_inner()?)?)
}

/// The texts of `values`, or as many empty ones.
fn optional<T: ToString, const N: usize>(values: Option<[T; N]>) -> [String; N] {
    values.map_or([const { String::new() }; N], |values| {
        values.map(|value| value.to_string())
    })
}

/// In the order of [`HEADER`].
fn fields(record: &Record, row: &Row, unit: &str) -> Vec<String> {
    let status = record.status.text();
    let mut fields = vec![
        record.series.clone(),
        row.x.to_string(),
        record.label.clone(),
    ];
    fields.extend([record.repeat.to_string(), status.replace('\n', " ")]);
    fields.extend([row.count, row.errors].map(|count| count.to_string()));
    fields.extend([format!("{:.3}", row.value), unit.into()]);
    fields.extend(optional(
        row.latency.map(|l| [l.p50, l.p95, l.p99, l.p999, l.max]),
    ));
    fields.extend(optional(row.start_delay_p99.map(|us| [us])));
    for times in [row.fdatasync, row.fdatasync_p99] {
        fields.extend(optional(times.map(<[u64; 2]>::from)));
    }
    let cache = row.cache.unwrap_or_default();
    let us = |ns: u64| format!("{:.3}", ns as f64 / 1e3);
    for timed in [cache.hits, cache.misses] {
        fields.extend(optional(
            timed.map(|of| [of.count.to_string(), us(of.p50_ns), us(of.p99_ns)]),
        ));
    }
    let processors = row.processors.as_ref();
    fields.extend(optional(processors.map(|p| {
        [
            format!("{:.2}", p.busy),
            format!("{:.2}", p.stolen),
            p.to_string(),
        ]
    })));
    fields.extend([
        format_named(&row.memory, 1),
        format_named(&row.measures, 6),
        record.version.clone(),
    ]);
    fields
}

/// As "rows 2.5, state files 1.0".
fn format_named(values: &[(String, f64)], decimals: usize) -> String {
    let part = |(name, value): &(String, f64)| format!("{name} {value:.decimals$}");
    values.iter().map(part).collect::<Vec<_>>().join(", ")
}

/// The inverse of [`format_named`].
fn parse_named(column: &str, text: &str) -> anyhow::Result<Vec<(String, f64)>> {
    let part = |part: &str| -> Option<(String, f64)> {
        let (name, value) = part.rsplit_once(' ')?;
        Some((name.into(), value.parse().ok()?))
    };
    let values: Option<Vec<_>> = text.split_terminator(", ").map(part).collect();
    values.with_context(|| format!("invalid {column} {text:?}"))
}

/// The columns that [`records`] reads.
#[derive(Deserialize)]
struct Line {
    series: String,
    x: f64,
    label: String,
    repeat: u32,
    status: String,
    count: u64,
    errors: u64,
    value: f64,
    p50_us: Option<u64>,
    p95_us: Option<u64>,
    p99_us: Option<u64>,
    p999_us: Option<u64>,
    max_us: Option<u64>,
    start_delay_p99_us: Option<u64>,
    fdatasync_before_us: Option<u64>,
    fdatasync_after_us: Option<u64>,
    fdatasync_p99_before_us: Option<u64>,
    fdatasync_p99_after_us: Option<u64>,
    hits: Option<u64>,
    hit_p50_us: Option<f64>,
    hit_p99_us: Option<f64>,
    misses: Option<u64>,
    miss_p50_us: Option<f64>,
    miss_p99_us: Option<f64>,
    processors_busy: Option<f64>,
    processors_stolen: Option<f64>,
    processors_us_per_operation: String,
    memory_mib: String,
    #[serde(default)]
    measures: String,
    version: String,
}

/// The inverse of [`text`]. The records have no wake-ups, waits, durations or error texts: a
/// report takes those from [`crate::run_info`].
pub fn records(experiment: &Experiment, text: &str) -> anyhow::Result<Vec<Record>> {
    let mut records: Vec<Record> = Vec::new();
    for line in ::csv::Reader::from_reader(text.as_bytes()).deserialize::<Line>() {
        let line = line?;
        let (row, status) = (line.row()?, line.status()?);
        let mut points = experiment.points.iter();
        let point = points.find(|p| p.series == line.series && p.label == line.label);
        let Some(point) = point else {
            bail!(
                "{} has no point {:?} at {}: the experiment changed after this data was measured",
                experiment.name(),
                line.series,
                line.label
            );
        };
        // The rows of a time line follow each other with rising x.
        let continued = records.last_mut().filter(|last| {
            let later = last.rows.last().is_some_and(|before| before.x < row.x);
            later && last.is_of(&point.series, point.x) && last.repeat == line.repeat
        });
        match continued {
            Some(record) => record.rows.push(row),
            None => records.push(Record {
                experiment: experiment.name().into(),
                series: line.series,
                x: point.x,
                label: line.label,
                repeat: line.repeat,
                status,
                rows: vec![row],
                version: line.version,
                errors: Vec::new(),
                seconds: 0.0,
            }),
        }
    }
    Ok(records)
}

impl Line {
    fn status(&self) -> anyhow::Result<Status> {
        match self.status.split_once(": ") {
            None if self.status == "ok" => Ok(Status::Ok),
            Some(("not installed", why)) => Ok(Status::NotInstalled(why.into())),
            Some(("failed", why)) => Ok(Status::Failed(why.into())),
            _ => bail!("unknown status {:?}", self.status),
        }
    }

    fn latency(&self) -> Option<Latency> {
        Some(Latency {
            p50: self.p50_us?,
            p95: self.p95_us?,
            p99: self.p99_us?,
            p999: self.p999_us?,
            max: self.max_us?,
        })
    }

    fn processors(&self) -> Option<Processors> {
        let (mut threads, mut name) = (Vec::new(), String::new());
        for part in self.processors_us_per_operation.split_terminator(", ") {
            let time = part
                .rsplit_once(' ')
                .and_then(|(end, us)| Some((end, us.parse().ok()?)));
            let Some((end, run_us)) = time else {
                // The name has a comma.
                name = format!("{name}{part}, ");
                continue;
            };
            threads.push(Thread {
                name: std::mem::take(&mut name) + end,
                run_us,
                wait_us: 0.0,
                turns: 0.0,
            });
        }
        Some(Processors {
            busy: self.processors_busy?,
            stolen: self.processors_stolen?,
            threads,
        })
    }

    fn row(&self) -> anyhow::Result<Row> {
        let timed = |count: Option<u64>, p50_us: Option<f64>, p99_us: Option<f64>| {
            Some(Timed {
                count: count?,
                p50_ns: (p50_us? * 1e3).round() as u64,
                p99_ns: (p99_us? * 1e3).round() as u64,
            })
        };
        let cache = Cache {
            hits: timed(self.hits, self.hit_p50_us, self.hit_p99_us),
            misses: timed(self.misses, self.miss_p50_us, self.miss_p99_us),
        };
        Ok(Row {
            x: self.x,
            count: self.count,
            errors: self.errors,
            value: self.value,
            latency: self.latency(),
            start_delay_p99: self.start_delay_p99_us,
            fdatasync: self.fdatasync_before_us.zip(self.fdatasync_after_us),
            fdatasync_p99: self
                .fdatasync_p99_before_us
                .zip(self.fdatasync_p99_after_us),
            processors: self.processors(),
            cache: (cache != Cache::default()).then_some(cache),
            memory: parse_named("memory_mib", &self.memory_mib)?,
            measures: parse_named("measures", &self.measures)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::tests::{processors, record, results};
    use crate::verify::tests::experiment;

    #[test]
    fn hits_and_misses_have_columns_of_their_own() {
        let (plain, mut cached) = (record("a", 1.0, 1, 5.0, 1), record("a", 2.0, 1, 5.0, 1));
        let hits = Timed {
            count: 7,
            p50_ns: 850,
            p99_ns: 12_345,
        };
        cached.rows[0].cache = Some(Cache {
            hits: Some(hits),
            misses: None,
        });
        let records = vec![plain, cached];
        let text = text(&experiment(), &results(records)).unwrap();
        let lines: Vec<Vec<&str>> = text.lines().map(|l| l.split(',').collect()).collect();
        let column = |name| lines[0].iter().position(|n| *n == name).unwrap();
        let of = |line: usize| {
            let names = ["hits", "hit_p50_us", "hit_p99_us", "misses", "miss_p50_us"];
            names.map(|name| lines[line][column(name)])
        };
        assert_eq!(of(1), [""; 5]);
        assert_eq!(of(2), ["7", "0.850", "12.345", "", ""]);
        assert!(lines.iter().all(|line| line.len() == lines[0].len()));
    }

    #[test]
    fn time_lines_and_failed_attempts_are_read_back() {
        let run = |x| Record {
            seconds: 0.0,
            ..record("a", x, 1, 5.25, 1)
        };
        let (mut failed, mut time_line) = (run(1.0), run(1.0));
        failed.status = Status::Failed("lost: \"a\", b".into());
        time_line.rows.push(Row {
            x: 1.5,
            memory: vec![("state files".into(), 2.5), ("rows".into(), 0.0)],
            measures: vec![("requests per row".into(), 0.0025)],
            processors: Some(processors(&[
                ("dbos apply", 1.5),
                ("client, ended threads", 2.0),
            ])),
            ..Row::default()
        });
        let all = vec![failed, time_line, run(2.0)];
        let written = text(&experiment(), &Results::of(&experiment(), &all)).unwrap();
        assert_eq!(records(&experiment(), &written).unwrap(), all);
        for (from, to, expected) in [
            ("\na,2,2,", "\nb,2,2,", "e has no point \"b\" at 2"),
            (",ok,", ",fine,", "unknown status"),
            ("rows 0.0", "rows", "invalid memory_mib"),
            ("5.250", "five", "line: 2"),
        ] {
            let error = records(&experiment(), &written.replace(from, to)).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
