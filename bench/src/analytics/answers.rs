//! Compares the rows of a query with the expected ones.
//!
//! Text, integers and decimals must be equal to the last digit. Only what DuckDB has computed in
//! floating point gets a tolerance.

use anyhow::bail;

use crate::peers::duckdb::Cell;

/// Relative. Sums of floating-point numbers depend on their order.
const FLOAT_TOLERANCE: f64 = 1e-9;
/// Systems round an interpolated interval to different microseconds.
const INTERVAL_TOLERANCE_S: f64 = 1.5e-6;

pub(super) type Rows = Vec<Vec<Cell>>;

/// Sorts each run of rows that are equal in `column`, whose order the query leaves open.
pub(super) fn order_ties(rows: &mut Rows, column: usize) {
    for tied in rows.chunk_by_mut(|a, b| a.get(column) == b.get(column)) {
        tied.sort_by_cached_key(|row| text(row));
    }
}

/// The values of a row, joined by `|`.
pub(super) fn text(row: &[Cell]) -> String {
    Vec::from_iter(row.iter().map(Cell::to_string)).join("|")
}

pub(super) fn check(found: &Rows, expected: &Rows) -> anyhow::Result<()> {
    let differs = |at: &usize| match (found.get(*at), expected.get(*at)) {
        (Some(a), Some(b)) => a.len() != b.len() || !a.iter().zip(b).all(|(a, b)| agrees(a, b)),
        _ => true,
    };
    let Some(at) = (0..found.len().max(expected.len())).find(differs) else {
        return Ok(());
    };
    let [found, expected] =
        [found, expected].map(|rows| rows.get(at).map_or("no row".into(), |row| text(row)));
    bail!(
        "wrong result in row {}: got {found}, expected {expected}",
        at + 1
    )
}

fn agrees(found: &Cell, expected: &Cell) -> bool {
    let within = |expected: f64, tolerance: f64| {
        number(found).is_some_and(|found| (found - expected).abs() <= tolerance)
    };
    match *expected {
        Cell::Null | Cell::Text(_) => found == expected,
        Cell::Float(value) => within(value, value.abs() * FLOAT_TOLERANCE),
        Cell::Interval { seconds } => within(seconds, INTERVAL_TOLERANCE_S),
    }
}

/// A number, or the seconds of an interval `HH:MM:SS.FFFFFF`.
fn number(cell: &Cell) -> Option<f64> {
    match cell {
        Cell::Null => None,
        Cell::Float(value) | Cell::Interval { seconds: value } => Some(*value),
        Cell::Text(text) => text.split(':').try_fold(0.0, |sum, part| {
            Some(sum * 60.0 + part.parse::<f64>().ok()?)
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(lines: &[&str]) -> Rows {
        let cells = |line: &&str| {
            line.split('|')
                .map(|text| Cell::Text(text.into()))
                .collect()
        };
        lines.iter().map(cells).collect()
    }

    #[test]
    fn only_floating_point_values_get_a_tolerance() {
        let passes = |found, expected| check(&rows(&[found]), &vec![vec![expected]]).is_ok();
        let exact = Cell::Text("56586554400.73".into());
        assert!(passes("56586554400.73", exact.clone()));
        assert!(!passes("56586554400.74", exact));
        assert!(passes("0.33333333333333333333", Cell::Float(1.0 / 3.0)));
        assert!(!passes("0.333333", Cell::Float(1.0 / 3.0)));
        assert!(passes("01:00:02.5", Cell::Interval { seconds: 3602.5 }));
        assert!(!passes(
            "01:00:02.50001",
            Cell::Interval { seconds: 3602.5 }
        ));
        assert!(!passes("NULL", Cell::Null));
    }

    #[test]
    fn missing_and_extra_rows_and_columns_differ() {
        let expected = rows(&["a|1", "b|2"]);
        for found in [&["a|1"][..], &["a|1", "b|2", "c|3"], &["a|1", "b"]] {
            assert!(check(&rows(found), &expected).is_err(), "{found:?}");
        }
    }

    #[test]
    fn only_tied_rows_may_change_places() {
        let mut found = rows(&["z|9", "c|5", "b|5", "a|7"]);
        order_ties(&mut found, 1);
        assert_eq!(found, rows(&["z|9", "b|5", "c|5", "a|7"]));
    }
}
