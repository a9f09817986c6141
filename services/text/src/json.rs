//! Reads JSON that holds users' values, without losing a digit.
//!
//! `serde_json` keeps a number as a 64-bit integer or a double, and rounds any other.

use serde_json::{Number, Value};

/// As `serde_json::from_str`, but a number that [`Value`] would round becomes a string.
pub fn parse(text: &str) -> serde_json::Result<Value> {
    let mut exact = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let is_number = first == '-' || first.is_ascii_digit();
        let length = if is_number {
            let is_part =
                |character: char| character.is_ascii_digit() || "+-.eE".contains(character);
            rest.find(|character| !is_part(character))
                .unwrap_or(rest.len())
        } else if first == '"' {
            string_length(rest)
        } else {
            first.len_utf8()
        };
        let (token, after) = rest.split_at(length);
        if is_number && is_rounded(token) {
            exact.extend(["\"", token, "\""]);
        } else {
            exact.push_str(token);
        }
        rest = after;
    }
    serde_json::from_str(&exact)
}

/// The length of the JSON string at the start of `text`, with its quotes.
pub fn string_length(text: &str) -> usize {
    let mut bytes = text.bytes().enumerate().skip(1);
    while let Some((offset, byte)) = bytes.next() {
        if byte == b'"' {
            return offset + 1;
        } else if byte == b'\\' {
            bytes.next();
        }
    }
    text.len()
}

fn is_rounded(number: &str) -> bool {
    match number.parse::<Number>() {
        Ok(kept) => significant_digits(&kept.to_string()) != significant_digits(number),
        // It is beyond the range of a double, or no number at all.
        Err(_) => number.parse::<f64>().is_ok(),
    }
}

fn significant_digits(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa
        .replace(['-', '.'], "")
        .trim_matches('0')
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_number_that_would_be_rounded_becomes_a_string() {
        let kept = r#"[1.50, -9007199254740993, 1e+20, 0.0, true, "\"99999999999999.99"]"#;
        assert_eq!(parse(kept).unwrap(), kept.parse::<Value>().unwrap());
        for number in [
            "99999999999999.99",
            "18446744073709551617",
            "1e400",
            "-1e-400",
        ] {
            let value = parse(&format!(r#"{{"é": [{number}]}}"#)).unwrap();
            assert_eq!(value["é"][0], number);
        }
        assert!(parse("[1-]").is_err() && parse("\"open").is_err());
    }
}
