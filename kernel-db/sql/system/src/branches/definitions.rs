//! Describes how a branch has changed the definition of an object, as lines of SQL.
//!
//! ```text
//! ALTER TABLE public.t ADD COLUMN n integer DEFAULT 7;
//! DROP INDEX public.t_a_idx;
//! -- unlogged: true
//! ```
//!
//! The comments come from the stored form of the object. They have each field that no statement
//! shows, so the description cannot miss one.

use serde_json::{Map, Value as Json, json};

use crate::introspect::statements;
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Object};

/// These fields follow from others, or say when and where something is stored.
const DERIVED: &str = "id home moved_from since emptied stored_fields dropped_columns former_columns \
    hidden_row_id key_indexes next_index_id referenced_by rolled_back stripes follows_built_in \
    argument_domains database on_commit";
/// The statements show these.
const SHOWN: &str = "meta name schema version columns primary_key primary_key_name \
    primary_key_include primary_key_comment primary_index_comment indexes checks foreign_keys \
    triggers row_security personal query args returns language body strict labels fields value \
    start increment min max cycle cache owner owner_column value_type";

type Fields = Map<String, Json>;

/// `catalog` gives roles and other objects their names.
pub(super) fn differences(
    catalog: &Catalog,
    old: Option<&Object>,
    new: Option<&Object>,
) -> Result<Vec<String>> {
    let statements = statements::between(catalog, old, new);
    let lines = statements.iter().flat_map(|text| text.split('\n'));
    let mut lines = Vec::from_iter(lines.map(String::from));
    let Some(new) = new else {
        return Ok(lines);
    };
    if let (Some(Object::Table(old)), Object::Table(new)) = (old, new)
        && old.id != new.id
    {
        lines.push("-- all rows are written again".to_owned());
    }
    let old = old.map(other_fields).transpose()?.unwrap_or_default();
    let new = other_fields(new)?;
    let removed = old.keys().filter(|name| !new.contains_key(*name));
    let line = |name: &String| match (old.get(name), new.get(name)) {
        (None, Some(new)) => Some(format!("-- {name}: {new}")),
        (Some(old), None) => Some(format!("-- {name}: no longer {old}")),
        (Some(old), Some(new)) if old != new => Some(format!("-- {name}: {old} to {new}")),
        _ => None,
    };
    lines.extend(new.keys().chain(removed).filter_map(line));
    Ok(lines)
}

/// The stored fields that say something, and that no statement shows.
fn other_fields(object: &Object) -> Result<Fields> {
    let stored: std::collections::BTreeMap<String, Fields> =
        serde_json::from_slice(&object.to_bytes()?)
            .map_err(|error| Error::internal(format!("catalogue: {error}")))?;
    let mut fields = stored.into_values().next().unwrap_or_default();
    if let Some(def) = object
        .as_function()
        .filter(|def| def.options.aggregate.is_none())
    {
        fields.remove("options");
        fields.insert("is_recorded".into(), def.options.is_recorded.into());
    }
    if let Some(view) = fields.remove("materialized") {
        fields.insert("is_populated".into(), view["is_populated"].clone());
    }
    let empty = [Json::Null, json!(false), json!(""), json!([]), json!({})];
    let is_listed = |name: &str| {
        DERIVED
            .split(' ')
            .chain(SHOWN.split(' '))
            .any(|listed| listed == name)
    };
    fields.retain(|name, value| !is_listed(name) && !empty.contains(value));
    Ok(fields)
}
