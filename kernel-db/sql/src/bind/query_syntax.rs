//! Query syntax that the parser lacks, brought token by token into forms that it reads. The marks
//! are quoted names with a NUL character, which no statement can contain.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::rewrite::{is_word, keyword, solid};

/// `ROWS FROM (...)` becomes a call of a function with this name.
pub(super) const ROWS_FROM: &str = "\0rows from";
/// The alias of `f() AS (a int)`, which has none.
pub(super) const UNNAMED: &str = "\0unnamed";
/// The field of `(record).*`.
pub(super) const ALL_FIELDS: &str = "\0*";
/// A frame's EXCLUDE clause becomes a last ORDER BY key, named by this and the next word.
pub(super) const EXCLUDE: &str = "\0exclude ";

/// Bounds each search for the other end of a clause, so that the rewrite takes linear time.
const CLAUSE_TOKENS_MAX: usize = 1_000;

/// Replaces `removed` tokens from the index `at` on. Blanks are not counted.
struct Edit {
    at: usize,
    removed: usize,
    inserted: Vec<Token>,
}

fn edit(at: usize, removed: usize, inserted: Vec<Token>) -> Edit {
    Edit {
        at,
        removed,
        inserted,
    }
}

fn mark(name: &str) -> Token {
    Token::make_word(name, Some('"'))
}

pub(super) fn rewrite(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let places = solid(&tokens);
    let words = Words(places.iter().map(|place| &tokens[*place]).collect());
    let mut edits: Vec<Edit> = Vec::new();
    for at in 1..places.len() {
        edits.extend(words.edits_at(at).into_iter().flatten());
    }
    if edits.is_empty() {
        return tokens;
    }
    edits.sort_by_key(|edit| edit.at);
    let mut edits = edits.into_iter().peekable();
    let (mut out, mut kept_from) = (Vec::with_capacity(tokens.len()), 0);
    for (index, token) in tokens.into_iter().enumerate() {
        while let Some(edit) = edits.next_if(|edit| places[edit.at] == index) {
            let span = token.span;
            let inserted = edit.inserted.into_iter();
            out.extend(inserted.map(|token| TokenWithSpan { token, span }));
            if edit.removed > 0 {
                kept_from = places[edit.at + edit.removed - 1] + 1;
            }
        }
        if index >= kept_from {
            out.push(token);
        }
    }
    out
}

/// A statement's tokens without blanks.
struct Words<'t>(Vec<&'t TokenWithSpan>);

