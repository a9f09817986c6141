//! How `dbos` and `dbos-history` read what users type, and how they write users' text for
//! terminals, spreadsheets and JSON readers.

pub mod decode;
pub mod escape;
pub mod json;
pub mod removed_variable;
pub mod times;
pub mod units;

use std::collections::HashSet;

/// The JSON key of each column. Of columns that share a name, the last keeps it, as in most
/// drivers. The others get the first free suffix of `_1`, `_2` and so on.
pub fn json_keys(columns: &[String]) -> Vec<String> {
    let mut taken: HashSet<String> = columns.iter().cloned().collect();
    let key = |(index, name): (usize, &String)| {
        if !columns[index + 1..].contains(name) {
            return name.clone();
        }
        let mut suffix = 1;
        while !taken.insert(format!("{name}_{suffix}")) {
            suffix += 1;
        }
        format!("{name}_{suffix}")
    };
    columns.iter().enumerate().map(key).collect()
}

/// As in COPY, NULL is an empty field and the empty string is quoted. The crate `csv` cannot write
/// this difference.
///
/// Without `exact`, text that a spreadsheet would run as a formula gets an apostrophe.
pub fn csv_field(cell: Option<&str>, exact: bool) -> String {
    let Some(text) = cell else {
        return String::new();
    };
    let mark = if !exact && is_formula(text) { "'" } else { "" };
    match text.is_empty() || text == r"\." || text.contains([',', ';', '"', '\n', '\r', '\t']) {
        true => format!("\"{mark}{}\"", text.replace('"', "\"\"")),
        false => format!("{mark}{text}"),
    }
}

/// A spreadsheet may skip leading spaces, and accept the full-width signs. Negative numbers are no
/// formulas.
fn is_formula(text: &str) -> bool {
    const SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
    let is_number = text.starts_with('-') && text.parse::<f64>().is_ok();
    let visible = text.trim_start_matches(|c: char| c.is_whitespace() || c.is_control());
    (visible.starts_with(SIGNS) && !is_number) || text.starts_with(['\t', '\r'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_are_recognised_and_numbers_are_not() {
        for formula in [
            "=1+1", "+1", "-1+1", "@A1", " =1", "\n=1", "\tx", "\rx", "＝1",
        ] {
            assert!(is_formula(formula), "{formula:?}");
        }
        for plain in ["", "-1", "-1.5e3", "-Infinity", "a=b", "1-1"] {
            assert!(!is_formula(plain), "{plain:?}");
        }
    }
}
