//! The grammar of statements about tables, indexes and sequences, as PostgreSQL defines it.
//!
//! `sqlparser` reads the expressions, types and queries within them.

mod alter;
mod columns;
mod create;
mod sequence;
mod syntax;
mod trigger;

use sqlparser::ast;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use crate::ddl::tokens::{eat, sees};
use crate::ddl::{Ddl, Parse, refused};
use crate::{ident, object_name};
use kernel_base::error::Error;
pub use syntax::*;

enum Failure {
    Syntax(ParserError),
    /// The statement is well-formed so far, but cannot be executed.
    Refused(Error),
}

impl From<ParserError> for Failure {
    fn from(error: ParserError) -> Self {
        Self::Syntax(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Refused(error)
    }
}

type Read<T> = Result<T, Failure>;

pub(super) fn try_parse(parser: &mut Parser<'_>) -> Parse {
    let databases = Vec::new();
    let mut reader = Reader { parser, databases };
    let statement = match reader.statement() {
        Ok(Some(inner)) if !reader.databases.is_empty() => {
            Some(Statement::InDatabases(reader.databases, Box::new(inner)))
        }
        Ok(statement) => statement,
        Err(Failure::Syntax(error)) => return Err(error),
        Err(Failure::Refused(error)) => return Ok(Some(refused(reader.parser, error))),
    };
    Ok(statement.map(|statement| Ddl::Table(Box::new(statement))))
}

fn unsupported<T>(what: impl std::fmt::Display) -> Read<T> {
    Err(Error::unsupported(what).into())
}

fn invalid<T>(message: impl Into<String>) -> Read<T> {
    Err(Error::syntax(message).into())
}

struct Reader<'p, 'a> {
    parser: &'p mut Parser<'a>,
    /// The databases that qualify the names read so far.
    databases: Vec<String>,
}

impl Reader<'_, '_> {
    fn statement(&mut self) -> Read<Option<Statement>> {
        if let Some(or_replace) = self.any(&[
            ("create trigger", false),
            ("create or replace trigger", true),
        ]) {
            return self.create_trigger(or_replace).map(Some);
        }
        if self.take("alter trigger") {
            return self.alter_trigger().map(Some);
        }
        if self.take("drop trigger") {
            return self.drop_trigger().map(Some);
        }
        let missing = ["create constraint trigger", "create event trigger"];
        if let Some(words) = missing.iter().find(|words| self.sees(words)) {
            return unsupported(words.to_uppercase());
        }
        if self.take("create") {
            return self.create();
        }
        if self.take("alter") {
            return self.alter();
        }
        if self.take("drop") {
            return self.drop_relations();
        }
        if self.take("truncate") {
            return self.truncate().map(Some);
        }
        if !self.take("set constraints") {
            return Ok(None);
        }
        let names = match self.take("all") {
            true => None,
            false => Some(self.list(Self::name)?),
        };
        let deferred = self.choose(&[("deferred", true), ("immediate", false)])?;
        Ok(Some(Statement::SetConstraints { names, deferred }))
    }

    fn relation_kind(&mut self) -> Option<RelationKind> {
        self.any(&[
            ("table", RelationKind::Table),
            ("index", RelationKind::Index),
            ("sequence", RelationKind::Sequence),
        ])
    }

    fn drop_relations(&mut self) -> Read<Option<Statement>> {
        let Some(kind) = self.relation_kind() else {
            return Ok(None);
        };
        if kind == RelationKind::Index {
            self.take("concurrently");
        }
        Ok(Some(Statement::Drop(DropRelations {
            kind,
            if_exists: self.take("if exists"),
            names: self.list(Self::name)?,
            cascade: self.cascade(),
        })))
    }

    fn truncate(&mut self) -> Read<Statement> {
        self.take("table");
        let names = self.list(Self::table_name)?;
        let restart = self.any(&[("restart identity", true), ("continue identity", false)]);
        Ok(Statement::Truncate(Truncate {
            names,
            restart_identity: restart.unwrap_or(false),
            cascade: self.cascade(),
        }))
    }

    /// True if the next tokens are `words`, which are separated by spaces.
    fn sees(&self, words: &str) -> bool {
        sees(self.parser, words)
    }

    fn sees_token(&self, token: &Token) -> bool {
        self.parser.peek_token_ref().token == *token
    }

    /// Consumes `words` if they come next.
    fn take(&mut self, words: &str) -> bool {
        eat(self.parser, words)
    }

    fn unexpected<T>(&self, expected: &str) -> Read<T> {
        Ok(self.parser.expected(expected, self.parser.peek_token())?)
    }

    fn expect(&mut self, words: &str) -> Read<()> {
        words.split(' ').try_for_each(|word| match self.take(word) {
            true => Ok(()),
            false => self.unexpected(word),
        })
    }

