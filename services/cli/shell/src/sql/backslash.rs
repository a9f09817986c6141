//! The backslash commands of psql that `dbos sql` understands.
//!
//! Each `\d` command becomes self-contained queries over `pg_catalog`. They are sent with the
//! statements around them, so a `\d` does not split a script's transaction.

use std::time::Duration;

use dbos_operation::{Failure, Result};

pub const HELP: &str = r"\d                list tables, views and sequences
\d NAME           describe a table or view: its columns, indexes and constraints
\dt [PATTERN]     list tables; \dv views, \di indexes, \ds sequences
\df [PATTERN]     list functions
\dT [PATTERN]     list enum types
\dn [PATTERN]     list schemas
\l [PATTERN]      list databases
\timing [on|off]  show how long each query takes
\watch [SECONDS] [count=N]   repeat the last statement until Ctrl-C, by default every 2 seconds
\q                quit, or end the script
\?                show this help
A + after \d, \dt, \dv, \di, \ds, \df or \dn adds the comments, and the sizes of relations.
In a PATTERN, * matches any text and ? one character.
`\dv+ os.*` lists the operating system's views, and `\dv+ dbos.*` those of the kernel.";

const RELATIONS: &str = include_str!("catalog/relations.sql");
const FUNCTIONS: &str = include_str!("catalog/functions.sql");
const COLUMNS: &str = include_str!("catalog/columns.sql");
const INDEXES: &str = include_str!("catalog/indexes.sql");
const CHECKS: &str = include_str!("catalog/checks.sql");
const FOREIGN_KEYS: &str = include_str!("catalog/foreign_keys.sql");
const VIEW: &str = include_str!("catalog/view.sql");
const SIZES: &str = include_str!("catalog/sizes.sql");
const COMMENT: &str = include_str!("catalog/comment.sql");
const SCHEMAS: &str = include_str!("catalog/schemas.sql");
const DATABASES: &str = include_str!("catalog/databases.sql");
const ENUMS: &str = include_str!("catalog/enums.sql");

/// What a `+` adds to the select lists of `COLUMNS`, `FUNCTIONS` and `SCHEMAS`.
const COLUMN_COMMENT: &str =
    r#", coalesce(pg_catalog.col_description(a.attrelid, a.attnum), '') AS "Description""#;
const FUNCTION_COMMENT: &str =
    r#", coalesce(pg_catalog.obj_description(p.oid, 'pg_proc'), '') AS "Description""#;
const SCHEMA_COMMENT: &str =
    r#", coalesce(pg_catalog.obj_description(n.oid, 'pg_namespace'), '') AS "Description""#;

#[derive(Clone, Copy)]
pub struct Watch {
    pub interval: Duration,
    /// How often the statement runs in all.
    pub count: u64,
}

pub enum Command {
    Describe(Vec<CatalogQuery>),
    Help,
    Timing(Option<bool>),
    Watch(Watch),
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
    let arguments = &words[1..];
    let (plain, verbose) = name
        .strip_suffix('+')
        .map_or((name, false), |plain| (plain, true));
    let pattern = arguments.first();
    let detailed = |template, details| with_details(template, verbose.then_some(details));
    let relations = |title, kinds| list(title, &detailed(RELATIONS, SIZES), pattern, kinds);
    let (command, arguments_max) = match plain {
        r"\q" | r"\quit" => (Command::Quit, 0),
        r"\?" => (Command::Help, 0),
        r"\d" => match pattern.filter(|table| !table.contains(['*', '?'])) {
            Some(table) => (describe(table, verbose), 1),
            None => (relations("Relations", "[rpvmSf]"), 1),
        },
        r"\dt" => (relations("Tables", "[rp]"), 1),
        r"\dv" => (relations("Views", "v"), 1),
        r"\di" => (relations("Indexes", "i"), 1),
        r"\ds" => (relations("Sequences", "S"), 1),
        r"\df" => {
            let template = detailed(FUNCTIONS, FUNCTION_COMMENT);
            (list("Functions", &template, pattern, ""), 1)
        }
        r"\dT" => (list("Enum types", ENUMS, pattern, ""), 1),
        r"\dn" => {
            let template = detailed(SCHEMAS, SCHEMA_COMMENT);
            (list("Schemas", &template, pattern, ""), 1)
        }
        r"\l" | r"\list" => (list("Databases", DATABASES, pattern, ""), 1),
        r"\timing" => (timing(pattern.copied())?, 1),
        r"\watch" => (watch(arguments)?, 2),
        _ => {
            let hint = r"\? lists the commands of dbos sql; use psql for the others";
            return Err(Failure::new(format!("unknown backslash command {name}")).hint(hint));
        }
    };
    if arguments.len() > arguments_max {
        return Err(Failure::new(format!("too many arguments for {name}"))
            .hint("a backslash command extends to the end of its line"));
    }
    Ok(command)
}

fn timing(argument: Option<&str>) -> Result<Command> {
    Ok(Command::Timing(match argument {
        None => None,
        Some(on) if on.eq_ignore_ascii_case("on") => Some(true),
        Some(off) if off.eq_ignore_ascii_case("off") => Some(false),
        Some(other) => {
            return Err(Failure::new(format!(
                r"\timing takes on or off, not {other}"
            )));
        }
    }))
}

fn watch(arguments: &[&str]) -> Result<Command> {
    let (mut interval, mut count) = (Duration::from_secs(2), u64::MAX);
    for argument in arguments {
        let invalid = || {
            Failure::new(format!(r"invalid argument of \watch: {argument}"))
                .hint(r"for example, \watch 0.5 count=10")
        };
        match argument.split_once('=').unwrap_or(("i", argument)) {
            ("c" | "count", n) => count = n.parse().ok().filter(|n| *n > 0).ok_or_else(invalid)?,
            ("i" | "interval", seconds) => {
                let seconds = seconds.parse().map_err(|_| invalid())?;
                interval = Duration::try_from_secs_f64(seconds).map_err(|_| invalid())?;
            }
            _ => return Err(invalid()),
        }
    }
    Ok(Command::Watch(Watch { interval, count }))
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

/// Adds columns to the select list of a query whose `FROM` starts a line.
fn with_details(template: &str, details: Option<&str>) -> String {
    match details {
        Some(details) => template.replacen("\nFROM ", &format!("\n{details}\nFROM "), 1),
        None => template.to_owned(),
    }
}

fn describe(table: &str, verbose: bool) -> Command {
    let query = |title: &str, template: &str, optional| CatalogQuery {
        title: format!("{title} of {table}"),
        sql: bind(template, &[table]),
        optional,
    };
    let columns = with_details(COLUMNS, verbose.then_some(COLUMN_COMMENT));
    let mut queries = Vec::from_iter(verbose.then(|| query("Description", COMMENT, true)));
    queries.extend([
        query("Columns", &columns, false),
        query("Indexes", INDEXES, true),
        query("Checks", CHECKS, true),
        query("Foreign keys", FOREIGN_KEYS, true),
        query("Definition", VIEW, true),
    ]);
    Command::Describe(queries)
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
