//! Describes how a branch has changed the definition of an object.
//!
//! The description comes from the stored form of the object, so it cannot miss a part. For example:
//!
//! ```text
//! + column n: data_type "int4", default "7"
//! - index t_a_idx
//! ~ owner: "ann" to "bob"
//! ```

use serde_json::{Map, Value as Json, json};

use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Grant, Object, PUBLIC_ROLE, Privileges, Table};

/// These fields follow from others, or say when and where something is stored.
const DERIVED: [&str; 22] = [
    "oid",
    "version",
    "parent",
    "depends",
    "id",
    "since",
    "state",
    "emptied",
    "missing",
    "stored_fields",
    "dropped_columns",
    "former_columns",
    "hidden_row_id",
    "key_indexes",
    "next_index_id",
    "parent_index",
    "referenced_by",
    "rolled_back",
    "has_current_types",
    "has_default_style",
    "has_posix_groups",
    "has_terms",
];

/// A list of parts, and what one of them is called.
const PARTS: [(&str, &str); 6] = [
    ("columns", "column"),
    ("indexes", "index"),
    ("checks", "check"),
    ("foreign_keys", "foreign key"),
    ("triggers", "trigger"),
    ("policies", "policy"),
];

type Fields = Map<String, Json>;

/// One line for each difference. `catalog` gives roles and other objects their names.
pub(super) fn differences(
    catalog: &Catalog,
    old: Option<&Object>,
    new: Option<&Object>,
) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    let Some(new_object) = new else {
        return Ok(lines);
    };
    if let (Some(Object::Table(old)), Object::Table(new)) = (old, new_object)
        && old.id != new.id
    {
        lines.push("~ all rows are written again".to_owned());
    }
    let mut old = old.map_or_else(|| Ok(Fields::new()), |old| fields(catalog, old))?;
    let mut new = fields(catalog, new_object)?;
    if old.is_empty() {
        new.remove("name");
        new.remove("schema");
    }
    for (list, part) in PARTS {
        let [old, new] = [&mut old, &mut new].map(|fields| by_name(fields.remove(list)));
        let dropped = old
            .iter()
            .filter(|(name, _)| new.iter().all(|part| part.0 != *name));
        lines.extend(dropped.map(|(name, _)| format!("- {part} {name}")));
        for (name, fields) in &new {
            let before = old.iter().find(|part| part.0 == *name).map(|part| &part.1);
            let changes = changed(before.unwrap_or(&Fields::new()), fields, " ").join(", ");
            match before {
                None => lines.push(format!("+ {part} {name}: {changes}")),
                Some(_) if changes.is_empty() => {}
                Some(_) => lines.push(format!("~ {part} {name}: {changes}")),
            }
        }
    }
    let sign = if old.is_empty() { '+' } else { '~' };
    lines.extend(
        changed(&old, &new, ": ")
            .iter()
            .map(|line| format!("{sign} {line}")),
    );
    Ok(lines)
}

fn changed(old: &Fields, new: &Fields, separator: &str) -> Vec<String> {
    let removed = old.keys().filter(|name| !new.contains_key(*name));
    let line = |name: &String| match (old.get(name), new.get(name)) {
        (None, Some(new)) => Some(format!("{name}{separator}{new}")),
        (Some(old), None) => Some(format!("{name}{separator}no longer {old}")),
        (Some(old), Some(new)) if old != new => Some(format!("{name}{separator}{old} to {new}")),
        _ => None,
    };
    new.keys().chain(removed).filter_map(line).collect()
}

fn by_name(list: Option<Json>) -> Vec<(String, Fields)> {
    let Some(Json::Array(parts)) = list else {
        return Vec::new();
    };
    let named = |part: Json| {
        let Json::Object(mut fields) = part else {
            return None;
        };
        Some((fields.remove("name")?.as_str()?.to_owned(), fields))
    };
    parts.into_iter().filter_map(named).collect()
}

fn name_in(catalog: &Catalog, oid: u32) -> Json {
    match (catalog.role_by_oid(oid), catalog.object(oid)) {
        (Some(role), _) => json!(role.name),
        (_, Some(object)) => json!(object.name()),
        _ if oid == PUBLIC_ROLE => json!("PUBLIC"),
        _ => json!(oid),
    }
}

