//! DDL is planned without looking up its names: it resolves them when it runs.

use std::sync::Arc;

use sqlparser::ast::{Query, Statement};

use super::Binder;
use crate::catalog::Flag;
use crate::extensions::{self, DdlPlan, SchemaChange};
use crate::plan::{Plan, Routing, Site};
use crate::prepare::{Kind, ParamScope, Prepared};
use kernel_base::error::Result;
use kernel_sql_syntax::clauses::is_do;
use kernel_sql_syntax::parser::Syntax;

impl Binder<'_> {
    pub(crate) fn syntax(self, syntax: &Syntax, text: &str) -> Result<Prepared> {
        match syntax {
            Syntax::Standard(statement) if !syntax.is_ddl() || is_do_block(statement) => {
                self.statement(statement, text)
            }
            _ => {
                let change = extensions::ddl()?.schema_change(syntax);
                let mut prepared = self.ddl(change, syntax.ddl_query(), text)?;
                if let Some(ddl) = &mut prepared.ddl {
                    ddl.takes_snapshot = syntax.stores_query();
                }
                Ok(prepared)
            }
        }
    }

    /// `query` is that of CREATE TABLE AS.
    pub(crate) fn ddl(
        mut self,
        change: Box<dyn SchemaChange>,
        query: Option<&Query>,
        text: &str,
    ) -> Result<Prepared> {
        Flag::DYNAMIC.note();
        // Binding the query finds the number and the types of a client's parameters.
        if let Some(query) = query.filter(|_| self.growable && text.contains('$')) {
            self.query(query)?;
        }
        let (names, positional) = (self.names.clone(), self.positional.clone());
        let (columns_win, scope) = (self.columns_win, Arc::clone(self.catalog.scope()));
        let whole_text = self.text.unwrap_or(text).to_string();
        self.writes = true;
        let mut prepared = self.finish(Kind::Ddl(text.to_string()), Plan::Nothing, Vec::new());
        prepared.routing = Routing::Sites(vec![Site::Unknown]);
        prepared.ddl = Some(Box::new(DdlPlan {
            change,
            has_query: query.is_some(),
            takes_snapshot: false,
            text: whole_text,
            params: ParamScope {
                types: prepared.params.iter().copied().map(Some).collect(),
                names,
                positional,
                columns_win,
            },
            scope,
        }));
        Ok(prepared)
    }
}

fn is_do_block(statement: &Statement) -> bool {
    matches!(statement, Statement::CreateFunction(create) if is_do(create))
}
