//! Reads one profile from a file of credentials.
//!
//! The file may have the form of `~/.aws/credentials`, of `~/.aws/config`, or of a shell's or
//! systemd's environment file. An error names the line, but never repeats it.

use std::collections::HashMap;

/// Settings by their names in lower case, without the prefix `aws_`.
pub type Profile = HashMap<String, String>;

/// A line that cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub struct Malformed {
    /// From 1.
    pub line: usize,
    pub expected: &'static str,
}

const SECRETS: [&str; 3] = ["access_key_id", "secret_access_key", "session_token"];

/// The settings under `[name]` or `[profile name]`, and those before the first section.
pub fn parse(text: &str, name: &str) -> Result<Profile, Malformed> {
    let mut profile = Profile::new();
    let mut is_wanted = true;
    let text = text.replace("\r\n", "\n");
    for (line, text) in (1..).zip(text.split(['\n', '\r']).map(str::trim)) {
        let malformed = |expected| Malformed { line, expected };
        if is_blank(text) {
            continue;
        }
        if let Some(rest) = text.strip_prefix('[') {
            is_wanted = section(rest).ok_or(malformed("[PROFILE]"))? == name;
        } else if is_wanted {
            let (key, value) = setting(text).map_err(malformed)?;
            profile.insert(key, value.to_owned());
        }
    }
    profile.retain(|_, value| !value.is_empty());
    Ok(profile)
}

fn is_blank(text: &str) -> bool {
    let text = text.trim_start();
    text.is_empty() || text.starts_with(['#', ';'])
}

/// Takes the text after the opening bracket.
fn section(text: &str) -> Option<&str> {
    let (name, _) = text.split_once(']').filter(|(_, rest)| is_blank(rest))?;
    let name = name.trim();
    value(name.strip_prefix("profile ").unwrap_or(name))
}

fn setting(text: &str) -> Result<(String, &str), &'static str> {
    let text = text.strip_prefix("export ").unwrap_or(text);
    let (key, rest) = text.split_once(['=', ':']).ok_or("NAME = VALUE")?;
    let key = key.trim().to_ascii_lowercase();
    let key = key.strip_prefix("aws_").unwrap_or(&key);
    if !SECRETS.contains(&key) {
        return Ok((key.to_owned(), value(rest).unwrap_or_default()));
    }
    let value = value(rest).ok_or("a closing quote, and at most a comment after it")?;
    if value.contains(|c: char| !c.is_ascii_graphic()) {
        return Err("a value without spaces or typographic quotes");
    }
    Ok((key.to_owned(), value))
}

/// The text without its quotes and its comment.
fn value(text: &str) -> Option<&str> {
    let trimmed = text.trim();
    for quote in ['"', '\''] {
        if let Some(quoted) = trimmed.strip_prefix(quote) {
            let (value, rest) = quoted.split_once(quote)?;
            return is_blank(rest).then_some(value);
        }
    }
    let mut spaces = text.match_indices(char::is_whitespace).map(|(at, _)| at);
    let end = spaces.find(|at| is_blank(&text[*at..]));
    Some(text[..end.unwrap_or(text.len())].trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_of_other_tools_give_the_same_credentials() {
        for text in [
            "[default]\naws_access_key_id = ID\naws_secret_access_key = a/b+c#d=\n",
            "[default] # ours\r\naws_access_key_id=\"ID\" ; old\r\naws_secret_access_key='a/b+c#d='",
            "export AWS_ACCESS_KEY_ID=ID # ours\nexport AWS_SECRET_ACCESS_KEY=\"a/b+c#d=\";\n",
            "AWS_ACCESS_KEY_ID=ID\rAWS_SECRET_ACCESS_KEY=a/b+c#d=\rAWS_SESSION_TOKEN=\r",
            "[other]\nrubbish\n[profile default]\n\taws_access_key_id: ID\n\
             s3 =\n  addressing_style = path\naws_secret_access_key : a/b+c#d=\t# ours\n\
             [profile later]\naws_access_key_id = LATER",
        ] {
            let profile = parse(text, "default").unwrap();
            let found = SECRETS.map(|name| profile.get(name).map(String::as_str));
            assert_eq!(found, [Some("ID"), Some("a/b+c#d="), None], "{text:?}");
        }
    }

    #[test]
    fn an_error_has_the_number_of_its_line() {
        for line in [
            "[default",
            "AKIA secret",
            "aws_access_key_id = \"ID",
            "aws_access_key_id = I D",
            "aws_access_key_id = \u{201c}ID\u{201d}",
        ] {
            let error = parse(&format!("# ours\r\n\r\n{line}\r\n"), "default").unwrap_err();
            assert_eq!(error.line, 3, "{line}");
        }
    }
}
