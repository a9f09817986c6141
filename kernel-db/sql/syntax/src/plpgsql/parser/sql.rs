//! SQL statements inside a procedure: finding INTO, PERFORM, GET DIAGNOSTICS.

use super::super::ast::{Fragment, Into, Name, StatementKind};
use super::super::lexer::{Kind, Token};
use super::Parser;
use crate::session::Command;
use kernel_base::error::{Error, Result};
use kernel_sql_types::quote::plain_literal;

/// First words of SQL statements.
const STARTS: [&str; 8] = [
    "select", "insert", "update", "delete", "merge", "with", "values", "notify",
];

/// The items of GET DIAGNOSTICS that only PostgreSQL has, and whether they need STACKED.
const MISSING_ITEMS: [(&str, bool); 4] = [
    ("pg_context", false),
    ("pg_context", true),
    ("pg_datatype_name", true),
    ("pg_exception_context", true),
];

impl Parser<'_> {
    /// A query or a write, SET or RESET. Any other valid statement is refused.
    pub(super) fn sql_statement(&mut self) -> Result<StatementKind> {
        if self.at_any_word(&STARTS) {
            return self.statement_with_into();
        }
        let first = self.peek().clone();
        let Ok(StatementKind::Sql { text, .. }) = self.statement_with_into() else {
            return Err(self.unexpected_at(&first));
        };
        if let Some(statement) = setting(&text) {
            return Ok(statement);
        }
        if !crate::recognise::is_valid(&text.text) {
            return Err(self.unexpected_at(&first));
        }
        let word = self.text(&first).to_uppercase();
        Err(Error::unsupported(format!("{word} in a procedure")))
    }

    /// A statement up to `;`. Its INTO clause is blanked out of the text, so that positions stay.
    fn statement_with_into(&mut self) -> Result<StatementKind> {
        let first = self.next;
        let mut into = None;
        let mut blank = 0..0;
        loop {
            self.skip_to(&[";", "into"])?;
            if self.symbol_at(0, ";") {
                break;
            }
            let names_table = matches!(&self.tokens[self.next - 1].kind, Kind::Word(w) if w == "insert" || w == "merge");
            let start = self.peek().clone();
            self.advance();
            if names_table {
                continue;
            }
            if into.is_some() {
                return Err(self.error(start.start, "INTO specified more than once"));
            }
            into = Some(self.destination()?);
            blank = start.start..self.tokens[self.next - 1].end;
        }
        let mut text = self.fragment_of(first)?;
        if into.is_some() {
            text = blanked(&text, &blank);
        }
        self.advance();
        Ok(StatementKind::Sql { text, into })
    }

    pub(super) fn destination(&mut self) -> Result<Into> {
        let strict = self.eat_word("strict");
        let mut targets = vec![self.name()?];
        while self.eat_symbol(",") {
            targets.push(self.name()?);
        }
        Ok(Into { strict, targets })
    }

    /// PERFORM is SELECT without a result.
    pub(super) fn perform(&mut self) -> Result<StatementKind> {
        let word = self.advance();
        if self.symbol_at(0, ";") {
            return Err(Error::unsupported("PERFORM without a query"));
        }
        let rest = self.fragment(&[";"])?;
        self.expect_symbol(";")?;
        // One character shorter than PERFORM, so one blank keeps positions.
        let gap = " ".repeat(rest.at - word.start - "SELECT".len());
        Ok(StatementKind::Perform(Fragment {
            text: format!("SELECT{gap}{}", rest.text),
            at: word.start,
        }))
    }

    /// `GET [CURRENT | STACKED] DIAGNOSTICS variable = ITEM, ...;`
    pub(super) fn diagnostics(&mut self) -> Result<StatementKind> {
        self.advance();
        let stacked = self.eat_word("stacked");
        if !stacked {
            self.eat_word("current");
        }
        self.expect_word("diagnostics")?;
        let mut items: Vec<(Name, String)> = Vec::new();
        loop {
            let target = self.name()?;
            if !self.eat_symbol("=") {
                self.expect_symbol(":=")?;
            }
            let token: Token = self.peek().clone();
            let item = self.identifier()?;
            let known: &[&str] = match stacked {
                true => &[
                    "returned_sqlstate",
                    "message_text",
                    "pg_exception_detail",
                    "pg_exception_hint",
                    "schema_name",
                    "table_name",
                    "column_name",
                    "constraint_name",
                ],
                false => &["row_count"],
            };
            if MISSING_ITEMS.contains(&(item.as_str(), stacked)) {
                return Err(Error::unsupported(format!(
                    "GET DIAGNOSTICS of {}",
                    item.to_uppercase()
                )));
            }
            if !known.contains(&item.as_str()) {
                return Err(self.error(
                    token.start,
                    &format!("unrecognized GET DIAGNOSTICS item \"{item}\""),
                ));
            }
            items.push((target, item));
            if !self.eat_symbol(",") {
                break;
            }
        }
        self.expect_symbol(";")?;
        Ok(StatementKind::Diagnostics { stacked, items })
    }
}

/// SET or RESET of one setting, as a call of `set_config`. The call is the condition of an empty IF,
/// because PERFORM would change FOUND.
fn setting(statement: &Fragment) -> Option<StatementKind> {
    let (name, value, local) = match crate::parse(&statement.text).ok()? {
        crate::Statement::Session(Command::Set { name, value, local }) => (name, value, local),
        crate::Statement::Session(Command::Reset { name }) => (name, None, false),
        _ => return None,
    };
    let name = plain_literal(&name);
    let value = value
        .as_deref()
        .map_or_else(|| "NULL".to_owned(), plain_literal);
    let call = Fragment {
        text: format!("pg_catalog.set_config({name}, {value}, {local}) IS NULL"),
        at: statement.at,
    };
    Some(StatementKind::If {
        arms: vec![(call, Vec::new())],
        otherwise: Vec::new(),
    })
}

fn blanked(fragment: &Fragment, range: &std::ops::Range<usize>) -> Fragment {
    let (from, to) = (range.start - fragment.at, range.end - fragment.at);
    let text = &fragment.text;
    Fragment {
        text: format!("{}{}{}", &text[..from], " ".repeat(to - from), &text[to..]),
        at: fragment.at,
    }
}
