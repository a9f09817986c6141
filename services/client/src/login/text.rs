//! Takes parameters out of a connection string, which is a URL or a list of `key=value` pairs.
//!
//! tokio-postgres parses what remains, and reports its mistakes.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

/// All but the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The connection string without the parameters named in `keys`, and those parameters in order.
pub fn take_parameters(text: &str, keys: &[&str]) -> (String, Vec<(String, String)>) {
    let scheme = text.trim_start().split_once("://");
    match scheme.is_some_and(|(scheme, _)| !scheme.contains('=')) {
        true => take_from_url(text, keys),
        false => take_from_pairs(text, keys),
    }
}

fn take_from_url(url: &str, keys: &[&str]) -> (String, Vec<(String, String)>) {
    // A password may contain a question mark.
    let host = url.find('@').unwrap_or(0);
    let Some(query) = url[host..].find('?').map(|offset| host + offset) else {
        return (url.to_owned(), Vec::new());
    };
    let (mut others, mut taken) = (Vec::new(), Vec::new());
    for pair in url[query + 1..].split('&') {
        match pair
            .split_once('=')
            .map(|(key, value)| (decode(key), value))
        {
            Some((key, value)) if keys.contains(&key.as_str()) => taken.push((key, decode(value))),
            _ => others.push(pair),
        }
    }
    let separator = if others.is_empty() { "" } else { "?" };
    let rest = format!("{}{separator}{}", &url[..query], others.join("&"));
    (rest, taken)
}

fn take_from_pairs(mut text: &str, keys: &[&str]) -> (String, Vec<(String, String)>) {
    let (mut rest, mut taken) = (String::new(), Vec::new());
    while let Some((key, tail)) = text.split_once('=') {
        let (value, after) = split_value(tail.trim_start());
        match keys.contains(&key.trim()) {
            true => taken.push((key.trim().to_owned(), value)),
            false => rest += &text[..text.len() - after.len()],
        }
        text = after;
    }
    (rest + text, taken)
}

/// The value at the start of `text` without its quotes and escapes, and the text after it.
fn split_value(text: &str) -> (String, &str) {
    let is_quoted = text.starts_with('\'');
    let mut characters = text.char_indices().skip(is_quoted.into());
    let mut value = String::new();
    while let Some((offset, character)) = characters.next() {
        match character {
            '\\' => value.extend(characters.next().map(|(_, escaped)| escaped)),
            '\'' if is_quoted => return (value, &text[offset + 1..]),
            _ if !is_quoted && character.is_whitespace() => return (value, &text[offset..]),
            _ => value.push(character),
        }
    }
    (value, "")
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Percent-encodes a user's name or a parameter's value for a URL.
pub fn url_encode(text: impl AsRef<[u8]>) -> String {
    percent_encode(text.as_ref(), ENCODED).to_string()
}

/// A connection string, or several separated by commas, without passwords. The text need not be
/// valid.
pub fn without_password(text: &str) -> String {
    let mut strings: Vec<String> = Vec::new();
    for piece in text.split(',') {
        match strings.last_mut() {
            Some(last) if !piece.contains("://") => *last += &format!(",{piece}"),
            _ => strings.push(piece.to_owned()),
        }
    }
    let strip = |text: &String| {
        let (rest, _) = take_parameters(text, &["password"]);
        without_url_password(&rest).unwrap_or(rest)
    };
    strings.iter().map(strip).collect::<Vec<_>>().join(",")
}

fn without_url_password(url: &str) -> Option<String> {
    let start = url.find("://").map_or(0, |scheme| scheme + "://".len());
    let (credentials, tail) = url[start..].split_once('@')?;
    let (user, _) = credentials.split_once(':')?;
    // The password may contain further @ signs that the user did not encode.
    let authority = tail.split(['/', '?']).next()?;
    let host = authority.rfind('@').map_or(0, |sign| sign + 1);
    Some(format!("{}{user}@{}", &url[..start], &tail[host..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_removed_in_every_spelling() {
        for (text, expected) in [
            ("postgres://a:s3@h:1/d", "postgres://a@h:1/d"),
            ("postgres://a:s?3,x@y@h/d", "postgres://a@h/d"),
            ("postgres://a@h:1/d?x=a@b", "postgres://a@h:1/d?x=a@b"),
            ("postgres://h/d?password=s3&x=1", "postgres://h/d?x=1"),
            ("postgres://h/d?p%61ssword=s3", "postgres://h/d"),
            ("postgres://a:s@h,x://b:s@i", "postgres://a@h,x://b@i"),
            ("a:s3@h/d", "a@h/d"),
            ("host=h password = 's \\' 3' user=a", "host=h user=a"),
            ("host=h password='s 3", "host=h"),
        ] {
            assert_eq!(without_password(text), expected);
        }
    }

    #[test]
    fn unreserved_characters_and_stray_percent_signs_stay() {
        assert_eq!(url_encode(b"a-._~/ \xff"), "a-._~%2F%20%FF");
        assert_eq!(decode("%2f%zz+%4"), "/%zz+%4");
    }

    #[test]
    fn an_encoded_value_comes_back() {
        let value = "/a b/ü&%41,@";
        let url = format!("postgres://h?k={}", url_encode(value));
        let expected = vec![("k".to_owned(), value.to_owned())];
        assert_eq!(take_parameters(&url, &["k"]).1, expected);
    }
}
