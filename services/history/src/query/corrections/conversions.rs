//! The conversions and checks of texts that corrected expressions apply to each value.

use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;

use super::functions::Kind;
use super::{pattern, refusal, regex};

/// The letters that have a case in the database's locale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Letters {
    Ascii,
    Unicode,
}

impl Letters {
    fn is_known(self, c: char) -> bool {
        c.is_ascii() || self == Self::Unicode
    }

    fn lower(self, c: char) -> char {
        let lower = c.to_lowercase().next();
        lower.filter(|_| self.is_known(c)).unwrap_or(c)
    }

    /// One letter maps to one, so `ß` stays.
    fn upper(self, c: char) -> char {
        let mut upper = c.to_uppercase();
        let is_mapped = self.is_known(c) && upper.len() == 1;
        upper.next().filter(|_| is_mapped).unwrap_or(c)
    }

    fn initcap(self, text: &str) -> String {
        let mut is_in_word = false;
        let convert = |c| {
            let shown = if is_in_word {
                self.lower(c)
            } else {
                self.upper(c)
            };
            is_in_word = self.is_known(c) && c.is_alphanumeric();
            shown
        };
        text.chars().map(convert).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Conversion {
    Lower(Letters),
    Upper(Letters),
    Initcap(Letters),
    Regex(regex::Usage),
    /// Translates a pattern of `to_char`.
    Strftime,
    /// Removes the zone after a time. A cast to a type without a zone ignores it.
    WithoutZone,
    CheckReplacement,
    CheckBytes,
    CheckCharacter,
}

impl Conversion {
    /// Makes `expr` convert its value.
    pub fn wrap(self, expr: &mut Expr) {
        *expr = Kind::Convert(self).call(DataType::Utf8, vec![std::mem::take(expr)]);
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Lower(_) => "lower",
            Self::Upper(_) => "upper",
            Self::Initcap(_) => "initcap",
            Self::Regex(_) => "regex_pattern",
            Self::Strftime => "strftime_pattern",
            Self::WithoutZone => "without_zone",
            Self::CheckReplacement => "check_replacement",
            Self::CheckBytes => "check_bytes",
            Self::CheckCharacter => "check_character",
        }
    }

    pub fn apply(self, text: &str) -> Result<String> {
        match self {
            Self::Lower(letters) => Ok(text.chars().map(|c| letters.lower(c)).collect()),
            Self::Upper(letters) => Ok(text.chars().map(|c| letters.upper(c)).collect()),
            Self::Initcap(letters) => Ok(letters.initcap(text)),
            Self::Regex(usage) => regex::translate(text, usage),
            Self::Strftime => pattern::strftime(text),
            Self::WithoutZone => Ok(without_zone(text).to_owned()),
            Self::CheckReplacement if text.contains('$') || text.contains(r"\&") => {
                Err(refusal(r"$ or \& in a replacement", r"name a group as \1"))
            }
            Self::CheckBytes if text.contains('\\') => Err(refusal(
                "an escape in a bytea",
                "write the bytes as X'00ff'",
            )),
            Self::CheckCharacter if text.contains('\0') => {
                Err(refusal("the character 0", "write the byte as X'00'"))
            }
            Self::CheckReplacement | Self::CheckBytes | Self::CheckCharacter => Ok(text.to_owned()),
        }
    }
}

fn without_zone(text: &str) -> &str {
    let Some((_, minutes)) = text.split_once(':') else {
        return text;
    };
    let rest = minutes.trim_start_matches(|c: char| c.is_ascii_digit() || c == ':' || c == '.');
    if rest.trim_start().starts_with(['+', '-']) || rest.contains('/') {
        return &text[..text.len() - rest.len()];
    }
    text
}
