//! Operations on names in a catalogue without views, whose stored text is not qualified.

use super::super::Change;
use crate::catalog::Object;
use kernel_base::error::{Error, Result};

pub(super) mod stored {
    use sqlparser::ast::{Expr, Ident};

    pub fn qualify(_catalog: &crate::catalog::Catalog, expr: &Expr) -> (String, Vec<u32>) {
        (expr.to_string(), Vec::new())
    }

    pub fn identifier(name: &str) -> Ident {
        Ident::with_quote('"', name)
    }
}

impl Object {
    pub(super) fn texts_mut(&mut self) -> Vec<&mut String> {
        let Self::Table(table) = self else {
            return Vec::new();
        };
        let table = std::sync::Arc::make_mut(table);
        let mut texts: Vec<_> = table.checks.iter_mut().map(|c| &mut c.expr).collect();
        texts.extend(table.columns.iter_mut().flat_map(|c| &mut c.generated));
        for index in &mut table.indexes {
            let keys = index.columns.iter_mut().flat_map(|c| &mut c.expression);
            texts.extend(keys.chain(&mut index.predicate));
        }
        texts
    }
}

impl Change<'_> {
    pub fn drop_views_on(&mut self, _oid: u32, _column: Option<&str>, _cascade: bool) -> Result<()> {
        Ok(())
    }

    pub fn rename_object(&mut self, _oid: u32, _name: &str) -> Result<()> {
        Err(Error::unsupported("renaming a sequence"))
    }

    pub fn move_object(&mut self, _oid: u32, _schema: &str) -> Result<()> {
        Err(Error::unsupported("SET SCHEMA"))
    }

    pub fn rename_view_column(&mut self, _oid: u32, _old: &str, _new: &str) -> Result<()> {
        Err(Error::unsupported("a view"))
    }
}
