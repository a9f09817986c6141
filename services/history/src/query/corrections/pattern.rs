//! PostgreSQL's patterns for `to_char`. DataFusion knows only those of `strftime`.

use datafusion::error::Result;

use crate::error::{SqlError, external};

/// A field comes before any that is its prefix. Those in capitals may also be in lower case.
/// An empty code marks a field that would otherwise be read as two.
const FIELDS: [(&str, &str); 15] = [
    ("YYYY", "%Y"),
    ("YY", "%y"),
    ("MM", "%m"),
    ("Mon", "%b"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("Dy", "%a"),
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%I"),
    ("MI", "%M"),
    ("SSSS", ""),
    ("SS", "%S"),
    ("MS", "%3f"),
    ("US", "%6f"),
];

/// A pattern with `%` is one of `strftime` already. 0A000 for a field that has no translation.
pub fn strftime(pattern: &str) -> Result<String> {
    if pattern.contains('%') {
        return Ok(pattern.to_owned());
    }
    let (mut out, mut rest, mut is_quoted) = (String::new(), pattern, false);
    while let Some(next) = rest.chars().next() {
        let mut length = next.len_utf8();
        if next == '"' {
            is_quoted = !is_quoted;
        } else if next != '\\' && (is_quoted || !next.is_ascii_alphabetic()) {
            out.push(next);
        } else {
            let field = FIELDS.iter().find(|(name, _)| starts_with(rest, name));
            let Some((name, code)) = field.filter(|(_, code)| !code.is_empty()) else {
                let message = format!("to_char does not support the pattern at \"{rest}\"");
                let hint = "use YYYY, MM, Mon, DD, Dy, HH24, MI, SS, MS and US, or a pattern of \
                            strftime such as '%Y-%m-%d'";
                return Err(external(SqlError::unsupported(message).hint(hint)));
            };
            out.push_str(code);
            length = name.len();
        }
        rest = &rest[length..];
    }
    Ok(out)
}

fn starts_with(text: &str, field: &str) -> bool {
    let is_in_capitals = !field.contains(|c: char| c.is_ascii_lowercase());
    text.starts_with(field) || is_in_capitals && text.starts_with(&field.to_ascii_lowercase())
}
