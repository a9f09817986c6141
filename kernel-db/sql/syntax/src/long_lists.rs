//! Long lists of constants, which are parsed a piece at a time.
//!
//! The tokens and the syntax tree of a list take several hundred bytes for each item. [`condense`]
//! therefore cuts the constants out of `IN (...)`, `ARRAY[...]` and `VALUES`, and leaves a marker:
//!
//! ```text
//! SELECT v FROM t WHERE k IN (1, 2, 3, ...)    becomes    SELECT v FROM t WHERE k IN (1,$list0)
//! INSERT INTO t VALUES (1, 'a'), (2, 'b'), ...            INSERT INTO t VALUES (1, 'a'),($list0)
//! ```
//!
//! The binder parses and binds the pieces when it meets the marker. They name no column and no
//! table, so code that searches the tree misses nothing. Everywhere else a marker is an undefined
//! parameter, and the caller then parses the whole text instead.

use sqlparser::ast::{self, Expr, SetExpr};

use crate::{lexer, parser};
use kernel_base::error::{Error, Result};

/// A shorter statement is parsed whole.
const TEXT_BYTES_MIN: usize = 32 << 10;
/// A piece ends with the item that exceeds this length. A shorter list stays in its statement.
const PIECE_BYTES: usize = 4 << 10;
/// A list ends before a longer or deeper item, which may hold a list itself.
const ITEM_TOKENS_MAX: usize = 8192;
const ITEM_DEPTH_MAX: usize = 8;
const MARKER: &str = "$list";

const FIRST_WORDS: [&str; 8] = [
    "(", "explain", "select", "insert", "update", "delete", "with", "values",
];
/// Reserved words that a constant may have.
const CONSTANT_WORDS: [&str; 6] = [
    "null",
    "true",
    "false",
    "default",
    "array",
    "current_timestamp",
];
const FUNCTIONS: [&str; 3] = ["now", "gen_random_uuid", "row"];
const LITERAL_TYPES: [&str; 5] = ["date", "time", "timestamp", "timestamptz", "interval"];
/// The later words of a type's name.
const TYPE_WORDS: [&str; 6] = ["with", "without", "time", "zone", "varying", "precision"];

/// A statement without its long lists.
pub struct Condensed<'a> {
    pub text: String,
    lists: Vec<List<'a>>,
}

/// What one marker stands for.
pub struct List<'a> {
    pieces: Vec<&'a str>,
    has_rows: bool,
}

/// None unless the statement is a query or a write with a long list.
pub fn condense(text: &str) -> Option<Condensed<'_>> {
    let mut tokens = Tokens { text, at: 0 };
    let has_length = (TEXT_BYTES_MIN..=parser::TEXT_BYTES_MAX).contains(&text.len());
    if !has_length || !is_any(tokens.peek(), &FIRST_WORDS) {
        return None;
    }
    let (mut rest, mut lists, mut copied, mut last) = (String::new(), Vec::new(), 0, "");
    while let Some(token) = tokens.next() {
        if token == "$" && tokens.peek().starts_with(&MARKER[1..]) {
            return None;
        }
        let has_rows = is_any(token, &["values"]);
        let opens =
            token == "(" && is_any(last, &["in"]) || token == "[" && is_any(last, &["array"]);
        last = token;
        if !(has_rows || opens) || !tokens.skip_item(has_rows) {
            continue;
        }
        let start = tokens.at;
        let pieces = tokens.pieces(has_rows);
        if tokens.at - start >= PIECE_BYTES {
            let (open, close) = if has_rows { ("(", ")") } else { ("", "") };
            rest += &text[copied..start];
            rest += &format!(",{open}{MARKER}{}{close}", lists.len());
            lists.push(List { pieces, has_rows });
            copied = tokens.at;
        }
    }
    (!lists.is_empty()).then(|| Condensed {
        text: rest + &text[copied..],
        lists,
    })
}

impl Condensed<'_> {
    /// The items that `item` stands for, if it is such a marker.
    pub fn items_of(&self, item: &Expr) -> Option<&List<'_>> {
        self.marked(item).filter(|list| !list.has_rows)
    }

    /// The rows that `row` stands for, if it is such a marker.
    pub fn rows_of(&self, row: &[Expr]) -> Option<&List<'_>> {
        self.marked(row.first()?)
            .filter(|list| list.has_rows && row.len() == 1)
    }

    fn marked(&self, item: &Expr) -> Option<&List<'_>> {
        let Expr::Value(ast::ValueWithSpan {
            value: ast::Value::Placeholder(name),
            ..
        }) = item
        else {
            return None;
        };
        self.lists
            .get(name.strip_prefix(MARKER)?.parse::<usize>().ok()?)
    }

    /// Parses the statement and all its lists.
    pub(crate) fn check_syntax(&self) -> Result<()> {
        parser::parse_request(&self.text)?;
        self.lists
            .iter()
            .try_for_each(|list| list.for_each(&mut |_| Ok(())))
    }
}

