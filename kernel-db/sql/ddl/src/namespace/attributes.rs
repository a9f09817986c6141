//! ALTER FUNCTION, ALTER PROCEDURE and ALTER ROUTINE with the attributes that CREATE takes.

use std::collections::HashSet;
use std::mem::discriminant;

use super::{alter_object, stored};
use crate::Change;
use crate::function::require_kind;
use crate::options::{parallel, positive, volatility};
use crate::tables::rebuild_indexes_calling;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{FunctionDef, RoutineKind};
use kernel_sql_syntax::ddl::namespace::Attribute;

pub(super) fn alter(change: &mut Change<'_>, oid: u32, attributes: &[Attribute]) -> Result<()> {
    let object = stored(&change.catalog, oid)?;
    let old = object.as_function();
    let old = old.ok_or_else(|| Error::internal("a function was expected"))?;
    if old.kind() == RoutineKind::Aggregate {
        require_kind(old, RoutineKind::Function)?;
    }
    let mut def = FunctionDef::clone(old);
    let mut given = HashSet::new();
    let mut settings = Vec::new();
    for attribute in attributes {
        if let Attribute::Setting(action) = attribute {
            settings.push(action);
        } else if given.insert(discriminant(attribute)) {
            apply(&mut def, attribute)?;
        } else {
            return Err(Error::syntax("conflicting or redundant options"));
        }
    }
    let changes_results = def.strict != old.strict;
    change.catalog.put(def);
    for action in settings {
        let current = stored(&change.catalog, oid)?;
        alter_object(change, &current, action)?;
    }
    // No other attribute changes the results of a function that is immutable.
    if changes_results {
        rebuild_indexes_calling(change, oid)?;
    }
    Ok(())
}

fn apply(def: &mut FunctionDef, attribute: &Attribute) -> Result<()> {
    let options = &mut def.options;
    match attribute {
        Attribute::SecurityDefiner(is_definer) => options.security_definer = *is_definer,
        _ if options.is_procedure => {
            let message = "invalid attribute in procedure definition";
            return Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message));
        }
        Attribute::Volatility(given) => options.volatility = volatility(given),
        Attribute::Strict(is_strict) => def.strict = *is_strict,
        Attribute::Parallel(given) => options.parallel = parallel(given),
        Attribute::Cost(cost) => options.cost = Some(positive("COST", *cost)?),
        Attribute::Rows(_) if !def.returns.set => return Err(crate::options::no_set()),
        Attribute::Rows(rows) => options.rows = Some(positive("ROWS", *rows)?),
        Attribute::Leakproof(true) => return Err(Error::unsupported("LEAKPROOF")),
        Attribute::Leakproof(false) | Attribute::Setting(_) => {}
    }
    Ok(())
}
