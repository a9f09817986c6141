//! DO, a block of plpgsql that has no name, and NOTIFY, which calls `pg_notify`.
//!
//! DO is planned as a call of a function that only this plan's catalogue knows, so it finds its partitions, takes its locks
//! and is undone like any call.

use std::sync::Arc;

use sqlparser::ast;

use super::{Binder, prepare_text};
use crate::catalog::{Catalog, DO_BLOCK as NAME};
use crate::exec::{DO, NOTIFY};
use crate::extensions;
use crate::plan::Plan;
use crate::prepare::{Kind, Prepared};
use kernel_base::error::{Error, Result};
use kernel_base::notifications::truncated_channel;
use kernel_sql_syntax::{ident, name_span};
use kernel_sql_types::quote::plain_literal;

impl Binder<'_> {
    pub(super) fn do_block(self, create: &ast::CreateFunction) -> Result<Prepared> {
        let text = self.text.unwrap_or_default();
        let mut create = create.clone();
        let name = ast::Ident::with_quote_and_span('"', name_span(&create.name), NAME);
        create.name = vec![name].into();
        let catalog = extensions::ddl()?.with_function(self.catalog, &create, text)?;
        self.silent_call(&Arc::new(catalog), &format!("\"{NAME}\"()"), DO)
    }

    pub(super) fn notify(self, channel: &ast::Ident, payload: Option<&str>) -> Result<Prepared> {
        let channel = plain_literal(truncated_channel(&ident(channel)));
        let payload = plain_literal(payload.unwrap_or_default());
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
