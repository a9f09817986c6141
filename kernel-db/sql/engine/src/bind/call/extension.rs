//! The functions and operators of extensions.

use sqlparser::ast::BinaryOperator;

use super::Call;
use crate::DataType;
use crate::bind::coerce::no_operator;
use crate::bind::{Binder, Typed};
use crate::catalog::{Flag, FunctionDef, Privileges};
use crate::functions::{Function, extension, resolve_operator, uses_session};
use kernel_base::error::Result;

impl Binder<'_> {
    /// The extension's function that a call means. A user's function comes first if it takes
    /// exactly these arguments, and is not later on the search path.
    pub(super) fn extension_function(
        &mut self,
        call: &Call<'_>,
        args: &[Typed],
    ) -> Result<Option<Function>> {
        let (schema, name) = (call.written.0.as_deref(), &call.written.1);
        let Some(found) = self
            .catalog
            .function_extension(schema, name)
            .filter(|_| call.is_positional())
        else {
            return Ok(None);
        };
        let types = Vec::from_iter(args.iter().map(|arg| arg.data_type));
        let own = self.catalog.functions_in(schema, name);
        let function = match extension::resolve(name, &types) {
            Err(_) if !own.is_empty() => return Ok(None),
            resolved => resolved?,
        };
        let comes_first = |def: &FunctionDef| {
            if def.arg_types() == function.args {
                !self.catalog.extension_precedes(found, &def.meta)
            } else {
                def.arg_types() == types
            }
        };
        if own.iter().any(|def| comes_first(def)) {
            return Ok(None);
        }
        self.require_use(found.secured(), Privileges::EXECUTE)?;
        if uses_session(function.name, None) {
            Flag::SESSION.note();
        }
        self.uses.push(found.meta.oid);
        Ok(Some(function))
    }

    /// `OPERATOR(schema.symbol)`, where the schema may be that of an extension with operators.
    pub(in crate::bind) fn named_operator(&self, path: &[String]) -> Result<BinaryOperator> {
        let is_in = |name: &str| {
            self.catalog
                .extension_in(Some(path[0].trim_matches('"')), name)
                .is_some()
        };
        let has_schema = path.len() == 2 && (is_in(extension::CITEXT) || is_in(extension::TRIGRAM));
        kernel_sql_syntax::named_operator(&path[usize::from(has_schema)..])
    }

    /// Stored text does not qualify operators, so the search path does not apply to them.
    pub(super) fn operator_function(
        &mut self,
        op: &BinaryOperator,
        left: DataType,
        right: DataType,
    ) -> Result<Function> {
        // Two literals are texts for pg_trgm's `<->`, and not queries for the built-in one.
        let are_texts = [left, right] == [DataType::Unknown; 2]
            && op.to_string() == "<->"
            && self.catalog.extension(extension::TRIGRAM).is_some();
        let left = if are_texts { DataType::Text } else { left };
        resolve_operator(op, left, right).or_else(|error| {
            let symbol = op.to_string();
            let function = extension::resolve(&symbol, &[left, right]);
            let found =
                extension::providing(&symbol).and_then(|own| self.catalog.extension(own.name));
            match (function, found) {
                (Ok(function), Some(found)) => {
                    self.uses.push(found.meta.oid);
                    Ok(function)
                }
                (Ok(_), None) if error.sqlstate() == sqlstate::FEATURE_NOT_SUPPORTED => {
                    Err(no_operator(&symbol, left, right))
                }
                _ => Err(error),
            }
        })
    }
}
