//! Views: their expansion in a query, and the text that is stored for them.

mod columns;
mod freeze;
mod instead;
mod write;

use std::collections::HashMap;
use std::sync::LazyLock;

use super::Binder;
use crate::catalog::{Dependencies, View, upgrade};
use crate::plan::Query;
use crate::prepare::Name;
pub use columns::{ColumnUse, column_use, readers_through_functions, rename_column};
pub(super) use freeze::Resolved;
pub use freeze::{Definition, define, objects_used};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::parse_query;

static NO_VARIABLES: LazyLock<HashMap<String, Name>> = LazyLock::new(HashMap::new);

/// Runs `work` with enough stack to clone the deepest syntax tree that the parser accepts.
fn with_deep_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(64 << 20, 128 << 20, work)
}

impl Binder<'_> {
    /// Binds stored text that sees nothing of the statement around it. `reader` reads its relations.
    pub(super) fn isolated<T>(
        &mut self,
        reader: u32,
        is_view: bool,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let outer = (
            std::mem::take(&mut self.scopes),
            std::mem::take(&mut self.aggregates),
            std::mem::take(&mut self.ctes),
            std::mem::replace(&mut self.names, &NO_VARIABLES),
            self.text.take(),
            self.resolved.take(),
            std::mem::replace(&mut self.in_view, is_view),
        );
        let as_reader = |own: &mut super::access::Authority| {
            (own.reader, own.is_stored) = (Some(reader), true);
        };
        let bound = self.with_authority(as_reader, bind);
        (
            self.scopes,
            self.aggregates,
            self.ctes,
            self.names,
            self.text,
            self.resolved,
            self.in_view,
        ) = outer;
        bound
    }

    /// Binds a view's query with its owner's privileges.
    pub(super) fn view_query(&mut self, view: &View) -> Result<Query> {
        let parsed = parse_query(&view.query)?;
        let catalog = self.catalog;
        let (query, read) = Dependencies::record(catalog, || {
            self.isolated(view.meta.owner, true, |binder| binder.query(&parsed))
        });
        let mut query = query?;
        let declared = Vec::from_iter(view.columns.iter().map(|column| column.data_type));
        let found = Vec::from_iter(query.columns.iter().map(|column| column.data_type));
        if upgrade::has_retyped_columns(&found, &declared, &read) {
            query = super::query::around(query, &declared);
        }
        query.view = Some((view.meta.oid, self.reader()));
        if !query.columns.iter().map(|c| c.data_type).eq(declared) {
            let what = format!("a change of the column types of view \"{}\"", view.name);
            return Err(Error::unsupported(what).hint("drop the view and create it again"));
        }
        for (column, declared) in query.columns.iter_mut().zip(&view.columns) {
            column.name.clone_from(&declared.name);
        }
        Ok(query)
    }
}

/// Fails if the view cannot be expanded in this catalogue.
pub fn check(catalog: &std::sync::Arc<crate::catalog::Catalog>, view: &View) -> Result<()> {
    let mut binder = Binder::new(catalog, Vec::new(), &NO_VARIABLES, Vec::new());
    binder.unchecked(|own| own.view_query(view)).map(drop)
}
