//! The startup parameter `options`, which carries the server's settings as `-c name=value`.
//!
//! Its words are separated by white space, and a backslash escapes the next character.

/// They change the text of values, or what a statement does, in ways that the product's own
/// statements do not expect. A user sets them for their own statements.
pub const DIALECT: [&str; 17] = [
    "array_nulls",
    "bytea_output",
    "datestyle",
    "dbos.pipeline_flush",
    "dbos.pipeline_order",
    "dbos.request",
    "dbos.session",
    "default_transaction_isolation",
    "extra_float_digits",
    "idle_in_transaction_session_timeout",
    "idle_session_timeout",
    "intervalstyle",
    "quote_all_identifiers",
    "session_replication_role",
    "standard_conforming_strings",
    "timezone",
    "transform_null_equals",
];

/// A service finds its tables by the role's own search path. Its calls wait in the server, and
/// have deadlines of their own.
pub const NOT_FOR_SERVICES: [&str; 4] = [
    "lock_timeout",
    "search_path",
    "statement_timeout",
    "transaction_timeout",
];

/// The argument that sets `name`.
pub fn argument(name: &str, value: &str) -> String {
    let mut argument = format!("-c {name}=");
    for character in value.chars() {
        if character == '\\' || character.is_whitespace() {
            argument.push('\\');
        }
        argument.push(character);
    }
    argument
}

/// The arguments whose setting's name passes `keep`. It gets the name in lower case, and an empty
/// one for an argument that is no setting.
pub fn select(options: &str, keep: impl Fn(&str) -> bool) -> String {
    let mut words = words(options).into_iter();
    let mut kept = Vec::new();
    while let Some(word) = words.next() {
        let value = if word == "-c" { words.next() } else { None };
        let joined = word.strip_prefix("--").or(word.strip_prefix("-c"));
        let pair = value.or(joined).and_then(|pair| pair.split_once('='));
        let name = pair.map_or("", |(name, _)| name);
        let name = name.replace('-', "_").replace('\\', "");
        if keep(&name.to_ascii_lowercase()) {
            kept.push(word);
            kept.extend(value);
        }
    }
    kept.join(" ")
}

/// The words with their escapes. A final backslash is dropped, as a server drops it.
fn words(options: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut start = 0;
    let mut end = options.len();
    let mut characters = options.char_indices();
    while let Some((offset, character)) = characters.next() {
        if character == '\\' && characters.next().is_none() {
            end = offset;
        } else if character.is_ascii_whitespace() {
            words.push(&options[start..offset]);
            start = offset + 1;
        }
    }
    words.push(&options[start..end]);
    words.retain(|word| !word.is_empty());
    words
}