impl Words<'_> {
    fn keyword(&self, at: usize) -> Option<Keyword> {
        keyword(self.0.get(at)?)
    }

    fn is(&self, at: usize, token: &Token) -> bool {
        self.0.get(at).is_some_and(|found| found.token == *token)
    }

    fn is_word(&self, at: usize, word: &str) -> bool {
        self.0.get(at).is_some_and(|found| is_word(found, word))
    }

    /// Whether a name stands at `at`, and not the first word of a statement.
    fn is_name(&self, at: usize) -> bool {
        use Keyword::{DELETE, INSERT, MERGE, SELECT, TABLE, UPDATE, VALUES, WITH};
        let begins = [SELECT, VALUES, WITH, TABLE, INSERT, UPDATE, DELETE, MERGE];
        matches!(self.0.get(at).map(|t| &t.token), Some(Token::Word(_)))
            && !self.keyword(at).is_some_and(|word| begins.contains(&word))
    }

    /// Whether a relation can stand at `at`.
    fn begins_relation(&self, at: usize) -> bool {
        use Keyword::{FROM, JOIN, LATERAL, UPDATE, USING};
        self.is(at - 1, &Token::Comma)
            || self.is(at - 1, &Token::LParen)
            || matches!(
                self.keyword(at - 1),
                Some(FROM | JOIN | LATERAL | UPDATE | USING)
            )
    }

    fn edits_at(&self, at: usize) -> Option<Vec<Edit>> {
        let follows_call = self.is(at - 1, &Token::RParen);
        if follows_call && self.is(at, &Token::Period) && self.is(at + 1, &Token::Mul) {
            return Some(vec![edit(at + 1, 1, vec![mark(ALL_FIELDS)])]);
        }
        match self.keyword(at)? {
            Keyword::ONLY if self.begins_relation(at) => self.only(at),
            Keyword::ROWS if self.begins_relation(at) => self.rows_from(at),
            Keyword::AS if follows_call => {
                let defines =
                    self.is(at + 1, &Token::LParen) && self.is_name(at + 2) && self.is_name(at + 3);
                defines.then(|| vec![edit(at + 1, 0, vec![mark(UNNAMED)])])
            }
            Keyword::FETCH => self.fetch(at),
            Keyword::EXCLUDE => self.exclude(at),
            _ => None,
        }
    }

    /// There is no inheritance, so `ONLY t` and `ONLY (t)` are `t`.
    fn only(&self, at: usize) -> Option<Vec<Edit>> {
        if !self.is(at + 1, &Token::LParen) {
            return self.is_name(at + 1).then(|| vec![edit(at, 1, Vec::new())]);
        }
        let close = (at + 3..at + 8).find(|i| self.is(*i, &Token::RParen))?;
        Some(vec![edit(at, 2, Vec::new()), edit(close, 1, Vec::new())])
    }

    fn rows_from(&self, at: usize) -> Option<Vec<Edit>> {
        let call = if self.is(at + 4, &Token::Period) {
            at + 6
        } else {
            at + 4
        };
        let found = self.keyword(at + 1) == Some(Keyword::FROM)
            && self.is(at + 2, &Token::LParen)
            && self.is_name(at + 3)
            && self.is(call, &Token::LParen);
        found.then(|| vec![edit(at, 2, vec![mark(ROWS_FROM)])])
    }

    /// The parser takes only a literal as the count of FETCH. `FETCH FIRST (n) ROWS` becomes
    /// `LIMIT (n) FETCH FIRST ROWS`.
    fn fetch(&self, at: usize) -> Option<Vec<Edit>> {
        use Keyword::{FIRST, NEXT, ONLY, ROW, ROWS, WITH};
        matches!(self.keyword(at + 1)?, FIRST | NEXT).then_some(())?;
        let ends = |i: &usize| {
            matches!(self.keyword(*i), Some(ROW | ROWS))
                && matches!(self.keyword(i + 1), Some(ONLY | WITH))
        };
        let rows = (at + 2..at + CLAUSE_TOKENS_MAX).find(ends)?;
        let fetch = ["FETCH", "FIRST"].map(Token::make_keyword);
        let limit = vec![Token::make_keyword("LIMIT")];
        (rows > at + 3).then(|| vec![edit(at, 2, limit), edit(rows, 0, fetch.into())])
    }

    fn exclude(&self, at: usize) -> Option<Vec<Edit>> {
        let kinds = [("current", 3), ("group", 2), ("ties", 2), ("no", 3)];
        let (kind, length) = kinds.into_iter().find(|(word, length)| {
            self.is_word(at + 1, word) && self.is(at + length, &Token::RParen)
        })?;
        // Back to the window's opening parenthesis.
        let (mut depth, mut frame, mut ordered) = (0_usize, None, false);
        for i in (0..at).rev().take(CLAUSE_TOKENS_MAX) {
            match (&self.0[i].token, depth, self.keyword(i)) {
                (Token::LParen, 0, _) => break,
                (Token::LParen, ..) => depth -= 1,
                (Token::RParen, ..) => depth += 1,
                (_, 0, Some(Keyword::ROWS | Keyword::RANGE | Keyword::GROUPS)) => {
                    frame = frame.or(Some(i));
                }
                (_, 0, Some(Keyword::ORDER)) => ordered = true,
                _ => {}
            }
        }
        let mut key = match ordered {
            true => vec![Token::Comma],
            false => ["ORDER", "BY"].map(Token::make_keyword).into(),
        };
        key.push(mark(&format!("{EXCLUDE}{kind}")));
        Some(vec![edit(frame?, 0, key), edit(at, length, Vec::new())])
    }
}
