//! Finds the delimiter and the header of a CSV file in its first lines.

use std::collections::BTreeMap;

use anyhow::Result;

use super::lines::Line;
use super::record::{Dialect, Record};
use crate::file_tables::description::Options;
use crate::file_tables::values::is_number_or_date;
use crate::file_tables::{bad_file, excerpt};

const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];
const SAMPLE_LINES: usize = 200;
const SAMPLE_BYTES: usize = 1 << 20;
pub const HEADER_HINT: &str = "pass --header-line N for the line with the column names, --names A,B,... \
                               if there is none, or another --delimiter";

pub struct Layout {
    pub dialect: Dialect,
    /// The lines that detection has consumed, from the header on.
    pub sample: Vec<Line>,
    /// Whether detection has left out text above the header.
    pub has_title: bool,
}

pub fn detect(lines: &mut impl Iterator<Item = Result<Line>>, options: &Options) -> Result<Layout> {
    let first = options.header_line.map_or(1, u64::from);
    let (mut sample, mut bytes, mut delimiter) = (Vec::new(), 0, options.delimiter);
    while sample.len() < SAMPLE_LINES && bytes < SAMPLE_BYTES {
        let Some(line) = lines.next().transpose()? else {
            break;
        };
        if let Some(declared) = declared_delimiter(&line) {
            delimiter = delimiter.or(Some(declared));
        } else if line.number >= first && !(sample.is_empty() && line.text.trim().is_empty()) {
            bytes += line.text.len();
            sample.push(line);
        }
    }
    let has_quotes = !options.no_quotes;
    let delimiter = delimiter.map_or_else(|| find_delimiter(&sample, has_quotes), Ok)?;
    let dialect = Dialect {
        delimiter,
        has_quotes,
    };
    let mut has_title = false;
    if options.header_line.is_none() && options.names.is_empty() {
        let records = records(&sample, dialect);
        let header = find_header(&records)?;
        has_title = header > 0;
        sample.retain(|line| !has_title || line.number >= records[header].line);
    }
    Ok(Layout {
        dialect,
        sample,
        has_title,
    })
}

/// Excel takes the delimiter from a first line such as `sep=;`.
fn declared_delimiter(line: &Line) -> Option<char> {
    let declared = line.text.trim_matches('"').strip_prefix("sep=")?;
    declared.parse().ok().filter(|_| line.number == 1)
}

/// The records of the sample that are valid in this dialect.
fn records(sample: &[Line], dialect: Dialect) -> Vec<Record> {
    let mut lines = sample.iter().cloned().map(Ok);
    std::iter::from_fn(|| dialect.next_record(&mut lines).transpose())
        .flatten()
        .collect()
}

/// The count and the value of the most frequent width above 1. The greater width wins a tie.
fn most_frequent(widths: impl Iterator<Item = usize>) -> (usize, usize) {
    let mut counts = BTreeMap::new();
    for width in widths.filter(|width| *width > 1) {
        *counts.entry(width).or_insert(0) += 1;
    }
    counts
        .into_iter()
        .map(|(width, count)| (count, width))
        .max()
        .unwrap_or((0, 1))
}

/// The delimiter that gives the most rows of one width. A file of one column gets the comma.
fn find_delimiter(sample: &[Line], has_quotes: bool) -> Result<char> {
    let mut scores = DELIMITERS.map(|delimiter| {
        let records = records(
            sample,
            Dialect {
                delimiter,
                has_quotes,
            },
        );
        let (count, _) = most_frequent(records.iter().map(Record::width));
        (count, delimiter)
    });
    scores.sort_unstable();
    match scores {
        [.., (0, _)] => Ok(','),
        [.., (second, other), (most, best)] if second == most => {
            let Line { number, text } = &sample[0];
            let message = format!(
                "line {number}: {} may be separated by {best:?} or by {other:?}",
                excerpt(text)
            );
            Err(bad_file(
                message,
                format!("pass --delimiter {best:?} or --delimiter {other:?}"),
            ))
        }
        [.., (_, best)] => Ok(best),
    }
}

/// The index of the header. Above it may be titles, and pairs such as `Exported by,ann`.
fn find_header(records: &[Record]) -> Result<usize> {
    let (_, usual) = most_frequent(records.iter().map(Record::used_width));
    // Pairs may outnumber the rows of a short table.
    let width = records.last().map_or(0, Record::used_width).max(usual);
    let is_title = |record: &Record| record.values().count() <= 2 && record.used_width() < width;
    let index = records
        .iter()
        .position(|record| !is_title(record))
        .unwrap_or(0);
    let Some(header) = records.get(index) else {
        return Ok(0);
    };
    let (line, value) = (
        header.line,
        header.values().find(|name| is_number_or_date(name)),
    );
    let next = records.get(index + 1);
    if let Some(above) = records[..index].last() {
        let is_apart = above.line + 1 < line;
        let is_above_data = next.is_some_and(|row| row.values().any(is_number_or_date));
        let has_data_above = records[..index]
            .iter()
            .any(|row| is_number_or_date(row.field(0)));
        let is_wider_row = next.is_some_and(|row| row.width() < header.width());
        if value.is_some() || has_data_above || is_wider_row || !(is_apart || is_above_data) {
            let (first, row) = (records[0].line, header.excerpt());
            let message = format!(
                "line {line}: {row} has more fields than line {first}, so the header is unclear"
            );
            return Err(bad_file(message, HEADER_HINT));
        }
    }
    if let Some(value) = value {
        return Err(bad_file(
            format!(
                "line {line}: {} looks like data, not like a column name",
                excerpt(value)
            ),
            HEADER_HINT,
        ));
    }
    // Only the first name may be empty, as pandas writes it. Other gaps suggest names of groups.
    let has_gaps = header.fields().skip(1).any(str::is_empty);
    if has_gaps && next.is_some_and(|row| !row.values().any(is_number_or_date)) {
        return Err(bad_file(
            format!(
                "line {line}: {} does not name every column",
                header.excerpt()
            ),
            HEADER_HINT,
        ));
    }
    if let [header, next, third, ..] = &records[index..]
        && !header.is_followed_by(next)
        && next.is_followed_by(third)
        && !next.values().any(is_number_or_date)
    {
        let message = format!(
            "line {line}: an empty row follows {}, so it may be a title or the header",
            header.excerpt()
        );
        return Err(bad_file(message, HEADER_HINT));
    }
    Ok(index)
}
