//! The declaration of a cursor, OPEN, FETCH, MOVE, CLOSE, and FOR over a cursor.

use super::super::ast::{
    BoundCursor, CursorAction, CursorArgument, CursorQuery, Execute, ExecuteFor, Fragment, Motion,
    Name, StatementKind,
};
use super::super::lexer::Kind;
use super::Parser;
use kernel_base::error::{Error, Result};

/// The directions without a count.
const FIXED: [(&str, Motion, i64); 5] = [
    ("next", Motion::Relative, 1),
    ("prior", Motion::Relative, -1),
    ("first", Motion::Absolute, 1),
    ("last", Motion::Absolute, -1),
    ("all", Motion::Forward, i64::MAX),
];
const BEFORE_CURSOR: [&str; 2] = ["from", "in"];

impl Parser<'_> {
    /// `[[NO] SCROLL] CURSOR [(parameters)] FOR query;`, if that comes next.
    pub(super) fn bound_cursor(&mut self, name: &str) -> Result<Option<BoundCursor>> {
        let first = self.next;
        let scrolls = self.scrolls();
        if !self.eat_word("cursor") {
            self.next = first;
            return Ok(None);
        }
        let parameters = self
            .enclosed_list(|parser| Ok((parser.identifier()?, parser.type_name(&[",", ")"])?)))?;
        if !self.eat_word("is") {
            self.expect_word("for")?;
        }
        let query = self.fragment(&[";"])?;
        self.advance();
        self.bound_cursors.push(name.to_owned());
        self.is_dynamic = true;
        Ok(Some(BoundCursor {
            parameters,
            query,
            scrolls,
        }))
    }

    fn scrolls(&mut self) -> bool {
        let is_refused = self.at_word("no") && self.word_at(1, "scroll") && self.eat_word("no");
        self.eat_word("scroll");
        !is_refused
    }

    /// Empty without parentheses.
    fn enclosed_list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = Vec::new();
        if self.eat_symbol("(") {
            items.push(item(self)?);
            while self.eat_symbol(",") {
                items.push(item(self)?);
            }
            self.expect_symbol(")")?;
        }
        Ok(items)
    }

    fn cursor_arguments(&mut self) -> Result<Vec<CursorArgument>> {
        self.enclosed_list(|parser| {
            let is_named = parser.symbol_at(1, ":=");
            let name = is_named.then(|| parser.identifier()).transpose()?;
            parser.eat_symbol(":=");
            Ok((name, parser.fragment(&[",", ")"])?))
        })
    }

    pub(super) fn cursor_statement(&mut self, verb: &str) -> Result<StatementKind> {
        self.advance();
        self.is_dynamic = true;
        let (cursor, action) = match verb {
            "open" => (self.name()?, self.open()?),
            "close" => (self.name()?, CursorAction::Close),
            _ => self.fetch(verb == "fetch")?,
        };
        self.expect_symbol(";")?;
        Ok(StatementKind::Cursor(cursor, Box::new(action)))
    }

    fn open(&mut self) -> Result<CursorAction> {
        if self.symbol_at(0, "(") || self.symbol_at(0, ";") {
            return self.cursor_arguments().map(CursorAction::OpenBound);
        }
        let scrolls = self.scrolls();
        self.expect_word("for")?;
        let query = if self.eat_word("execute") {
            CursorQuery::Dynamic(Execute {
                command: self.fragment(&["using", ";"])?,
                using: self.using_values(&[",", ";"])?,
                result: ExecuteFor::Effect,
            })
        } else {
            CursorQuery::Static(self.fragment(&[";"])?)
        };
        Ok(CursorAction::Open { query, scrolls })
    }

    fn fetch(&mut self, has_targets: bool) -> Result<(Name, CursorAction)> {
        let first = self.next;
        let (motion, count) = self.direction()?;
        if self.next > first && !self.at_any_word(&BEFORE_CURSOR) {
            return Err(self.unexpected());
        }
        let _ = self.eat_word("from") || self.eat_word("in");
        let cursor = self.name()?;
        let mut targets = None;
        if has_targets {
            if matches!(motion, Motion::Forward | Motion::Backward) {
                let message = "FETCH statement cannot return multiple rows";
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
            }
            self.expect_word("into")?;
            targets = Some(self.destination()?.targets);
        }
        Ok((
            cursor,
            CursorAction::Fetch {
                motion,
                count,
                targets,
            },
        ))
    }

    fn direction(&mut self) -> Result<(Motion, Fragment)> {
        let at = self.peek().start;
        let fixed = |motion, count: i64| {
            Ok((
                motion,
                Fragment {
                    text: count.to_string(),
                    at,
                },
            ))
        };
        if let Some((_, motion, count)) = FIXED.iter().find(|(word, ..)| self.eat_word(word)) {
            return fixed(*motion, *count);
        }
        // A cursor may have the label of its block.
        let end = if self.symbol_at(1, ".") { 3 } else { 1 };
        let is_cursor = self.symbol_at(end, ";") || self.word_at(end, "into");
        if is_cursor || self.at_any_word(&BEFORE_CURSOR) {
            return fixed(Motion::Relative, 1);
        }
        let motions = [
            ("absolute", Motion::Absolute),
            ("relative", Motion::Relative),
            ("forward", Motion::Forward),
            ("backward", Motion::Backward),
        ];
        let named = motions.iter().find(|(word, _)| self.eat_word(word));
        match named.map_or(Motion::Forward, |(_, motion)| *motion) {
            Motion::Forward if self.at_any_word(&BEFORE_CURSOR) => fixed(Motion::Relative, 1),
            Motion::Backward if self.at_any_word(&BEFORE_CURSOR) => fixed(Motion::Relative, -1),
            motion @ (Motion::Forward | Motion::Backward) if self.eat_word("all") => {
                fixed(motion, i64::MAX)
            }
            motion => Ok((motion, self.fragment(&BEFORE_CURSOR)?)),
        }
    }

    pub(super) fn at_bound_cursor(&self) -> bool {
        let (Kind::Word(name) | Kind::Quoted(name)) = &self.peek().kind else {
            return false;
        };
        self.bound_cursors.contains(name) && (self.word_at(1, "loop") || self.symbol_at(1, "("))
    }

    /// What follows `FOR targets IN`.
    pub(super) fn for_cursor(
        &mut self,
        label: Option<String>,
        targets: &[Name],
    ) -> Result<StatementKind> {
        let names = targets.concat();
        let [record] = &names[..] else {
            let message = "cursor FOR loop must have only one target variable";
            return Err(self.error(self.peek().start, message));
        };
        let cursor = self.name()?;
        let action = CursorAction::Loop {
            record: record.clone(),
            arguments: self.cursor_arguments()?,
            body: self.loop_body(label.as_deref())?,
            label,
        };
        Ok(StatementKind::Cursor(cursor, Box::new(action)))
    }
}
