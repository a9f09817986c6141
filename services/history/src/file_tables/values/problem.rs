//! Why a value does not fit its column, and which option resolves that.

use super::{date, number};
use crate::error::{SqlError, SqlState};
use crate::file_tables::description::Column;
use crate::file_tables::{excerpt, option};

/// A hint does not repeat a longer value.
const MARKER_BYTES_MAX: usize = 40;

#[derive(Clone, Copy)]
pub enum Problem {
    Invalid,
    /// It has different values under the two decimal marks, or the two orders of day and month.
    Ambiguous,
    /// It is valid only under the mark or the order that the column does not have.
    OtherSpelling,
    /// The type would lose a part of it.
    Inexact,
    NoOffset,
    /// A change of the clocks skips or repeats this local time.
    ClockChange,
}

impl Problem {
    /// `advice` ends the hint for an invalid value.
    pub fn explain(self, line: u64, column: &Column, value: &str, advice: &str) -> anyhow::Error {
        let Column { name, kind, .. } = column;
        let (spelling, choices) = match kind.is_number() {
            true => ("decimal mark", "--decimal point or --decimal comma"),
            false => (
                "order of day and month",
                "--date-order dmy or --date-order mdy",
            ),
        };
        let (cause, fix) = match self {
            Self::Invalid => (format!("is not of type {kind}"), remedy(column, value)),
            Self::Ambiguous => (
                format!("is ambiguous, because the {spelling} is unknown"),
                format!("pass {choices}"),
            ),
            Self::OtherSpelling => (
                format!("does not have the column's {spelling}"),
                format!("spell all values alike, and pass {choices}"),
            ),
            Self::Inexact => (
                format!("does not fit the type {kind}"),
                "give a wider type with --column".into(),
            ),
            Self::NoOffset => (
                "has no offset from UTC".into(),
                "pass its zone, such as --time-zone UTC".into(),
            ),
            Self::ClockChange => (
                "occurs twice or never in its time zone".into(),
                "add its offset in the file".into(),
            ),
        };
        let advice = if matches!(self, Self::Invalid) {
            advice
        } else {
            ""
        };
        let as_text = option("column", &format!("{name}:text"));
        let message = format!(
            "line {line}, column {}: {} {cause}",
            excerpt(name),
            excerpt(value)
        );
        SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
            .hint(format!("{fix}; {as_text} keeps the column as text{advice}"))
            .into()
    }
}

fn remedy(column: &Column, value: &str) -> String {
    let is_date = column.kind.has_date();
    match number::unit(value) {
        Some(unit) if column.kind.is_number() => {
            format!("{} ignores the unit", option("unit", unit))
        }
        _ if is_date && date::serial(value).is_some() => {
            "--date-format excel reads a spreadsheet's serial numbers".into()
        }
        _ if is_date && value.contains(|c: char| c.is_ascii_digit()) => {
            "pass its pattern, such as --date-format '%d/%m/%y'".into()
        }
        _ if value.len() > MARKER_BYTES_MAX => "correct the value".into(),
        _ => format!("{} reads the value as NULL", option("null", value)),
    }
}
