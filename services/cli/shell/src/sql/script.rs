//! Splits a script into statements and backslash commands, in one pass over the text.
//!
//! The lexical rules are the server's own, so both count the same statements. That count tells
//! which statement failed when an error has no position.

use std::ops::Range;

use dbos_operation::Result;
use dbos_operation::source::{BYTE_ORDER_MARK, Source};
use kernel_sql_syntax::control::Kind;
use kernel_sql_syntax::lexer;

use super::backslash::{self, CatalogQuery, Command, Watch};

pub struct Script<'a> {
    pub source: &'a Source,
    pub steps: Vec<Step>,
    pub end: End,
    /// The script ends with `\watch`, which repeats its last statement.
    pub watch: Option<Watch>,
}

pub struct Step {
    /// Byte offsets in the source, without the semicolon and the surrounding comments.
    pub range: Range<usize>,
    pub action: Action,
}

pub enum Action {
    Sql(Kind),
    Catalog(CatalogQuery),
    Help,
    /// Turns timing on or off; `None` toggles it.
    Timing(Option<bool>),
}

/// How the text of a script ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Complete,
    /// The last statement has no semicolon.
    InStatement,
    /// The `/*` at this byte offset is not closed.
    InComment(usize),
    /// At `\q`, perhaps after a statement without a semicolon. The rest is not read.
    Quit {
        in_statement: bool,
    },
}

impl<'a> Script<'a> {
    /// Fails on a backslash command that is unknown or misplaced.
    pub fn parse(source: &'a Source) -> Result<Self> {
        let text = source.text.as_str();
        let mut script = Self {
            source,
            steps: Vec::new(),
            end: End::Complete,
            watch: None,
        };
        let mut statement: Option<Range<usize>> = None;
        let mut at = 0;
        while at < text.len() && script.end == End::Complete {
            let rest = &text[at..];
            if let Some(end) = lexer::blank(text, at) {
                at = end;
            } else if rest.starts_with("/*") {
                script.end = End::InComment(at);
            } else if statement.is_none() && rest.starts_with(BYTE_ORDER_MARK) {
                // Concatenated files each bring their own.
                at += BYTE_ORDER_MARK.len_utf8();
            } else if script.watch.is_some() {
                return Err(source.error(at, r"\watch must be the last command"));
            } else if rest.starts_with(';') {
                script.push_sql(statement.take())?;
                at += 1;
            } else if rest.starts_with('\\') {
                let end = at + rest.find(['\n', '\r']).unwrap_or(rest.len());
                script.push_backslash(at..end, statement.is_some())?;
                if script.watch.is_some() {
                    script.push_sql(statement.take())?;
                }
                at = end;
            } else {
                let start = statement.map_or(at, |range| range.start);
                at = lexer::token(text, at);
                statement = Some(start..at);
            }
        }
        if statement.is_some() && script.end == End::Complete {
            script.end = End::InStatement;
        }
        script.push_sql(statement)?;
        Ok(script)
    }

    /// What the server receives for a step, if anything.
    pub fn sql<'s>(&'s self, step: &'s Step) -> Option<&'s str> {
        match &step.action {
            Action::Sql(_) => Some(&self.source.text[step.range.clone()]),
            Action::Catalog(query) => Some(&query.sql),
            Action::Help | Action::Timing(_) => None,
        }
    }

    /// The line on which step `index` starts.
    pub fn line(&self, index: usize) -> usize {
        self.source.line(self.steps[index].range.start)
    }

    /// The index of the last step that is an SQL statement.
    pub fn last_statement(&self) -> Option<usize> {
        let is_sql = |step: &Step| matches!(step.action, Action::Sql(_));
        self.steps.iter().rposition(is_sql)
    }

    fn push_sql(&mut self, range: Option<Range<usize>>) -> Result<()> {
        let Some(range) = range else {
            return Ok(());
        };
        let sql = &self.source.text[range.clone()];
        // The driver cannot exchange the data of COPY in a simple query.
        if sql[..lexer::token(sql, 0)].eq_ignore_ascii_case("COPY") {
            let failure = self.source.error(range.start, "dbos sql does not run COPY");
            return Err(failure.hint(r"use psql, which also has \copy, or export with --csv"));
        }
        let action = Action::Sql(Kind::of(sql));
        self.steps.push(Step { range, action });
        Ok(())
    }

    fn push_backslash(&mut self, range: Range<usize>, in_statement: bool) -> Result<()> {
        let command = backslash::parse(&self.source.text[range.clone()])
            .map_err(|failure| self.source.point_at(range.start, failure))?;
        let actions = match command {
            Command::Quit => {
                self.end = End::Quit { in_statement };
                return Ok(());
            }
            Command::Watch(watch) => {
                self.watch = Some(watch);
                return Ok(());
            }
            Command::Timing(on) => vec![Action::Timing(on)],
            Command::Help => vec![Action::Help],
            Command::Describe(queries) => queries.into_iter().map(Action::Catalog).collect(),
        };
        if in_statement {
            let message = "a backslash command cannot be inside a statement";
            let failure = self.source.error(range.start, message);
            return Err(failure.hint("end the statement before it with a semicolon"));
        }
        self.steps.extend(actions.into_iter().map(|action| Step {
            range: range.clone(),
            action,
        }));
        Ok(())
    }
}

impl Step {
    pub fn kind(&self) -> Kind {
        match self.action {
            Action::Sql(kind) => kind,
            Action::Catalog(_) | Action::Help | Action::Timing(_) => Kind::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> (Vec<String>, End) {
        let source = Source::new(text.into(), None);
        let script = Script::parse(&source).unwrap();
        let step = |step: &Step| source.text[step.range.clone()].to_owned();
        (script.steps.iter().map(step).collect(), script.end)
    }

    #[test]
    fn a_statement_ends_with_its_semicolon() {
        for (text, end) in [
            ("select 1;", End::Complete),
            ("select 1; -- done\n", End::Complete),
            ("select ';'; /* a /* b */ */", End::Complete),
            ("create function f() as $$ select 1; $$;", End::Complete),
            ("-- done;\n", End::Complete),
            ("select 1", End::InStatement),
            ("select ';", End::InStatement),
            ("select E'\\é", End::InStatement),
            ("create function f() as $$ select 1;\n", End::InStatement),
            ("select 1; /* a /* b */", End::InComment(10)),
        ] {
            assert_eq!(parse(text).1, end, "{text}");
        }
    }

    #[test]
    fn backslashes_are_commands_only_outside_quotes_and_comments() {
        let text = "select '\\q' -- \\q\r; \\dt\r\n\u{feff}select $$\n\\q$$;\n\\q\n\\nonsense";
        let (steps, end) = parse(text);
        assert_eq!(steps, [r"select '\q'", r"\dt", "select $$\n\\q$$"]);
        assert_eq!(
            end,
            End::Quit {
                in_statement: false
            }
        );
    }

    /// A splitter that rescans the text for each statement would need hours for this.
    #[test]
    fn a_script_of_many_statements_is_split_in_one_pass() {
        let text = "insert into t values ($1, 'é;'); /* c */ -- d\r\\?\r".repeat(100_000);
        assert_eq!(parse(&text).0.len(), 200_000);
    }
}
