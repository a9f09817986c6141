//! Combines the changes of two sides to different lines of a text.
//!
//! Unlike diff3, it accepts changes of neighbouring lines, unless the result would be a guess.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Instant;

use similar::{Algorithm, DiffOp, capture_diff_slices_deadline};

use crate::text::SEARCH_TIME_MAX;

/// Replaces some lines of the base.
#[derive(PartialEq)]
struct Edit<'a> {
    old: Range<usize>,
    new: &'a [&'a str],
}

/// None if the changes overlap.
pub fn combine(base: &str, ours: &str, theirs: &str) -> Option<String> {
    let [base, ours, theirs] =
        [base, ours, theirs].map(|text| Vec::from_iter(text.split_inclusive('\n')));
    let mut all = edits(&base, &ours);
    all.extend(edits(&base, &theirs));
    all.sort_by_key(|edit| (edit.old.start, edit.old.end));
    all.dedup();
    if all.windows(2).any(|pair| clash(&base, &pair[0], &pair[1])) {
        return None;
    }
    let mut lines: Vec<&str> = Vec::new();
    let mut copied = 0;
    for edit in all {
        lines.extend(&base[copied..edit.old.start]);
        lines.extend(edit.new);
        copied = edit.old.end;
    }
    lines.extend(&base[copied..]);
    // One side may have removed the last line feed, and the other one added a line.
    let are_apart = lines.iter().rev().skip(1).all(|line| line.ends_with('\n'));
    are_apart.then(|| lines.concat())
}

/// Where two edits touch and both add lines, those have no order, or may be the same ones. Where they
/// remove equal lines, both may mean the same one.
fn clash(base: &[&str], first: &Edit<'_>, second: &Edit<'_>) -> bool {
    let pair = [first, second];
    let both_grow = pair.iter().all(|edit| edit.new.len() > edit.old.len());
    let remove_alike = pair.iter().all(|edit| edit.new.len() < edit.old.len())
        && base[first.old.end - 1] == base[second.old.start];
    first.old.end > second.old.start
        || first.old.end == second.old.start && (both_grow || remove_alike)
}

fn edits<'a>(base: &[&str], side: &'a [&'a str]) -> Vec<Edit<'a>> {
    let mut edits = Vec::new();
    let mut old_start = 0;
    let mut new_start = 0;
    let end = (base.len(), side.len());
    for (old_end, new_end) in common_lines(base, side).into_iter().chain([end]) {
        let old = old_start..old_end;
        let new = &side[new_start..new_end];
        if old.len() == new.len() {
            // Each line has changed by itself, so the other side may add one between two.
            edits.extend(old.zip(new.chunks(1)).map(|(line, new)| Edit {
                old: line..line + 1,
                new,
            }));
        } else {
            edits.push(Edit { old, new });
        }
        old_start = old_end + 1;
        new_start = new_end + 1;
    }
    edits.retain(|edit| base[edit.old.clone()] != *edit.new);
    edits
}

/// The numbers in both texts of each line that has stayed.
///
/// The search takes time in proportion to the differences, so it leaves out the lines that only one
/// text has. After its deadline it reports fewer lines, which can only lead to a conflict.
fn common_lines(old: &[&str], new: &[&str]) -> Vec<(usize, usize)> {
    let (old_numbers, old_lines) = shared(old, new);
    let (new_numbers, new_lines) = shared(new, old);
    let deadline = Some(Instant::now() + SEARCH_TIME_MAX);
    let mut steps =
        capture_diff_slices_deadline(Algorithm::Myers, &old_lines, &new_lines, deadline);
    steps.retain(|step| matches!(step, DiffOp::Equal { .. }));
    let pairs = steps
        .iter()
        .flat_map(|step| step.old_range().zip(step.new_range()));
    pairs
        .map(|(old, new)| (old_numbers[old], new_numbers[new]))
        .collect()
}

/// The lines that `other` has too, and their numbers.
fn shared<'a>(lines: &[&'a str], other: &[&'a str]) -> (Vec<usize>, Vec<&'a str>) {
    let known: HashSet<&str> = other.iter().copied().collect();
    let numbered = lines.iter().copied().enumerate();
    numbered.filter(|(_, line)| known.contains(line)).unzip()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_lines_combine_and_guesses_do_not() {
        // Each letter is a line.
        let text = |letters: &str| String::from_iter(letters.chars().flat_map(|c| [c, '\n']));
        for (base, ours, theirs, expected) in [
            ("abcd", "aXcd", "abYd", Some("aXYd")),
            ("abcd", "acd", "abd", Some("ad")),
            ("abcd", "aXcd", "abYcd", Some("aXYcd")),
            ("abcd", "WXYZ", "abncd", Some("WXnYZ")),
            ("abcd", "aXcZ", "aXcd", Some("aXcZ")),
            ("", "X", "X", Some("X")),
            ("abcd", "aXcd", "aYcd", None),
            ("abcd", "ad", "abYd", None),
            ("abcd", "ad", "abncd", None),
            ("abcd", "abXcd", "abYcd", None),
            ("abcd", "abXcd", "aBXcd", None),
        ] {
            for (ours, theirs) in [(ours, theirs), (theirs, ours)] {
                let combined = combine(&text(base), &text(ours), &text(theirs));
                assert_eq!(combined, expected.map(text), "{base} {ours} {theirs}");
            }
        }
        assert_eq!(combine("a\nb\n", "a\nb", "a\nb\nc\n"), None);
        assert_eq!(combine("a\nb", "A\nb", "a\nB").unwrap(), "A\nB");
    }

    #[test]
    fn a_change_of_every_line_of_a_large_file_combines() {
        let text = |word| String::from_iter((0..80_000).map(|line| format!("{word} {line}\n")));
        let base = text("old");
        let ours = text("new");
        let combined = combine(&base, &ours, &format!("{base}last\n"));
        assert!(combined == Some(ours + "last\n"));
    }
}
