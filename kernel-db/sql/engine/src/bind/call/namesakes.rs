//! A user's function with the name of a built-in one.
//!
//! A call with a schema means only that schema's functions. Otherwise the arguments decide, and
//! between equal signatures the search path does. Two rules protect what others have written:
//!
//! * Stored text names such a function with its schema, so an unqualified name there is built in.
//! * Only a superuser's function may come before a built-in one. Otherwise any role could change
//!   the meaning of the functions that a policy calls, by its search path.

use std::sync::Arc;

use super::Call;
use crate::DataType;
use crate::aggregate::{is_aggregate, resolve_aggregate};
use crate::bind::arguments;
use crate::bind::set_function::returns_rows;
use crate::bind::{Binder, Typed};
use crate::catalog::{FunctionDef, PG_CATALOG, PUBLIC};
use crate::functions::{Lookup, is_built_in, is_function, resolve_function, set};
use kernel_base::error::{Error, Result};

/// The calls that the binder implements itself.
const FORMS: [&str; 9] = [
    "coalesce", "currval", "greatest", "grouping", "lastval", "least", "nextval", "nullif", "row",
];

pub fn is_built_in_name(name: &str) -> bool {
    is_function(name)
        || is_aggregate(name)
        || returns_rows(name)
        || FORMS.contains(&name)
        || Lookup::named(name).next().is_some()
}

/// The parameters of the aggregate or set-returning function that a call would mean.
fn parameters(name: &str, types: &[DataType]) -> Option<Vec<DataType>> {
    if is_aggregate(name) {
        return Some(resolve_aggregate(name, types).ok()??.args);
    }
    if let Some(resolve) = set::resolver(name) {
        return Some(resolve(types)?.args);
    }
    if let Some(lookup) = Lookup::named(name).find(|lookup| lookup.args().len() == types.len()) {
        return Some(lookup.args().to_vec());
    }
    let is_series = returns_rows(name) && types.first() != Some(&DataType::Date);
    is_series.then(|| types.to_vec())
}

impl Binder<'_> {
    /// Keeps built-in functions from answering `public.name(...)`, if that schema has the name.
    pub(super) fn keep_to_schema(&self, call: &mut Call<'_>) {
        if call.written.0.as_deref() != Some(PUBLIC) || !is_built_in_name(&call.name) {
            return;
        }
        let named = self.catalog.functions_in(Some(PUBLIC), &call.name);
        if named
            .iter()
            .any(|def| def.options.follows_built_in || !self.authority.is_stored)
        {
            call.name = format!("{PUBLIC}.{}", call.name);
        }
    }

    /// True if a call with the name of a built-in aggregate means a user's plain function.
    pub(super) fn means_plain_function(&mut self, call: &Call<'_>) -> Result<bool> {
        let named = self
            .catalog
            .functions_in(call.written.0.as_deref(), &call.written.1);
        if call.star || !named.iter().any(|def| def.options.follows_built_in) {
            return Ok(false);
        }
        let args = call.args.iter().map(|arg| self.expr(arg));
        let args: Vec<Typed> = args.collect::<Result<_>>()?;
        Ok(self.overload(call, &args)?.is_some())
    }

    /// Removes the functions that cannot take an unqualified call from a built-in one.
    pub(super) fn drop_hidden(
        &self,
        named: &mut Vec<Arc<FunctionDef>>,
        call: &Call<'_>,
        types: &[DataType],
    ) -> Result<()> {
        let name = call.name.as_str();
        let other = parameters(name, types);
        if other.is_none() && resolve_function(name, types).is_err() {
            return Ok(());
        }
        let path = self.catalog.search(None);
        let position = |schema: &str| path.iter().position(|on| *on == schema);
        named.retain(|def| {
            if !def.options.follows_built_in {
                return self.catalog.is_superuser_role(def.meta.owner);
            }
            let declared = def.arg_types();
            let is_earlier = position(self.catalog.schema_name(&def.meta)) < position(PG_CATALOG);
            let competes = match &other {
                Some(parameters) if *parameters == declared => is_earlier,
                Some(_) => declared == types,
                None => is_earlier || !is_built_in(name, &declared),
            };
            competes && !self.authority.is_stored
        });
        let is_trusted = |def: &FunctionDef| self.catalog.is_superuser_role(def.meta.owner);
        let is_callers = |def: &FunctionDef| def.meta.owner == self.catalog.current_role();
        named.retain(|def| is_trusted(def) || is_callers(def));
        // A new definition is stored with the function's schema.
        if self.literals.is_none()
            && let Some(chosen) = arguments::choose(named, call, types)?
            && !is_trusted(&chosen.def)
        {
            let schema = self.catalog.schema_name(&chosen.def.meta);
            return Err(
                Error::unsupported(format!("calling {schema}.{name} without its schema")).hint(
                    format!(
                        "write {schema}.{name}, or pg_catalog.{name} for the built-in function"
                    ),
                ),
            );
        }
        Ok(())
    }
}
