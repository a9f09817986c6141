//! Finds where tokens and statements begin and end, without allocating for a token.
//!
//! It knows PostgreSQL's strings, quoted identifiers, dollar quotes and comments. Session statements,
//! utility statements and PL/pgSQL are read with it. Queries and DDL are tokenised by sqlparser, whose
//! parser needs its own tokens.

/// The statements of `text` with their byte offsets; pieces without any token are left out.
pub fn statements(text: &str) -> Vec<(usize, &str)> {
    let bytes = text.as_bytes();
    let mut found = Vec::new();
    let (mut at, mut start) = (0, None);
    while at < bytes.len() {
        if let Some(end) = blank(text, at) {
            at = end;
            continue;
        }
        if bytes[at] == b';' {
            if start.is_some_and(|start| has_open_body(&text[start..at])) {
                break;
            }
            if let Some(start) = start.take() {
                found.push((start, text[start..at].trim_end()));
            }
            at += 1;
            continue;
        }
        start.get_or_insert(at);
        at = token(text, at);
    }
    if let Some(start) = start {
        found.push((start, text[start..].trim_end()));
    }
    found
}

/// True if `text` ends inside BEGIN ATOMIC or the actions of a rule, where a semicolon does not end
/// the statement. Both are refused, so the rest of the script need not be split.
fn has_open_body(text: &str) -> bool {
    let mut words = crate::words::Words::new(text);
    if !words.eat("CREATE") || words.eat("OR") && !words.eat("REPLACE") {
        return false;
    }
    let is_rule = words.eat("RULE");
    if !is_rule && !words.eat("FUNCTION") && !words.eat("PROCEDURE") {
        return false;
    }
    let mut depth = 0;
    while let Some(word) = words.next() {
        depth += i32::from(word == "(") - i32::from(word == ")");
        if depth == 0 && word.eq_ignore_ascii_case("BEGIN") && words.eat("ATOMIC") {
            return true;
        }
    }
    is_rule && depth > 0
}

/// End of the white space or comment at `at`, if there is one. An unclosed comment is a token.
#[inline]
pub fn blank(text: &str, at: usize) -> Option<usize> {
    match text.as_bytes().get(at)? {
        b'-' | b'/' => comment(text, at),
        byte => byte.is_ascii_whitespace().then_some(at + 1),
    }
}

fn comment(text: &str, at: usize) -> Option<usize> {
    let rest = &text.as_bytes()[at..];
    if rest.starts_with(b"--") {
        return Some(
            rest.iter()
                .position(|&b| b == b'\n' || b == b'\r')
                .map_or(text.len(), |n| at + n + 1),
        );
    }
    if !rest.starts_with(b"/*") {
        return None;
    }
    let (mut depth, mut n) = (0usize, 0);
    while n < rest.len() {
        if rest[n..].starts_with(b"/*") {
            depth += 1;
            n += 2;
        } else if rest[n..].starts_with(b"*/") {
            depth -= 1;
            n += 2;
            if depth == 0 {
                return Some(at + n);
            }
        } else {
            n += 1;
        }
    }
    None
}

/// End of the token at `at`, which is neither blank nor a semicolon.
pub fn token(text: &str, at: usize) -> usize {
    let rest = &text.as_bytes()[at..];
    match rest[0] {
        b'\'' | b'"' => at + quoted(rest, false).unwrap_or(rest.len()),
        b'/' if rest.starts_with(b"/*") => text.len(),
        b'$' => {
            at + dollar_tag(rest).map_or(1, |tag| dollar_quoted(rest, tag).unwrap_or(rest.len()))
        }
        b'e' | b'E' if rest.get(1) == Some(&b'\'') => {
            at + quoted(&rest[1..], true).map_or(rest.len(), |length| 1 + length)
        }
        first if word(first) => {
            at + rest
                .iter()
                .position(|&b| !word(b) && b != b'$')
                .unwrap_or(rest.len())
        }
        _ => at + 1,
    }
}

pub(crate) fn word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte >= 0x80
}

/// The length of the string or quoted identifier that `rest` begins with; none if it is not closed.
/// A doubled quote stands for itself.
pub(crate) fn quoted(rest: &[u8], escapes: bool) -> Option<usize> {
    let (quote, mut n) = (rest[0], 1);
    while n < rest.len() {
        match rest[n] {
            b'\\' if escapes => n += 2,
            byte if byte != quote => n += 1,
            _ if rest.get(n + 1) == Some(&quote) => n += 2,
            _ => return Some(n + 1),
        }
    }
    None
}

/// The length of `$tag$`, if `rest` begins with that.
pub(crate) fn dollar_tag(rest: &[u8]) -> Option<usize> {
    let end = 1 + rest[1..].iter().position(|&b| !word(b))?;
    (rest[end] == b'$' && !rest[1].is_ascii_digit()).then_some(end + 1)
}

/// The length of a dollar-quoted string whose tag has `tag` bytes; none if it is not closed.
pub(crate) fn dollar_quoted(rest: &[u8], tag: usize) -> Option<usize> {
    let (open, body) = rest.split_at(tag);
    let length = body.windows(tag).position(|window| window == open)?;
    Some(tag + length + tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<&str> {
        statements(text)
            .into_iter()
            .map(|(_, statement)| statement)
            .collect()
    }

    #[test]
    fn semicolons_inside_quotes_and_comments_do_not_separate() {
        assert_eq!(texts("select 1; select 2 ;"), ["select 1", "select 2"]);
        assert_eq!(
            texts("select ';''' ; select \"a;b\""),
            ["select ';'''", "select \"a;b\""]
        );
        assert_eq!(texts(r"select E'\';' ; x"), [r"select E'\';'", "x"]);
        assert_eq!(
            texts("create function f() as $a$ x; $$ y; $a$ ; z"),
            ["create function f() as $a$ x; $$ y; $a$", "z"]
        );
        assert_eq!(
            texts("select $1; select a$1;b"),
            ["select $1", "select a$1", "b"]
        );
        assert_eq!(
            texts("-- a;b\nselect /* ; /* ; */ ; */ 1"),
            ["select /* ; /* ; */ ; */ 1"]
        );
        assert_eq!(texts("-- a\rselect 1;\r-- b\rx"), ["select 1", "x"]);
        assert_eq!(texts(" ;; -- nothing\n ; "), Vec::<&str>::new());
        assert_eq!(texts("select 'open; "), ["select 'open;"]);
        assert_eq!(statements("  select 1;\nselect x")[1], (12, "select x"));
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_cut_without_panic(text in "[ ;'\"$aE1/*\n\\\\é-]{0,40}") {
            for (at, statement) in statements(&text) {
                proptest::prop_assert_eq!(&text[at..at + statement.len()], statement);
            }
        }
    }
}
