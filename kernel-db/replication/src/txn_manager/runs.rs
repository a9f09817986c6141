//! Merges the rows that several partitions have given for one range.

use super::store::Row;

/// Each run is in the scan's order, and so is the result. A general sort would not notice runs of a
/// few dozen rows.
pub(super) fn merge_runs(mut runs: Vec<Vec<Row>>, reverse: bool) -> Vec<Row> {
    runs.retain(|run| !run.is_empty());
    while runs.len() > 1 {
        let mut unmerged = std::mem::take(&mut runs).into_iter();
        while let Some(left) = unmerged.next() {
            runs.push(match unmerged.next() {
                Some(right) => merge_two(left, right, reverse),
                None => left,
            });
        }
    }
    runs.pop().unwrap_or_default()
}

fn merge_two(left: Vec<Row>, right: Vec<Row>, reverse: bool) -> Vec<Row> {
    let mut merged = Vec::with_capacity(left.len() + right.len());
    let mut left = left.into_iter();
    let mut right = right.into_iter();
    while let ([(a, _), ..], [(b, _), ..]) = (left.as_slice(), right.as_slice()) {
        let takes_left = if reverse { a >= b } else { a <= b };
        merged.extend(if takes_left {
            left.next()
        } else {
            right.next()
        });
    }
    merged.extend(left);
    merged.extend(right);
    merged
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn any_number_of_runs_merges_in_both_directions() {
        let row = |number: u8| (Bytes::from(vec![number]), Bytes::new());
        for count in 1..8 {
            for reverse in [false, true] {
                let mut expected = Vec::from_iter((0..12).map(row));
                if reverse {
                    expected.reverse();
                }
                let mut runs = vec![Vec::new(); count];
                for row in &expected {
                    runs[usize::from(row.0[0]).pow(2) % count].push(row.clone());
                }
                assert_eq!(merge_runs(runs, reverse), expected);
            }
        }
    }
}
