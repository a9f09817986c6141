//! Translates SIMILAR TO patterns into regular expressions.

use kernel_base::error::{Error, Result};

/// The regular expression for a SIMILAR TO pattern (`similar_to_escape`). The part between two
/// escaped double quotes becomes the only capturing group. Under the
/// [former rules](super::released), every `]` ends a class.
pub fn similar_to_regex(pattern: &str, escape: &str, has_former_rules: bool) -> Result<String> {
    let mut escapes = escape.chars();
    let (escape, None) = (escapes.next(), escapes.next()) else {
        return Err(
            Error::new(sqlstate::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
                .hint("Escape string must be empty or one character."),
        );
    };
    let mut out = String::from("^(?:");
    let mut quotes = 0;
    // The open brackets, and where the members of the outermost begin in `out`.
    let mut depth = 0;
    let mut members_start = 0;
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match c {
            _ if Some(c) == escape => match chars.next() {
                Some('"') if depth == 0 => {
                    let message = "SQL regular expression may not contain more than two escape-double-quote separators";
                    let separator = ["){1,1}?(", "){1,1}(?:"].get(quotes);
                    out.push_str(separator.ok_or_else(|| {
                        Error::new(sqlstate::INVALID_USE_OF_ESCAPE_CHARACTER, message)
                    })?);
                    quotes += 1;
                }
                Some(escaped) => out.extend(['\\', escaped]),
                None => {}
            },
            '\\' => out.push_str("\\\\"),
            '[' => {
                out.push(c);
                if depth == 0 {
                    members_start = out.len();
                }
                depth += 1;
            }
            ']' if depth > 0 => {
                let is_first_member = matches!(&out[members_start..], "" | "^");
                if has_former_rules {
                    depth = 0;
                } else if !is_first_member {
                    depth -= 1;
                }
                out.push(c);
            }
            _ if depth > 0 => out.push(c),
            '%' => out.push_str(".*"),
            '_' => out.push('.'),
            '(' => out.push_str("(?:"),
            '.' | '^' | '$' => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    Ok(out + ")$")
}
