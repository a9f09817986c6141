//! Calls that name a sequence, and a sequence in FROM.

use sqlparser::ast;

use crate::DataType;
use crate::bind::stored::{is_regclass, name_in_text};
use crate::bind::{Binder, Typed};
use crate::catalog::{Flag, Privileges, Relation, Sequence, oid};
use crate::plan::{Expr, Query};
use kernel_base::error::Result;
use kernel_sql_syntax::parser::parse_query;
use kernel_sql_types::errors::no_relation;

/// The text of `'name'` or `'name'::regclass`.
fn literal_name(expr: &ast::Expr) -> Option<String> {
    match expr {
        ast::Expr::Value(value) => value.value.clone().into_string(),
        ast::Expr::Nested(inner) => literal_name(inner),
        ast::Expr::Cast {
            expr, data_type, ..
        } if is_regclass(data_type) => literal_name(expr),
        _ => None,
    }
}

impl Binder<'_> {
    /// `nextval` or `currval` of a sequence that is known now. None if it is looked up at run time.
    pub(super) fn sequence_call(
        &mut self,
        function: &str,
        args: &[&ast::Expr],
    ) -> Result<Option<Typed>> {
        if matches!(function, "currval" | "lastval") {
            Flag::SESSION.note();
        }
        let ("nextval" | "currval", [arg]) = (function, args) else {
            return Ok(None);
        };
        let Some(text) = literal_name(arg).filter(|text| text.parse::<u32>().is_err()) else {
            return Ok(None);
        };
        let (schema, name) = name_in_text(&text)?;
        let sequence = match self.catalog.relation(schema.as_deref(), &name) {
            Some(Relation::Sequence(sequence)) => sequence.clone(),
            Some(_) => return Ok(None),
            None => return Err(no_relation(&text)),
        };
        let other = match function {
            "nextval" => Privileges::UPDATE,
            _ => Privileges::SELECT,
        };
        self.require_use(sequence.secured(), Privileges::USAGE | other)?;
        self.uses.push(sequence.meta.oid);
        self.writes |= function == "nextval";
        let expr = match function {
            "nextval" => Expr::NextVal(sequence),
            _ => Expr::CurrVal(sequence),
        };
        Ok(Some(Typed::new(expr, DataType::Int8)))
    }

    /// The one row of a sequence. No values are logged ahead, so `log_cnt` is 0.
    pub(in crate::bind) fn sequence_query(&mut self, sequence: &Sequence) -> Result<Query> {
        let class = format!("{}::pg_catalog.regclass", oid::object(&sequence.meta));
        let text = format!(
            "SELECT pg_catalog.dbos_sequence_value({class}) AS last_value, 0::int8 AS log_cnt, \
             pg_catalog.dbos_sequence_is_called({class}) AS is_called"
        );
        let parsed = parse_query(&text)?;
        let outer = (self.text.take(), self.resolved.take());
        let query = self.query(&parsed);
        (self.text, self.resolved) = outer;
        query
    }
}