impl List<'_> {
    /// Visits each row, or else the items of each piece.
    pub fn for_each(&self, visit: &mut dyn FnMut(&[Expr]) -> Result<()>) -> Result<()> {
        let (open, close) = if self.has_rows { ("", "") } else { ("(", ")") };
        for piece in &self.pieces {
            let parsed = parser::parse_request(&format!("VALUES {open}{piece}{close}"))?.pop();
            let query = parsed.and_then(|parsed| parsed.statement.into_query());
            let Some(SetExpr::Values(values)) = query.map(|query| *query.body) else {
                return Err(Error::syntax("syntax error in a list of constants"));
            };
            values.rows.iter().try_for_each(|row| visit(row))?;
        }
        Ok(())
    }
}

fn is_any(token: &str, words: &[&str]) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(token))
}

#[derive(Clone, Copy)]
struct Tokens<'a> {
    text: &'a str,
    /// The end of the last token.
    at: usize,
}

impl<'a> Tokens<'a> {
    fn next(&mut self) -> Option<&'a str> {
        let mut start = self.at;
        while let Some(end) = lexer::blank(self.text, start) {
            start = end;
        }
        self.at = (start < self.text.len()).then(|| lexer::token(self.text, start))?;
        Some(&self.text[start..self.at])
    }

    fn peek(mut self) -> &'a str {
        self.next().unwrap_or_default()
    }

    /// Passes all constant items that follow, each behind its comma.
    fn pieces(&mut self, has_rows: bool) -> Vec<&'a str> {
        let (mut pieces, mut start, mut ahead) = (Vec::new(), None, *self);
        while ahead.next() == Some(",") {
            let item = ahead.at;
            if !ahead.skip_item(has_rows) {
                break;
            }
            *self = ahead;
            if self.at - *start.get_or_insert(item) >= PIECE_BYTES {
                pieces.extend(start.take().map(|start| &self.text[start..self.at]));
                // Other threads get their turns. A refusal comes again at the next reservation.
                let _ = kernel_base::meter::reserve(0);
            }
        }
        pieces.extend(start.map(|start| &self.text[start..self.at]));
        pieces
    }

    /// Passes the next item, unless it may be something else than a constant.
    fn skip_item(&mut self, is_row: bool) -> bool {
        let (mut ahead, mut depth, mut last, mut in_type) = (*self, 0, "", false);
        for _ in 0..ITEM_TOKENS_MAX {
            let Some(token) = ahead.next() else { break };
            in_type = last == "::" || in_type && is_any(token, &TYPE_WORDS);
            match token {
                _ if is_row && last.is_empty() && token != "(" => break,
                "(" | "[" if depth < ITEM_DEPTH_MAX => depth += 1,
                ")" | "]" if depth > 0 => depth -= 1,
                "," if depth > 0 => {}
                _ if in_type && (token.starts_with('"') || lexer::word(token.as_bytes()[0])) => {}
                _ if is_constant(token, ahead) => {}
                _ => break,
            }
            last = if (last, token) == (":", ":") {
                "::"
            } else {
                token
            };
            if depth == 0 && (is_row || matches!(ahead.peek(), "," | ")" | "]")) {
                *self = ahead;
                return true;
            }
        }
        false
    }
}

fn is_constant(token: &str, rest: Tokens<'_>) -> bool {
    match token.as_bytes() {
        [b'0'..=b'9' | b'\'' | b'$', ..]
        | [b'e' | b'E', b'\'', ..]
        | [b'+' | b'-' | b'.' | b':'] => true,
        _ => {
            is_any(token, &CONSTANT_WORDS)
                || is_any(token, &FUNCTIONS) && rest.peek() == "("
                || is_any(token, &LITERAL_TYPES) && rest.peek().starts_with('\'')
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_constants_leave_the_statement() {
        for (before, item, after, expected) in [
            (
                "SELECT k IN (",
                "-1.5e3",
                ")",
                "SELECT k IN (-1.5e3,$list0)",
            ),
            (
                "SELECT k in (",
                "',)' -- ,\n",
                ", v)",
                "SELECT k in (',)',$list0 -- ,\n, v)",
            ),
            (
                "SELECT ARRAY[",
                "$1::int",
                "]",
                "SELECT ARRAY[$1::int,$list0]",
            ),
            (
                "VALUES ",
                "(1, NULL)",
                " LIMIT 1",
                "VALUES (1, NULL),($list0) LIMIT 1",
            ),
            ("VALUES (ARRAY[", "1", "])", "VALUES (ARRAY[1,$list0])"),
            ("SELECT k IN (", "v", ")", ""),
            ("SELECT k IN (", "1::bool AND v", ")", ""),
            ("SELECT k IN (", "max(1)", ")", ""),
            ("SELECT k IN (", "1", ", $list0)", ""),
            ("CREATE VIEW v AS VALUES ", "(1)", "", ""),
        ] {
            let text = format!("{before}{}{after}", vec![item; 20_000].join(","));
            let condensed = condense(&text);
            assert_eq!(condensed.as_ref().map_or("", |own| &own.text), expected);
            for list in condensed.iter().flat_map(|own| &own.lists) {
                let mut items = 1;
                let mut count = |some: &[Expr]| {
                    items += if list.has_rows { 1 } else { some.len() };
                    Ok(())
                };
                list.for_each(&mut count).unwrap();
                assert_eq!(items, 20_000, "{item}");
            }
        }
    }
}
