//! The backslash commands of psql that `dbos sql` understands.
//!
//! Each `\d` command becomes self-contained queries over `pg_catalog`. They are sent with the
//! statements around them, so a `\d` does not split a script's transaction.

use crate::exit::{Failure, Result};

pub const HELP: &str = r"\d              list tables, views and sequences
\d NAME         describe a table: its columns, indexes and checks
\dt [PATTERN]   list tables
\df [PATTERN]   list functions
\q              quit, or end the script
\?              show this help
In a PATTERN, * matches any text and ? one character. `\d dbos.*` lists the system tables.";

const RELATIONS: &str = include_str!("catalog/relations.sql");
const FUNCTIONS: &str = include_str!("catalog/functions.sql");
const COLUMNS: &str = include_str!("catalog/columns.sql");
const INDEXES: &str = include_str!("catalog/indexes.sql");
const CHECKS: &str = include_str!("catalog/checks.sql");

pub enum Command {
    Describe(Vec<CatalogQuery>),
    Help,
    Quit,
}

pub struct CatalogQuery {
    pub title: String,
    pub sql: String,
    /// An empty result is not printed.
    pub optional: bool,
}

/// Parses a command, from its backslash to the end of its line.
pub fn parse(line: &str) -> Result<Command> {
    let words = words(line);
    let name = words.first().copied().unwrap_or(line);
    Ok(match (name, &words[1..]) {
        (r"\q" | r"\quit", []) => Command::Quit,
        (r"\?", []) => Command::Help,
        (r"\d", [table]) if !table.contains(['*', '?']) => describe(table),
        (r"\d", [] | [_]) => list("Relations", RELATIONS, words.get(1), "[rpvmSf]"),
        (r"\dt", [] | [_]) => list("Tables", RELATIONS, words.get(1), "[rp]"),
        (r"\df", [] | [_]) => list("Functions", FUNCTIONS, words.get(1), ""),
        (r"\q" | r"\quit" | r"\?" | r"\d" | r"\dt" | r"\df", _) => {
            return Err(Failure::new(format!("too many arguments for {name}"))
                .hint("a backslash command extends to the end of its line"));
        }
        _ => {
            let hint = r"dbos sql knows \d, \d NAME, \dt, \df, \q and \?; use psql for the others";
            return Err(Failure::new(format!("unknown backslash command {name}")).hint(hint));
        }
    })
}

/// Splits at white space outside double quotes. Drops a final semicolon and a final comment.
fn words(line: &str) -> Vec<&str> {
    let mut quoted = false;
    let words = line.split(|c: char| {
        quoted ^= c == '"';
        c.is_whitespace() && !quoted
    });
    words
        .take_while(|word| !word.starts_with("--"))
        .map(|word| word.trim_end_matches(';'))
        .filter(|word| !word.is_empty())
        .collect()
}

fn describe(table: &str) -> Command {
    let query = |title: &str, template, optional| CatalogQuery {
        title: format!("{title} of {table}"),
        sql: bind(template, &[table]),
        optional,
    };
    Command::Describe(vec![
        query("Columns", COLUMNS, false),
        query("Indexes", INDEXES, true),
        query("Checks", CHECKS, true),
    ])
}

fn list(title: &str, template: &str, pattern: Option<&&str>, kinds: &str) -> Command {
    let (schema, name) = regexes(pattern.unwrap_or(&"*"));
    Command::Describe(vec![CatalogQuery {
        title: title.to_owned(),
        sql: bind(template, &[&schema, &name, kinds]),
        optional: false,
    }])
}

/// The regular expressions for the schema and the name in a psql pattern. The first is empty if
/// the pattern has no schema.
fn regexes(pattern: &str) -> (String, String) {
    let (mut schema, mut name) = (String::new(), String::new());
    let mut quoted = false;
    for c in pattern.chars() {
        match c {
            '"' => quoted = !quoted,
            '.' if !quoted => schema = format!("^{}$", std::mem::take(&mut name)),
            '*' if !quoted => name.push_str(".*"),
            '?' if !quoted => name.push('.'),
            _ if r"\.+*?()|[]{}^$".contains(c) => name.extend(['\\', c]),
            _ if quoted => name.push(c),
            _ => name.push(c.to_ascii_lowercase()),
        }
    }
    (schema, format!("^{name}$"))
}

/// Replaces `$1` to `$9` with string literals, because the simple protocol has no parameters.
fn bind(template: &str, values: &[&str]) -> String {
    let mut pieces = template.trim_end().split('$');
    let mut sql = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let value = values[usize::from(piece.as_bytes()[0] - b'1')];
        let value = value.replace('\\', r"\\").replace('\'', "''");
        sql += &format!("E'{value}'{}", &piece[1..]);
    }
    sql
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_fold_case_and_expand_wildcards_outside_quotes() {
        assert_eq!(regexes("Sched_*"), (String::new(), "^sched_.*$".into()));
        assert_eq!(
            regexes(r#"db?s."A.*""#),
            ("^db.s$".into(), r"^A\.\*$".into())
        );
    }

    #[test]
    fn arguments_stay_text() {
        assert_eq!(words(r#"\d "a b"; -- note"#), [r"\d", r#""a b""#]);
        assert_eq!(bind("$1 = $2", &[r"'$2\", "b"]), r"E'''$2\\' = E'b'");
    }
}
