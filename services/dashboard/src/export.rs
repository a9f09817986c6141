//! A console result as a CSV file that is safe to open in a spreadsheet.

use csv::{QuoteStyle, WriterBuilder};
use serde_json::Value;

use crate::error::{Error, Result};
use crate::table::{Limits, Table};

pub const LIMITS: Limits = Limits {
    rows: 100_000,
    bytes: 64 << 20,
};
/// Excel reads a file as UTF-8 only if it starts with this.
const BYTE_ORDER_MARK: &str = "\u{feff}";
/// A cell that starts with one of these is a formula. Some programs accept the full-width forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

pub fn csv(table: &Table) -> Result<Vec<u8>> {
    if table.more {
        let (rows, mib) = (LIMITS.rows, LIMITS.bytes >> 20);
        let error = Error::refused(format!("a download may have {rows} rows and {mib} MiB"));
        return Err(error.hint("add a LIMIT, or use \\copy in psql"));
    }
    let mut writer = WriterBuilder::new()
        .quote_style(QuoteStyle::NonNumeric)
        .from_writer(BYTE_ORDER_MARK.as_bytes().to_vec());
    let header = table.columns.iter().map(|column| neutralise(&column.name));
    writer.write_record(header).map_err(Error::refused)?;
    for row in &table.rows {
        let cells = row.iter().map(|cell| match cell {
            Value::Null => String::new(),
            Value::String(text) => neutralise(text),
            other => other.to_string(),
        });
        writer.write_record(cells).map_err(Error::refused)?;
    }
    writer.into_inner().map_err(Error::refused)
}

/// Puts an apostrophe before text that a spreadsheet would run. Negative numbers stay numbers.
fn neutralise(text: &str) -> String {
    let is_number = text.starts_with('-') && text.parse::<f64>().is_ok_and(f64::is_finite);
    let visible = text.trim_start_matches(|c: char| c.is_whitespace() || c.is_control());
    match (visible.starts_with(FORMULA_STARTS) && !is_number) || text.starts_with(['\t', '\r']) {
        true => format!("'{text}"),
        false => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_become_text_and_numbers_stay() {
        for formula in [
            "=1+1", "+1", "-1+1", "@A1", " =1", "\n=1", "\tx", "\rx", "＝1", "-inf",
        ] {
            assert_eq!(neutralise(formula), format!("'{formula}"));
        }
        for plain in ["", "-1", "-1.5e3", "a=b", "1-1"] {
            assert_eq!(neutralise(plain), plain);
        }
    }
}
