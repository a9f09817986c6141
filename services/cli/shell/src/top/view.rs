//! Turns an overview into the lines and tables of a page.

use chrono::{DateTime, Local};
use indicatif::{HumanBytes, HumanCount};
use serde_json::Value;

use super::layout::{Align, Line, Page, Style, Table};
use super::overview::Overview;

/// The load is averaged over this many seconds.
const LOAD_SECONDS: usize = 5;
const PROCEDURES_MAX: usize = 10;
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// A heading, its alignment, the field of the row, and how to show that.
type Column = (&'static str, Align, &'static str, fn(&Value) -> String);

const NODES: &[Column] = &[
    ("NODE", Align::Left, "node_id", plain),
    ("ADDRESS", Align::Left, "sql_address", plain),
    ("STATE", Align::Left, "alive", state),
    ("STMT/S", Align::Right, "statements_per_s", rate),
    ("P50", Align::Right, "p50_ms", latency),
    ("P99", Align::Right, "p99_ms", latency),
    ("MEMORY", Align::Right, "memory_bytes", bytes),
];
const PARTITIONS: &[Column] = &[
    ("PARTITION", Align::Left, "partition_id", plain),
    ("LEADER", Align::Left, "leader", leader),
    ("TERM", Align::Right, "term", plain),
    ("REPLICAS", Align::Right, "replicas", plain),
    ("LAG", Align::Right, "lag", count),
    ("SIZE", Align::Right, "bytes", bytes),
];
const PROCEDURES: &[Column] = &[
    ("PROCEDURE", Align::Left, "procedure_name", plain),
    ("CALLS/S", Align::Right, "calls_per_s", rate),
    ("CALLS", Align::Right, "calls", count),
    ("ERRORS", Align::Right, "errors", count),
    ("P50", Align::Right, "p50_ms", latency),
    ("P99", Align::Right, "p99_ms", latency),
];
const HOT_KEYS: &[Column] = &[
    ("HOT KEY", Align::Left, "key", plain),
    ("PARTITION", Align::Right, "partition_id", plain),
    ("CALLS/S", Align::Right, "calls_per_s", rate),
    ("USED BY", Align::Left, "procedure_name", plain),
];
const EVENTS: &[Column] = &[
    ("TIME", Align::Left, "at", time),
    ("EVENT", Align::Left, "kind", plain),
    ("PARTITION", Align::Right, "partition_id", plain),
    ("DETAIL", Align::Left, "detail", plain),
];

/// `help` ends the first line.
pub fn page(overview: &Overview, help: &str) -> Page {
    let (nodes, partitions) = (overview.rows("nodes"), overview.rows("partitions"));
    let led = partitions.iter().filter(|p| !p["leader"].is_null()).count();
    let title = format!(
        "dbos top  {}  {}/{} nodes up, {led}/{} partitions have a leader  {help}",
        overview.read_at.format("%T"),
        overview.live_nodes().len(),
        nodes.len(),
        partitions.len(),
    );
    let mut head = vec![Line::new(Style::Heading, title.trim_end())];
    let alert = |text: String| Line::new(Style::Alert, &text);
    head.extend(
        overview
            .stale
            .iter()
            .map(|cause| alert(format!("not current: {cause}"))),
    );
    head.extend(load(overview.rows("load")));
    head.extend(jobs(overview));
    head.extend(
        overview
            .errors
            .iter()
            .map(|(part, error)| alert(format!("{part}: {error}"))),
    );
    let procedures = overview.rows("procedures");
    let tables = vec![
        inventory(NODES, nodes),
        inventory(PARTITIONS, partitions),
        table(
            PROCEDURES,
            &procedures[..procedures.len().min(PROCEDURES_MAX)],
        ),
        table(HOT_KEYS, overview.rows("hot_keys")),
        table(EVENTS, overview.rows("events")),
    ];
    Page { head, tables }
}

fn table(columns: &[Column], rows: &[Value]) -> Table {
    let row = |row: &Value| {
        let needs_attention = row["alive"] == false
            || row.get("leader").is_some_and(Value::is_null)
            || matches!(row["kind"].as_str(), Some("failover" | "node_unreachable"));
        let style = match needs_attention {
            true => Style::Alert,
            false => Style::Plain,
        };
        let cells = columns.iter().map(|(_, _, field, show)| show(&row[*field]));
        (style, cells.collect())
    };
    Table {
        columns: columns.iter().map(|column| (column.0, column.1)).collect(),
        rows: rows.iter().map(row).collect(),
        is_inventory: false,
    }
}

