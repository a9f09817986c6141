//! DO, a block of plpgsql that has no name, and NOTIFY, which calls `pg_notify`.
//!
//! DO is planned as a call of a function that only this plan's catalogue knows, so it finds its partitions, takes its locks
//! and is undone like any call.

use std::sync::Arc;

use sqlparser::ast;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan, Word};

use super::rewrite::{is_word, solid};
use super::{Binder, ident, prepare_text};
use crate::catalog::{Catalog, DO_BLOCK as NAME};
use crate::ddl;
use crate::exec::{DO, NOTIFY};
use crate::plan::Plan;
use crate::prepare::{Kind, Prepared};
use kernel_base::error::{Error, Result};
use kernel_base::notifications::truncated_channel;

/// `DO [LANGUAGE l] 'body' [LANGUAGE l]` as `CREATE FUNCTION name() RETURNS void LANGUAGE l AS 'body'`.
pub(super) fn rewrite(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let places = solid(&tokens);
    let words: Vec<&TokenWithSpan> = places.iter().map(|p| &tokens[*p]).collect();
    let (body, language) = match words.as_slice() {
        [first, body] if is_word(first, "do") => (*body, None),
        [first, body, word, language] if is_word(first, "do") && is_word(word, "language") => {
            (*body, Some(*language))
        }
        [first, word, language, body] if is_word(first, "do") && is_word(word, "language") => {
            (*body, Some(*language))
        }
        _ => return tokens,
    };
    let language = match language.map(|l| &l.token) {
        None => Token::make_keyword("plpgsql"),
        Some(Token::SingleQuotedString(name)) => Token::make_word(name, None),
        Some(word) => word.clone(),
    };
    let name = Token::Word(Word {
        value: NAME.to_owned(),
        quote_style: Some('"'),
        keyword: Keyword::NoKeyword,
    });
    let (create, function) = (
        Token::make_keyword("CREATE"),
        Token::make_keyword("FUNCTION"),
    );
    let (returns, void) = (
        Token::make_keyword("RETURNS"),
        Token::make_word("void", None),
    );
    let (word, as_) = (Token::make_keyword("LANGUAGE"), Token::make_keyword("AS"));
    let made = [
        create,
        function,
        name,
        Token::LParen,
        Token::RParen,
        returns,
        void,
        word,
        language,
        as_,
        body.token.clone(),
    ];
    let span = body.span;
    made.map(|token| TokenWithSpan { token, span }).to_vec()
}

/// True if the statement was a DO.
pub(super) fn is_do(create: &ast::CreateFunction) -> bool {
    let name = create.name.0.first().and_then(|part| part.as_ident());
    name.is_some_and(|name| ident(name) == NAME)
}

impl Binder<'_> {
    pub(super) fn do_block(self, create: &ast::CreateFunction) -> Result<Prepared> {
        let text = self.text.unwrap_or_default();
        let catalog = ddl::Change::detached(self.catalog, |change| change.block(create, text))?;
        self.silent_call(&Arc::new(catalog), &format!("\"{NAME}\"()"), DO)
    }

    pub(super) fn notify(self, channel: &ast::Ident, payload: Option<&str>) -> Result<Prepared> {
        let literal = |text: &str| format!("'{}'", text.replace('\'', "''"));
        let channel = literal(truncated_channel(&ident(channel)));
        let payload = literal(payload.unwrap_or_default());
        let call = format!("pg_catalog.pg_notify({channel}, {payload})");
        self.silent_call(self.catalog, &call, NOTIFY)
    }

    fn silent_call(
        &self,
        catalog: &Arc<Catalog>,
        call: &str,
        tag: &'static str,
    ) -> Result<Prepared> {
        let mut prepared = prepare_text(catalog, &format!("SELECT {call}"), &[])?;
        prepared.catalog = Arc::clone(self.catalog);
        prepared.kind = Kind::Do;
        prepared.columns.clear();
        prepared.plan = match prepared.plan {
            Plan::Query(call) => Plan::Do(call, tag),
            _ => return Err(Error::internal("a call that is no query")),
        };
        Ok(prepared)
    }
}
