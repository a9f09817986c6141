//! The formats of EXPLAIN: indented text, and JSON.

use serde_json::{Value, json};

use super::{Actual, Line, Measured};

impl Actual {
    /// Rows of one loop, rounded, as PostgreSQL shows them.
    fn rows_per_loop(self) -> u64 {
        (self.rows + self.loops / 2) / self.loops.max(1)
    }
}

fn milliseconds(measured: &Measured) -> f64 {
    measured.time.as_micros() as f64 / 1000.0
}

pub(super) fn text(lines: &[Line], partitions: &str, summary: Option<&Measured>) -> Vec<String> {
    let mut out = Vec::with_capacity(lines.len() + 3);
    for line in lines {
        let indent = "  ".repeat(line.depth);
        let actual = match line.actual {
            None => String::new(),
            Some(Actual { loops: 0, .. }) => " (never executed)".to_string(),
            Some(actual) => {
                let (rows, loops) = (actual.rows_per_loop(), actual.loops);
                format!(" (actual rows={rows} loops={loops})")
            }
        };
        out.push(format!("{indent}{}{actual}", line.title));
        out.extend(line.details.iter().map(|d| format!("{indent}  {d}")));
    }
    out.push(format!("Partitions: {partitions}"));
    if let Some(measured) = summary {
        out.push(format!("Steps: {}", measured.steps));
        out.push(format!("Execution Time: {:.3} ms", milliseconds(measured)));
    }
    out
}

pub(super) fn json(lines: &[Line], partitions: &str, summary: Option<&Measured>) -> String {
    let mut top = json!({ "Plan": node(lines), "Partitions": partitions });
    if let Some(measured) = summary {
        top["Steps"] = json!(measured.steps);
        top["Execution Time"] = json!(milliseconds(measured));
    }
    format!("{:#}", json!([top]))
}

/// The first line, with all others below it.
fn node(lines: &[Line]) -> Value {
    let Some((line, mut below)) = lines.split_first() else {
        return Value::Null;
    };
    let mut made = json!({ "Node Type": line.title });
    for detail in &line.details {
        match detail.split_once(": ") {
            Some((name, value)) => made[name] = json!(value),
            None => made[detail] = json!(true),
        }
    }
    if let Some(actual) = line.actual {
        made["Actual Rows"] = json!(actual.rows_per_loop());
        made["Actual Loops"] = json!(actual.loops);
    }
    let mut children = Vec::new();
    while let Some((child, rest)) = below.split_first() {
        let length = 1 + rest.iter().take_while(|l| l.depth > child.depth).count();
        children.push(node(&below[..length]));
        below = &below[length..];
    }
    if !children.is_empty() {
        made["Plans"] = Value::Array(children);
    }
    made
}
