//! Tells valid PostgreSQL that the parsers lack from malformed SQL.
//!
//! The text files beside this one describe the syntax of PostgreSQL 15. They are used only after a
//! parser has reported a syntax error, so a statement that parses pays nothing. If they accept the
//! text, the error becomes 0A000. The message names the missing feature if the grammar marks one,
//! and otherwise the command and the token at which the parser stopped.
//!
//! No tree is built and no name is looked up, so a refused statement may have other faults too.

mod matcher;
mod notation;
mod tokens;

use std::sync::LazyLock;

use kernel_base::error::Error;
use notation::Grammar;

/// A longer text keeps its syntax error.
const TOKENS_MAX: usize = 10_000;

static GRAMMAR: LazyLock<Grammar> = LazyLock::new(|| {
    Grammar::read(&[
        include_str!("keywords.txt"),
        include_str!("expressions.txt"),
        include_str!("queries.txt"),
        include_str!("statements.txt"),
        include_str!("tables.txt"),
        include_str!("objects.txt"),
    ])
});

/// Turns a parser's syntax error into 0A000 if PostgreSQL's grammar accepts `text`.
#[cold]
pub(crate) fn refuse_if_valid(text: &str, error: Error) -> Error {
    let place = error.message().strip_prefix("syntax error");
    let Some(feature) = place.and_then(|place| missing_feature(text, place)) else {
        return error;
    };
    let refusal = Error::unsupported(feature)
        .hint("PostgreSQL has this syntax; docs/reference/sql.md lists what is available here");
    match error.position() {
        Some(position) => refusal.at(position),
        None => refusal,
    }
}

/// True if PostgreSQL's grammar accepts `text`.
pub(crate) fn is_valid(text: &str) -> bool {
    accepted(text).is_some()
}

/// The tokens of a valid text, and the first missing feature that it uses.
fn accepted(text: &str) -> Option<(Vec<tokens::Token>, Option<&'static str>)> {
    let tokens = tokens::scan(text, TOKENS_MAX)?;
    let end = matcher::longest(&GRAMMAR, "script", &tokens)?;
    (end.at == tokens.len()).then_some((tokens, end.feature))
}

/// `place` is the rest of the parser's message.
fn missing_feature(text: &str, place: &str) -> Option<String> {
    let (tokens, feature) = accepted(text)?;
    if let Some(feature) = feature {
        return Some(feature.to_owned());
    }
    // An error without a token is about something that the grammar does not check, such as an
    // escape in a string.
    if !place.starts_with(" at ") {
        return None;
    }
    let command = matcher::longest(&GRAMMAR, "command", &tokens).map(|end| {
        Vec::from_iter(tokens[..end.at].iter().map(|token| token.text.as_str())).join(" ")
    });
    let command = command.as_deref().unwrap_or("SELECT");
    let token = place.split('"').nth(1).unwrap_or_default();
    if command
        .split(' ')
        .skip(1)
        .any(|word| word.eq_ignore_ascii_case(token))
    {
        return Some(command.to_owned());
    }
    Some(format!("the syntax of {command}{place}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_are_recognised_and_texts_beyond_the_limits_are_not() {
        let list = |n| format!("SELECT {} 1", "f(a) + 1, ".repeat(n));
        let nested = |n| format!("SELECT {}1{}", "(".repeat(n), ")".repeat(n));
        assert!(is_valid(&list(1000)) && is_valid(&nested(64)));
        assert!(!is_valid(&list(2000)) && !is_valid(&nested(4000)));
    }

    proptest::proptest! {
        #[test]
        fn no_text_that_leaves_a_parenthesis_open_is_valid(text in "[ ;'\"$&.:<uxE1/*\n\\\\é-]{0,30}") {
            let text = format!("SELECT ({text}");
            proptest::prop_assert!(!is_valid(&text));
        }
    }
}
