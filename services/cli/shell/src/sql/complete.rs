//! Tab completion in the shell: keywords, backslash commands, and the names in the catalogue.

use rustyline::completion::Completer;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};

pub const NAMES: &str = include_str!("catalog/names.sql");

const KEYWORDS: &str = "ALTER ANALYZE AND BEGIN BETWEEN CASCADE COLUMN COMMENT COMMIT CONFLICT \
    CONSTRAINT CREATE DATABASE DEFAULT DELETE DISTINCT DROP EXISTS EXPLAIN FOREIGN FROM FUNCTION \
    GROUP HAVING INDEX INSERT INTERVAL INTO JOIN LEFT LIMIT NULL OFFSET ORDER PRIMARY REFERENCES \
    RENAME RETURNING ROLLBACK SAVEPOINT SCHEMA SELECT SEQUENCE SET SHOW TABLE TRUNCATE UNION \
    UNIQUE UPDATE VALUES VIEW WHERE WITH";
const COMMANDS: &str = r"\d \dT \df \di \dn \ds \dt \dv \l \q \timing \watch";

#[derive(Default)]
pub struct Completion {
    pub names: Vec<String>,
}

impl Completion {
    /// The start of the last word of `line`, and the words that can replace it.
    fn candidates(&self, line: &str) -> (usize, Vec<String>) {
        let in_word = |c: char| c.is_alphanumeric() || "_.\"\\".contains(c);
        let start = line.trim_end_matches(in_word).len();
        let found = self.starting_with(&line[start..], line.starts_with('\\'));
        match line[start..].rfind('.') {
            // After an alias, complete the column.
            Some(dot) if found.is_empty() => {
                let start = start + dot + 1;
                (start, self.starting_with(&line[start..], true))
            }
            _ => (start, found),
        }
    }

    fn starting_with(&self, word: &str, names_only: bool) -> Vec<String> {
        let (lower, upper) = (word.to_lowercase(), word.to_uppercase());
        let keywords = KEYWORDS.split_whitespace().filter(|_| !names_only);
        let keywords = keywords.filter(|keyword| keyword.starts_with(&upper));
        let keywords = keywords.map(|keyword| match word == lower {
            true => keyword.to_lowercase(),
            false => keyword.to_owned(),
        });
        let commands = COMMANDS.split(' ').filter(|_| !word.is_empty());
        let names = self.names.iter().map(String::as_str).chain(commands);
        // A control character in a name would act on the terminal.
        let names = names.filter(|name| {
            (name.starts_with(word) || name.starts_with(&lower)) && !name.contains(char::is_control)
        });
        let mut found: Vec<String> = keywords.chain(names.map(str::to_owned)).collect();
        found.sort();
        found.dedup();
        found
    }
}

impl Completer for Completion {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(self.candidates(&line[..position]))
    }
}

impl Hinter for Completion {
    type Hint = String;
}

impl Highlighter for Completion {}
impl Validator for Completion {}
impl Helper for Completion {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keywords_commands_and_names_are_completed() {
        let names = ["task", "task_id", "dbos.nodes", "\"Té\"", "\"T\x1b\""];
        let completion = Completion {
            names: names.map(str::to_owned).to_vec(),
        };
        for (line, start, expected) in [
            ("sel", 0, "select"),
            ("SELECT * FR", 9, "FROM"),
            ("select * from ta", 14, "table task task_id"),
            (r"\d ta", 3, "task task_id"),
            ("select * from dbos.n", 14, "dbos.nodes"),
            ("select t.task_", 9, "task_id"),
            ("table \"T", 6, "\"Té\""),
            (r"\ti", 0, r"\timing"),
        ] {
            let (at, found) = completion.candidates(line);
            assert_eq!((at, found.join(" ").as_str()), (start, expected), "{line}");
        }
    }
}
