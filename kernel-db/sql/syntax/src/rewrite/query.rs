//! Query syntax that the parser lacks, brought token by token into forms that it reads. The marks
//! are quoted names with a NUL character, which no statement can contain.

use sqlparser::ast;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_mark, is_word, keyword, solid};
use crate::rewrite::row_locks::{KEY, NO_KEY};
use crate::{ident, object_name};
use kernel_base::error::{Error, Result};

/// `ROWS FROM (...)` becomes a call of a function with this name.
const ROWS_FROM: &str = "\0rows from";
/// The alias of `f() AS (a int)`, which has none.
const UNNAMED: &str = "\0unnamed";
/// The field of `(record).*`.
const ALL_FIELDS: &str = "\0*";
/// A frame's EXCLUDE clause becomes a last ORDER BY key, named by this and the next word.
const EXCLUDE: &str = "\0exclude ";
/// The alias behind `USING (...)` becomes a last column of the list, qualified by this name. The
/// catalogue never stores it: see [`check_storable`].
const JOIN_ALIAS: &str = "\0alias";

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

/// 0A000 for a join alias in a statement whose queries the catalogue stores.
pub(super) fn check_storable(tokens: &[TokenWithSpan]) -> Result<()> {
    let first: Vec<Keyword> = tokens.iter().filter_map(keyword).take(4).collect();
    let stores = matches!(first.first(), Some(Keyword::CREATE | Keyword::ALTER))
        && !first.contains(&Keyword::TABLE);
    let is_alias = |t: &TokenWithSpan| matches!(&t.token, Token::Word(w) if w.value == JOIN_ALIAS);
    if stores && tokens.iter().any(is_alias) {
        return Err(
            Error::unsupported("an alias of JOIN ... USING in a stored query")
                .hint("name the joined columns without the alias"),
        );
    }
    Ok(())
}

/// The printed form of a syntax tree, with PostgreSQL's syntax in the place of the marks.
pub fn standard_text(mut text: String) -> String {
    for (marked, standard) in [
        (format!("\"{ROWS_FROM}\""), "ROWS FROM "),
        (format!("\"{UNNAMED}\" "), ""),
        (format!("\"{ALL_FIELDS}\""), "*"),
        (format!("UPDATE OF \"{NO_KEY}\"."), "NO KEY UPDATE OF "),
        (format!("UPDATE OF \"{NO_KEY}\""), "NO KEY UPDATE"),
        (format!("SHARE OF \"{KEY}\"."), "KEY SHARE OF "),
        (format!("SHARE OF \"{KEY}\""), "KEY SHARE"),
    ] {
        text = text.replace(&marked, standard);
    }
    let mark = format!("\"{EXCLUDE}");
    let mut pieces = text.split(&mark);
    let mut out = pieces.next().unwrap_or_default().to_string();
    for piece in pieces {
        let (kind, frame) = piece.split_once('"').unwrap_or_default();
        let before = out
            .strip_suffix(", ")
            .or_else(|| out.strip_suffix("ORDER BY "));
        out.truncate(before.map_or(out.len(), str::len));
        let mut depth = 0;
        let closes = |c| {
            depth += i32::from(c == '(') - i32::from(c == ')');
            depth < 0
        };
        let (frame, rest) = frame.split_at(frame.find(closes).unwrap_or(frame.len()));
        let kind = match kind {
            "current" => "CURRENT ROW",
            "group" => "GROUP",
            "ties" => "TIES",
            _ => "NO OTHERS",
        };
        out.extend([frame, " EXCLUDE ", kind, rest]);
    }
    out
}

/// The columns of USING, and its alias.
pub fn using_list(list: &[ast::ObjectName]) -> Result<(Vec<String>, Option<String>)> {
    let (mut names, mut alias) = (Vec::with_capacity(list.len()), None);
    for name in list {
        match object_name(name)? {
            (Some(mark), name) if mark == JOIN_ALIAS => alias = Some(name),
            (_, name) => names.push(name),
        }
    }
    Ok((names, alias))
}

/// The EXCLUDE clause of a window's frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusion {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

/// The window's ORDER BY keys, and its EXCLUDE clause.
pub fn order_and_exclusion(spec: &ast::WindowSpec) -> (&[ast::OrderByExpr], Exclusion) {
    if let Some((last, keys)) = spec.order_by.split_last()
        && let ast::Expr::Identifier(mark) = &last.expr
        && let Some(word) = mark.value.strip_prefix(EXCLUDE)
    {
        let exclusion = match word {
            "current" => Exclusion::CurrentRow,
            "group" => Exclusion::Group,
            "ties" => Exclusion::Ties,
            _ => Exclusion::NoOthers,
        };
        return (keys, exclusion);
    }
    (&spec.order_by, Exclusion::NoOthers)
}

/// True if the call of a function with this name stands for `ROWS FROM (arguments)`.
pub fn is_rows_from(name: &ast::ObjectName) -> bool {
    is_mark(name, ROWS_FROM)
}

/// The name in the alias of a function in FROM. `f() AS (a int)` has none.
pub fn alias_name(alias: &ast::TableAlias) -> Option<String> {
    Some(ident(&alias.name)).filter(|name| name != UNNAMED)
}