fn inventory(columns: &[Column], rows: &[Value]) -> Table {
    Table {
        is_inventory: true,
        ..table(columns, rows)
    }
}

/// The figures of the last seconds, and a chart of all of them.
fn load(seconds: &[Value]) -> Vec<Line> {
    let recent = &seconds[seconds.len().saturating_sub(LOAD_SECONDS)..];
    let numbers = |rows: &[Value], field: &str| -> Vec<f64> {
        rows.iter().filter_map(|row| row[field].as_f64()).collect()
    };
    let mean = |field: &str| {
        let values = numbers(recent, field);
        // JSON has no NaN, so the mean of nothing becomes null.
        Value::from(values.iter().sum::<f64>() / values.len() as f64)
    };
    let p99 = numbers(recent, "p99_ms").into_iter().reduce(f64::max);
    let figures = format!(
        "Load  {} statements/s, {} errors/s, p50 {}, p99 {}",
        rate(&mean("statements")),
        rate(&mean("errors")),
        latency(&mean("p50_ms")),
        latency(&p99.into()),
    );
    let statements = numbers(seconds, "statements");
    let peak = statements.iter().copied().fold(0.0, f64::max);
    let bar = |count: &f64| BARS[(count / peak.max(1.0) * 7.0).round() as usize % BARS.len()];
    let bars: String = statements.iter().map(bar).collect();
    let chart = format!("      {bars} peak {}", HumanCount(peak as u64));
    [figures, chart]
        .map(|text| Line::new(Style::Plain, &text))
        .into()
}

fn jobs(overview: &Overview) -> Option<Line> {
    let text = match overview.rows("jobs").first() {
        None if overview.errors.contains_key("jobs") => return None,
        None => "Jobs  the scheduler is not installed; `dbos up` installs it".to_string(),
        Some(jobs) => format!(
            "Jobs  {} running, {}{} queued; workers: {} up, {} lost; {} of {} cpus free",
            count(&jobs["running"]),
            count(&jobs["queued"]),
            if jobs["more_queued"] == true { "+" } else { "" },
            count(&jobs["workers"]),
            count(&jobs["lost_workers"]),
            count(&jobs["free_cpus"]),
            count(&jobs["cpus"]),
        ),
    };
    Some(Line::new(Style::Plain, &text))
}

fn plain(value: &Value) -> String {
    match value {
        Value::Null => "-".to_string(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn state(alive: &Value) -> String {
    if *alive == true { "up" } else { "DOWN" }.to_string()
}

fn leader(node: &Value) -> String {
    node.as_u64()
        .map_or("NONE".to_string(), |node| format!("node {node}"))
}

fn count(value: &Value) -> String {
    value
        .as_u64()
        .map_or_else(|| plain(value), |count| HumanCount(count).to_string())
}

fn bytes(value: &Value) -> String {
    value
        .as_u64()
        .map_or_else(|| plain(value), |count| HumanBytes(count).to_string())
}

fn rate(value: &Value) -> String {
    match value.as_f64() {
        None => plain(value),
        Some(rate) if rate > 0.0 && rate < 10.0 => format!("{rate:.1}"),
        Some(rate) => HumanCount(rate.round() as u64).to_string(),
    }
}

fn latency(milliseconds: &Value) -> String {
    match milliseconds.as_f64() {
        None => plain(milliseconds),
        Some(ms) if ms < 10.0 => format!("{ms:.2} ms"),
        Some(ms) if ms < 1000.0 => format!("{ms:.0} ms"),
        Some(ms) => format!("{:.1} s", ms / 1000.0),
    }
}

/// The local time, with the date unless that is today.
fn time(value: &Value) -> String {
    let text = plain(value);
    let Ok(time) = DateTime::parse_from_str(&text, "%F %T%.f%#z") else {
        return text;
    };
    let time = time.with_timezone(&Local);
    let is_today = time.date_naive() == Local::now().date_naive();
    (time.format(if is_today { "%T" } else { "%F %T" })).to_string()
}
