//! The options of `ts_headline`: a list of `name=value`.

use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType;
use kernel_sql_types::text::from_text;

/// Bytes of a marker or of the delimiter.
const MARKER_BYTES_MAX: usize = 32767;

pub(super) struct Options {
    pub max_words: i64,
    pub min_words: i64,
    /// An excerpt avoids ending with a word of at most so many bytes.
    pub short_word: i64,
    pub max_fragments: i64,
    pub highlights_all: bool,
    pub start: String,
    pub stop: String,
    pub delimiter: String,
}

fn is_separator(c: char) -> bool {
    c == ',' || c.is_ascii_whitespace()
}

/// Reads a quoted text, or a bare one up to a character for which `ends` holds.
fn item(text: &str, ends: fn(char) -> bool) -> Option<(String, &str)> {
    let text = text
        .strip_prefix('E')
        .filter(|rest| rest.starts_with('\''))
        .unwrap_or(text);
    let mut rest = text.chars();
    let quote = rest.next()?;
    if !matches!(quote, '"' | '\'') {
        let after = rest.as_str().trim_start_matches(|c| !ends(c));
        return Some((text[..text.len() - after.len()].to_owned(), after));
    }
    let mut item = String::new();
    loop {
        let c = rest.next()?;
        if (c == quote || c == '\\' && quote == '\'') && rest.as_str().starts_with(c) {
            rest.next();
        } else if c == quote {
            return Some((item, rest.as_str()));
        }
        item.push(c);
    }
}

fn assignment(text: &str) -> Option<(String, String, &str)> {
    let (name, rest) = item(text, |c| c == '=' || c.is_ascii_whitespace())?;
    let (value, rest) = item(
        rest.trim_ascii_start()
            .strip_prefix('=')?
            .trim_ascii_start(),
        is_separator,
    )?;
    Some((name, value, rest.trim_start_matches(is_separator)))
}

impl Options {
    pub fn parse(text: &str) -> Result<Self> {
        let mut options = Self {
            max_words: 35,
            min_words: 15,
            short_word: 3,
            max_fragments: 0,
            highlights_all: false,
            start: "<b>".to_owned(),
            stop: "</b>".to_owned(),
            delimiter: " ... ".to_owned(),
        };
        let malformed = || Error::syntax(format!("invalid parameter list format: \"{text}\""));
        let mut rest = text.trim_start_matches(is_separator);
        while !rest.is_empty() {
            let (name, value, after) = assignment(rest).ok_or_else(malformed)?;
            options.set(&name, value)?;
            rest = after;
        }
        let rules = [
            (
                options.min_words < options.max_words,
                "MinWords should be less than MaxWords",
            ),
            (options.min_words > 0, "MinWords should be positive"),
            (options.short_word >= 0, "ShortWord should be >= 0"),
            (options.max_fragments >= 0, "MaxFragments should be >= 0"),
        ];
        match rules.iter().find(|rule| !rule.0 && !options.highlights_all) {
            Some(broken) => Err(Error::invalid_parameter(broken.1)),
            None => Ok(options),
        }
    }

    fn set(&mut self, name: &str, value: String) -> Result<()> {
        if value.len() > MARKER_BYTES_MAX {
            return Err(Error::invalid_parameter(format!(
                "value for \"{name}\" is too long"
            )));
        }
        let number = || from_text(&value, DataType::Int4).map(|own| own.as_int().unwrap_or(0));
        match &*name.to_ascii_lowercase() {
            "maxwords" => self.max_words = number()?,
            "minwords" => self.min_words = number()?,
            "shortword" => self.short_word = number()?,
            "maxfragments" => self.max_fragments = number()?,
            "startsel" => self.start = value,
            "stopsel" => self.stop = value,
            "fragmentdelimiter" => self.delimiter = value,
            "highlightall" => {
                self.highlights_all = matches!(
                    &*value.to_ascii_lowercase(),
                    "1" | "on" | "t" | "true" | "y" | "yes"
                );
            }
            _ => {
                let message = format!("unrecognized headline parameter: \"{name}\"");
                return Err(Error::invalid_parameter(message));
            }
        }
        Ok(())
    }
}