    /// Consumes the first of `choices` that comes next, and returns its value.
    fn any<T: Copy>(&mut self, choices: &[(&str, T)]) -> Option<T> {
        let found = choices.iter().find(|(words, _)| self.take(words));
        found.map(|(_, value)| *value)
    }

    fn choose<T: Copy>(&mut self, choices: &[(&str, T)]) -> Read<T> {
        match self.any(choices) {
            Some(value) => Ok(value),
            None => self.unexpected("a keyword"),
        }
    }

    /// 0A000 if one of `clauses` comes next.
    fn refuse(&self, statement: &str, clauses: &[&str]) -> Read<()> {
        match clauses.iter().find(|words| self.sees(words)) {
            Some(words) => unsupported(format!("{statement} ... {}", words.to_uppercase())),
            None => Ok(()),
        }
    }

    fn cascade(&mut self) -> bool {
        let found = self.any(&[("cascade", true), ("restrict", false)]);
        found.unwrap_or(false)
    }

    fn identifier(&mut self) -> Read<String> {
        match self.parser.peek_token_ref().token {
            Token::Word(_) => Ok(ident(&self.parser.parse_identifier()?)),
            _ => self.unexpected("a name"),
        }
    }

    fn name(&mut self) -> Read<Name> {
        let written = self.parser.parse_object_name(false)?;
        let database = written
            .0
            .iter()
            .rev()
            .nth(2)
            .and_then(|part| part.as_ident());
        self.databases.extend(database.map(ident));
        let (schema, name) = object_name(&written)?;
        Ok(Name { schema, name })
    }

    /// A table's name. ONLY and `*` change nothing, because tables do not inherit.
    fn table_name(&mut self) -> Read<Name> {
        self.take("only");
        let name = self.name()?;
        let _ = self.parser.consume_token(&Token::Mul);
        Ok(name)
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Read<T>) -> Read<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.parser.consume_token(&Token::Comma) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn enclosed<T>(&mut self, inner: impl FnOnce(&mut Self) -> Read<T>) -> Read<T> {
        self.parser.expect_token(&Token::LParen)?;
        let value = inner(self)?;
        self.parser.expect_token(&Token::RParen)?;
        Ok(value)
    }

    fn identifiers(&mut self) -> Read<Vec<String>> {
        self.enclosed(|reader| reader.list(Self::identifier))
    }

    fn optional_identifiers(&mut self) -> Read<Vec<String>> {
        match self.sees_token(&Token::LParen) {
            true => self.identifiers(),
            false => Ok(Vec::new()),
        }
    }

    fn expr(&mut self) -> Read<ast::Expr> {
        Ok(self.parser.parse_expr()?)
    }

    /// `(name = value, ...)`, each as `name=value`.
    fn storage_options(&mut self) -> Read<Vec<String>> {
        self.enclosed(|reader| reader.list(Self::storage_option))
    }

    fn storage_option(&mut self) -> Read<String> {
        let Name { schema, name } = self.name()?;
        let value = match self.parser.consume_token(&Token::Eq) {
            true => self.option_value()?,
            false => "true".to_string(),
        };
        let prefix = schema.map_or_else(String::new, |prefix| format!("{prefix}."));
        Ok(format!("{prefix}{name}={value}"))
    }

    fn option_value(&mut self) -> Read<String> {
        let negative = self.parser.consume_token(&Token::Minus);
        let value = match &self.parser.peek_token_ref().token {
            Token::Number(digits, _) if negative => format!("-{digits}"),
            Token::Number(text, _) | Token::SingleQuotedString(text) => text.clone(),
            _ => return self.identifier(),
        };
        self.parser.advance_token();
        Ok(value)
    }

    /// `WITH (...)`, if it comes next.
    fn optional_storage_options(&mut self) -> Read<Vec<String>> {
        match self.parser.peek_nth_token_ref(1).token == Token::LParen && self.take("with") {
            true => self.storage_options(),
            false => Ok(Vec::new()),
        }
    }

    /// The name of a tablespace. Only the default one exists.
    fn tablespace(&mut self) -> Read<()> {
        match self.identifier()?.as_str() {
            "pg_default" => Ok(()),
            other => {
                let message = format!("tablespace \"{other}\" does not exist");
                Err(Error::new(sqlstate::UNDEFINED_OBJECT, message).into())
            }
        }
    }

    /// `COLLATE name`, if it comes next. True for `C` and its other names.
    fn collation(&mut self) -> Read<Option<bool>> {
        if !self.take("collate") {
            return Ok(None);
        }
        match self.name()?.name.as_str() {
            "default" => Ok(Some(false)),
            "C" | "POSIX" | "ucs_basic" => Ok(Some(true)),
            other => unsupported(format!("collation \"{other}\"")),
        }
    }
}
