//! REINDEX.

use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::tokens::{dotted_name, eat, name, value};
use super::{Ddl, Parse, refused};
use kernel_base::error::Error;

#[derive(Debug)]
pub struct Reindex {
    pub scope: Scope,
    /// The parts of a qualified name.
    pub name: Vec<String>,
    pub is_concurrent: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Index,
    Table,
    Schema,
    Database,
    System,
}

const SCOPES: [(&str, Scope); 5] = [
    ("index", Scope::Index),
    ("table", Scope::Table),
    ("schema", Scope::Schema),
    ("database", Scope::Database),
    ("system", Scope::System),
];

pub(super) fn try_parse(p: &mut Parser<'_>) -> Parse {
    if !eat(p, "reindex") {
        return Ok(None);
    }
    let mut is_concurrent = false;
    if p.consume_token(&Token::LParen) {
        let options = p.parse_comma_separated(|p| {
            let option = name(p)?;
            let is_bare = matches!(p.peek_token_ref().token, Token::Comma | Token::RParen);
            Ok((
                option,
                is_bare || !matches!(value(p)?.as_str(), "false" | "off" | "0"),
            ))
        })?;
        p.expect_token(&Token::RParen)?;
        for (option, is_on) in options {
            match option.as_str() {
                "verbose" => {}
                "concurrently" => is_concurrent = is_on,
                "tablespace" => {
                    return Ok(Some(refused(
                        p,
                        Error::unsupported("REINDEX with TABLESPACE"),
                    )));
                }
                _ => {
                    return Ok(Some(refused(
                        p,
                        Error::syntax(format!("unrecognized REINDEX option \"{option}\"")),
                    )));
                }
            }
        }
    }
    let Some(&(_, scope)) = SCOPES.iter().find(|(word, _)| eat(p, word)) else {
        return p.expected("INDEX, TABLE, SCHEMA, DATABASE or SYSTEM", p.peek_token());
    };
    is_concurrent |= eat(p, "concurrently");
    let name = match scope {
        Scope::Index | Scope::Table => dotted_name(p)?,
        _ => vec![name(p)?],
    };
    Ok(Some(Ddl::Reindex(Reindex {
        scope,
        name,
        is_concurrent,
    })))
}
