//! Values as people spell them. Inference and queries use the same parsers.

mod builder;
pub mod date;
pub mod number;
mod problem;

pub use builder::Builder;

use super::description::{DateOrder, Decimal, Options};

/// These mean NULL, except in a column of text.
const MISSING: [&str; 7] = ["", "null", "na", "n/a", "#n/a", "none", r"\N"];

#[derive(Clone, Copy, PartialEq)]
pub enum Origin {
    Csv,
    JsonString,
    /// A number, a boolean, null, an array or an object.
    JsonLiteral,
}

#[derive(Clone, Copy)]
pub struct Cell<'a> {
    pub text: &'a str,
    pub origin: Origin,
}

impl<'a> Cell<'a> {
    pub fn csv(text: &'a str) -> Self {
        Self {
            text,
            origin: Origin::Csv,
        }
    }

    /// Whether the cell is NULL in a column of any type.
    pub fn is_null(self, options: &Options) -> bool {
        matches!(
            (self.origin, self.text),
            (Origin::Csv, "") | (Origin::JsonLiteral, "null")
        ) || options.null.iter().any(|marker| marker == self.text)
    }

    /// Whether the cell is NULL in a column that is not text.
    pub fn is_missing(self) -> bool {
        let text = self.text.trim();
        text.len() <= 4
            && MISSING
                .iter()
                .any(|marker| marker.eq_ignore_ascii_case(text))
    }
}

pub fn boolean(text: &str) -> Option<bool> {
    let is_true = text.eq_ignore_ascii_case("true");
    (is_true || text.eq_ignore_ascii_case("false")).then_some(is_true)
}

pub fn is_number_or_date(text: &str) -> bool {
    let is_number = |mark| number::parse(text, mark, &[]).is_some();
    let is_date = |order| date::parse(text, order, &[]).is_some();
    text.contains(|c: char| c.is_ascii_digit())
        && (is_number(Decimal::Point)
            || is_number(Decimal::Comma)
            || is_date(DateOrder::Dmy)
            || is_date(DateOrder::Mdy))
}
