//! Keeps a new overload from taking over calls in stored definitions.
//!
//! Views, defaults, checks and index expressions are stored as text, and bound when they are used.
//! An index would be wrong if its expression came to mean another function.

use std::sync::Arc;

use kernel_base::error::{Error, Result};
use kernel_sql_engine::bind::stored::identifier;
use kernel_sql_engine::bind::view::objects_used;
use kernel_sql_engine::catalog::{Catalog, Object};

/// Fails if a definition that calls one of `overloads` in `before` binds differently in `after`.
/// They are the oids of functions or extensions.
pub(super) fn check_calls_stay(
    before: &Arc<Catalog>,
    after: &Arc<Catalog>,
    overloads: &[u32],
) -> Result<()> {
    for object in overloads.iter().flat_map(|oid| before.dependents(*oid)) {
        for query in queries_of(object) {
            let Ok(used) = objects_used(before, &query) else {
                continue;
            };
            if objects_used(after, &query).ok() != Some(used) {
                let (kind, name) = (object.kind(), object.name());
                let what = format!("an overload that would change a call in {kind} {name}");
                return Err(Error::unsupported(what)
                    .hint("use another name, or cast the arguments of that call to exact types"));
            }
        }
    }
    Ok(())
}

/// Each stored text of the object, as a query.
fn queries_of(object: &Object) -> Vec<String> {
    let query = |text: &mut String| match object {
        Object::View(_) => text.clone(),
        Object::Table(table) => {
            let (schema, name) = (identifier(&table.schema), identifier(&table.name));
            format!("SELECT ({text}) FROM {schema}.{name}")
        }
        _ => format!("SELECT ({text})"),
    };
    object.clone().texts_mut().into_iter().map(query).collect()
}