fn fields(catalog: &Catalog, object: &Object) -> Result<Fields> {
    let stored: Map<String, Json> = serde_json::from_slice(&object.to_bytes()?)
        .map_err(|error| Error::internal(format!("catalogue: {error}")))?;
    let mut json = stored.into_values().next().unwrap_or_default();
    let name_of = |oid: u32| name_in(catalog, oid);
    let meta = object.meta();
    let shown = |grant: &Grant, columns: &str| {
        let names = |set: Privileges| Vec::from_iter(set.each().map(|(_, name, _)| name)).join(" ");
        let mut privileges = names(grant.privileges) + columns;
        if grant.options != Privileges::NONE {
            privileges += &format!(", may grant {}", names(grant.options));
        }
        json!([name_of(grant.grantee), privileges])
    };
    let on_object = meta.acl.iter().flat_map(|acl| acl.entries());
    let mut grants = Vec::from_iter(on_object.map(|grant| shown(grant, "")));
    for (number, column) in object.fields() {
        if let Some(acl) = meta.column_acls.get(&number) {
            let columns = format!(" ({})", column.name);
            grants.extend(acl.entries().iter().map(|grant| shown(grant, &columns)));
        }
    }
    json["meta"] = Json::Null;
    json["comment"] = json!(meta.comment);
    json["privileges"] = Json::Array(grants);
    json["owner_role"] = name_of(meta.owner);
    if let Object::Table(table) = object {
        name_parts(catalog, table, &mut json);
    } else if let Some(Object::Schema(schema)) = catalog.object(meta.parent) {
        json["schema"] = json!(schema.name);
    }
    prune(&mut json);
    Ok(json.as_object().cloned().unwrap_or_default())
}

/// Puts names in the place of positions, numbers and oids.
fn name_parts(catalog: &Catalog, table: &Table, json: &mut Json) {
    let name_of = |oid: u32| name_in(catalog, oid);
    let named = |table: &Table, numbers: &[u16]| -> Json {
        let positions = numbers
            .iter()
            .filter_map(|number| table.position_of(*number));
        positions.map(|at| table.columns[at].name.clone()).collect()
    };
    let visible = table.visible_columns();
    json["columns"] = json!(visible);
    let key = table.primary_key.iter().filter_map(|at| visible.get(*at));
    json["primary_key"] = key.map(|column| column.name.clone()).collect();
    json["primary_key_name"] = json!((!table.hidden_row_id).then_some(&table.primary_key_name));
    for (at, index) in table.indexes.iter().enumerate() {
        let keys = index.columns.iter().map(|key| {
            let column = key.position().map(|at| &table.columns[at].name);
            let text = key
                .expression
                .as_ref()
                .or(column)
                .cloned()
                .unwrap_or_default();
            text + if key.desc { " DESC" } else { "" }
        });
        json["indexes"][at]["columns"] = keys.collect();
    }
    for (at, key) in table.foreign_keys.iter().enumerate() {
        let part = &mut json["foreign_keys"][at];
        part["columns"] = named(table, &key.columns);
        part["references"] = name_of(key.parent);
        let parent = catalog.table_by_oid(key.parent);
        part["parent_columns"] = json!(parent.map(|parent| named(parent, &key.parent_columns)));
    }
    for (at, trigger) in table.triggers.iter().enumerate() {
        json["triggers"][at]["function"] = name_of(trigger.function);
        json["triggers"][at]["fires"] = json["triggers"][at]["state"].take();
    }
    if !table.row_security.policies.is_empty() {
        json["policies"] = json["row_security"]["policies"].take();
    }
    for (at, policy) in table.row_security.policies.iter().enumerate() {
        json["policies"][at]["roles"] = policy.roles.iter().copied().map(name_of).collect();
    }
}

/// Removes the derived fields, and those that say nothing.
fn prune(json: &mut Json) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(prune),
        Json::Object(fields) => fields.retain(|name, value| {
            prune(value);
            let is_empty =
                [Json::Null, json!(false), json!(""), json!([]), json!({})].contains(value);
            !is_empty && !DERIVED.contains(&name.as_str())
        }),
        _ => {}
    }
}