/// True for the field of `(record).*`.
pub fn is_all_fields(field: &ast::Ident) -> bool {
    field.value == ALL_FIELDS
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

    /// Whether `words` come just before `at`.
    fn follows(&self, at: usize, words: &[&str]) -> bool {
        at.checked_sub(words.len())
            .is_some_and(|first| (first..).zip(words).all(|(i, word)| self.is_word(i, word)))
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
            Keyword::ONLY if self.begins_relation(at) || self.follows(at, &["merge", "into"]) => {
                self.only(at)
            }
            // These two words say what is the default.
            Keyword::ALL if self.follows(at, &["group", "by"]) => {
                Some(vec![edit(at, 1, Vec::new())])
            }
            Keyword::ASYMMETRIC if self.follows(at, &["between"]) => {
                Some(vec![edit(at, 1, Vec::new())])
            }
            Keyword::SOME if self.follows(at, &["like"]) || self.follows(at, &["ilike"]) => {
                Some(vec![edit(at, 1, vec![Token::make_keyword("ANY")])])
            }
            Keyword::ROWS if self.begins_relation(at) => self.rows_from(at),
            Keyword::AS if follows_call => {
                let defines =
                    self.is(at + 1, &Token::LParen) && self.is_name(at + 2) && self.is_name(at + 3);
                defines.then(|| vec![edit(at + 1, 0, vec![mark(UNNAMED)])])
            }
            Keyword::THEN => self.merge_action(at + 1),
            Keyword::FETCH => self.fetch(at),
            Keyword::EXCLUDE => self.exclude(at),
            Keyword::USING => self.sort_operator(at).or_else(|| self.join_alias(at)),
            Keyword::PRECEDING | Keyword::FOLLOWING => self.frame_offset(at),
            _ => None,
        }
    }

    /// `USING <` is ASC and `USING >` is DESC, also if the operator is named with its schema.
    fn sort_operator(&self, at: usize) -> Option<Vec<Edit>> {
        let is_named = self.is_word(at + 1, "operator") && self.is(at + 2, &Token::LParen);
        let (symbol, length) = if !is_named {
            (at + 1, 2)
        } else if self.is_word(at + 3, "pg_catalog") {
            (at + 5, 7)
        } else {
            (at + 3, 5)
        };
        let direction = match self.0.get(symbol)?.token.to_string().as_str() {
            // All text is in the order of its bytes, as for these operators.
            "<" | "~<~" => "ASC",
            ">" | "~>~" => "DESC",
            _ => return None,
        };
        (!is_named || self.is(symbol + 1, &Token::RParen))
            .then(|| vec![edit(at, length, vec![Token::make_keyword(direction)])])
    }

    /// `USING (a, b) AS alias`.
    fn join_alias(&self, at: usize) -> Option<Vec<Edit>> {
        self.is(at + 1, &Token::LParen).then_some(())?;
        let mut names = (at + 2..).step_by(2).take_while(|i| self.is_name(*i));
        let close = names.find(|i| !self.is(i + 1, &Token::Comma))? + 1;
        let found = self.is(close, &Token::RParen)
            && self.keyword(close + 1) == Some(Keyword::AS)
            && self.is_name(close + 2);
        found.then(|| {
            let alias = self.0[close + 2].token.clone();
            let last = vec![
                Token::Comma,
                mark(JOIN_ALIAS),
                Token::Period,
                alias,
                Token::RParen,
            ];
            vec![edit(close, 3, last)]
        })
    }

    /// The parser takes a frame offset that begins with a string for an interval literal. One that
    /// goes on, as in `'1 year'::interval`, is put in parentheses.
    fn frame_offset(&self, end: usize) -> Option<Vec<Edit>> {
        use Keyword::{AND, BETWEEN, GROUPS, RANGE, ROWS};
        let mut depth = 0_usize;
        for i in (0..end).rev().take(CLAUSE_TOKENS_MAX) {
            match (&self.0[i].token, depth, self.keyword(i)) {
                (Token::LParen | Token::Comma, 0, _) => return None,
                (Token::LParen, ..) => depth -= 1,
                (Token::RParen, ..) => depth += 1,
                (_, 0, Some(AND | BETWEEN | GROUPS | RANGE | ROWS)) => {
                    let found = matches!(self.0[i + 1].token, Token::SingleQuotedString(_))
                        && !self.is_name(i + 2);
                    let (open, close) = (vec![Token::LParen], vec![Token::RParen]);
                    return found.then(|| vec![edit(i + 1, 0, open), edit(end, 0, close)]);
                }
                _ => {}
            }
        }
        None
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

    /// The parser takes only a literal as the count of FETCH. `FETCH FIRST (n) ROWS ONLY` becomes
    /// `LIMIT (n)`, and with ties `FETCH FIRST ROWS WITH TIES` follows that.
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
        let end = match self.keyword(rows + 1) {
            Some(ONLY) => edit(rows, 2, Vec::new()),
            _ => edit(rows, 0, fetch.into()),
        };
        (rows > at + 3).then(|| vec![edit(at, 2, limit), end])
    }

    /// `INSERT DEFAULT VALUES` behind THEN.
    fn merge_action(&self, at: usize) -> Option<Vec<Edit>> {
        let word = Token::make_keyword;
        let values = [
            word("VALUES"),
            Token::LParen,
            word("DEFAULT"),
            Token::RParen,
        ];
        let found = self.is_word(at, "insert") && self.is_word(at + 1, "default");
        found.then(|| vec![edit(at + 1, 2, values.into())])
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
