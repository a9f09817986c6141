//! CREATE SCHEMA, and the ALTER actions that several kinds of objects share.

use std::sync::Arc;

use super::database::rename_database;
use super::target::{is_missing, owned_target};
use super::view::rename_view_column;
use crate::Change;
use crate::access::{change_owner, known_role, require_member};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    AclKind, Catalog, Database, FunctionDef, KERNEL_SCHEMA, Object, PG_TEMP, PUBLIC, Role, Schema,
    is_built_in_schema,
};
use kernel_sql_engine::exec::replay::RECORD;
use kernel_sql_engine::functions::Caller;
use kernel_sql_syntax::ddl::access::RoleSpec;
use kernel_sql_syntax::ddl::namespace::{Action, SettingValue, Target};
use kernel_sql_types::settings;

pub(super) fn create_schema(
    change: &mut Change<'_>,
    name: Option<&str>,
    owner: &RoleSpec,
    if_not_exists: bool,
) -> Result<()> {
    change.catalog.require_schema_creator()?;
    let name = match (name, owner) {
        (Some(name), _) => name.to_string(),
        (None, RoleSpec::Named(name)) => name.clone(),
        (None, _) => {
            change.with_executor(|ctx| Caller::of(&ctx.functions()).user().map(str::to_string))?
        }
    };
    let owner = known_role(change, owner)?.unwrap_or(change.catalog.current_role());
    require_member(&change.catalog, owner)?;
    match check_schema_name(&change.catalog, &name) {
        Err(error) if if_not_exists && error.sqlstate() == sqlstate::DUPLICATE_SCHEMA => {
            change.skip_existing(&error);
            return Ok(());
        }
        checked => checked?,
    }
    let Some(database) = change
        .catalog
        .current_database()
        .map(|found| found.meta.oid)
    else {
        return Err(Error::new(
            sqlstate::INVALID_CATALOG_NAME,
            "the current database was dropped",
        ));
    };
    let oid = change.catalog.take_id();
    let meta = change
        .catalog
        .new_meta_of(owner, oid, database, AclKind::Schema);
    change.catalog.put(Schema { meta, name });
    Ok(())
}

/// The kernel's schema counts as free until it is stored, so that a program can create it.
fn check_schema_name(catalog: &Catalog, name: &str) -> Result<()> {
    if name.starts_with("pg_") {
        return Err(Error::new(
            sqlstate::RESERVED_NAME,
            format!("unacceptable schema name \"{name}\""),
        )
        .detail("The prefix \"pg_\" is reserved for system schemas."));
    }
    let is_built_in = is_built_in_schema(name) && name != KERNEL_SCHEMA;
    match is_built_in || catalog.schema(name).is_some() {
        true => Err(Error::new(
            sqlstate::DUPLICATE_SCHEMA,
            format!("schema \"{name}\" already exists"),
        )),
        false => Ok(()),
    }
}

pub(super) fn alter(
    change: &mut Change<'_>,
    target: &Target,
    if_exists: bool,
    action: &Action,
) -> Result<()> {
    let object = match owned_target(change, target) {
        Err(error) if if_exists && is_missing(&error) => {
            let name = target.name();
            change.tell(format!("relation \"{name}\" does not exist, skipping"));
            return Ok(());
        }
        found => found?,
    };
    alter_object(change, &object, action)
}

/// The caller has checked that the current role may change the object.
pub(crate) fn alter_object(
    change: &mut Change<'_>,
    object: &Object,
    action: &Action,
) -> Result<()> {
    match (action, object) {
        (Action::Attributes(all), _) => super::attributes::alter(change, object.oid(), all),
        (Action::Owner(new), _) => change_owner(change, object, new),
        (Action::Rename(name), Object::Database(old)) => rename_database(change, old, name),
        (Action::Rename(name), Object::Schema(old)) => rename_schema(change, old, name),
        (Action::Rename(name), _) => rename_object(change, object.oid(), name),
        (Action::SetSchema(schema), _) => move_object(change, object.oid(), schema),
        (Action::RenameColumn(old, new), _) => rename_view_column(change, object.oid(), old, new),
        (Action::Set(name, SettingValue::List(values)), Object::Function(def))
            if name.eq_ignore_ascii_case(RECORD) =>
        {
            let text = settings::joined(name, values);
            let value = kernel_sql_types::text::boolean(&text, kernel_sql_types::DataType::Bool)
                .map_err(|_| Error::invalid_parameter(format!("{RECORD} must be on or off")))?;
            set_recorded(change, def, value == kernel_sql_types::Value::Bool(true))
        }
        (Action::Reset(Some(name)), Object::Function(def)) if name.eq_ignore_ascii_case(RECORD) => {
            set_recorded(change, def, false)
        }
        (Action::Set(name, value), _) => {
            if object.as_function().is_some() {
                refuse_identity(name)?;
            }
            let value = setting_value(change, name, value)?;
            store_setting(change, object, Some(name), value)
        }
        (Action::Reset(name), _) => {
            if let Some(name) = name {
                settings::check(name, None)?;
            }
            store_setting(change, object, name.as_deref(), None)
        }
    }
}

/// The flag is no SET clause, so it is not in dumps, and no caller can override it.
fn set_recorded(change: &mut Change<'_>, old: &FunctionDef, is_recorded: bool) -> Result<()> {
    if is_recorded && old.options.is_trigger {
        return Err(Error::unsupported("recording a trigger function")
            .hint("record the function whose statement fires the trigger"));
    }
    let mut def = old.clone();
    def.options.is_recorded = is_recorded;
    change.catalog.put(def);
    Ok(())
}

fn setting_value(change: &Change<'_>, name: &str, value: &SettingValue) -> Result<Option<String>> {
    settings::refuse_as_of(name, "for a database, a function or a role")?;
    let text = match value {
        SettingValue::List(values) => settings::joined(name, values),
        SettingValue::FromCurrent => settings::shown(change.env.context.as_deref(), name)
            .ok_or_else(|| settings::unrecognized(name))?,
    };
    let value = settings::check(name, Some(&text))?;
    if name == settings::REPLICATION_ROLE && value.as_deref() == Some("replica") {
        change
            .catalog
            .require_superuser("set session_replication_role")?;
    }
    Ok(value)
}

/// Checks a SET clause of CREATE FUNCTION, and returns it as it is stored.
pub(crate) fn checked_clause(change: &Change<'_>, clause: &str) -> Result<String> {
    let (name, value) = match (settings::parse_clause(clause), clause.split_once(' ')) {
        (Some((name, _)), _) if name == RECORD => {
            let error = Error::unsupported(format!("SET {RECORD} in CREATE FUNCTION"));
            return Err(error.hint(format!("use ALTER FUNCTION ... SET {RECORD} = on")));
        }
        (Some((name, value)), _) => (name.clone(), settings::check(&name, Some(&value))?),
        (None, split) => {
            let name = split.map_or(clause, |(name, _)| name).to_lowercase();
            (
                name.clone(),
                setting_value(change, &name, &SettingValue::FromCurrent)?,
            )
        }
    };
    settings::refuse_as_of(&name, "for a function")?;
    refuse_identity(&name)?;
    Ok(settings::clause(&name, &value.unwrap_or_default()))
}

/// Sets or removes one setting of an object. Without a name it removes all.
fn store_setting(
    change: &mut Change<'_>,
    object: &Object,
    name: Option<&str>,
    value: Option<String>,
) -> Result<()> {
    let stays = |other: &str| name.is_some_and(|name| !name.eq_ignore_ascii_case(other));
    match object {
        Object::Database(old) => {
            if !stays("timezone") || !stays("datestyle") {
                crate::constants::fix_released(change, old.meta.oid)?;
            }
            let mut database = Database::clone(old);
            database.settings.retain(|other, _| stays(other));
            database
                .settings
                .extend(name.map(str::to_string).zip(value));
            change.catalog.put(database);
        }
        Object::Role(old) => {
            let mut role = Role::clone(old);
            role.settings.retain(|other, _| stays(other));
            role.settings.extend(name.map(str::to_string).zip(value));
            change.catalog.put(role);
        }
        Object::Function(old) => {
            let mut def = FunctionDef::clone(old);
            let clauses = &mut def.options.settings;
            clauses.retain(|c| settings::parse_clause(c).is_some_and(|(name, _)| stays(&name)));
            clauses.extend(name.zip(value).map(|(n, v)| settings::clause(n, &v)));
            change.catalog.put(def);
        }
        _ => {}
    }
    Ok(())
}

fn rename_schema(change: &mut Change<'_>, old: &Schema, name: &str) -> Result<()> {
    check_schema_name(&change.catalog, name)?;
    change.catalog.require_schema_creator()?;
    if old.name.starts_with("pg_") {
        return Err(Error::unsupported("renaming a temporary schema"));
    }
    // Each object is put again, because stored text and plans contain its qualified name.
    let children: Vec<Object> = change.catalog.children(old.meta.oid).cloned().collect();
    for mut child in children {
        if let Object::Table(table) = &mut child {
            Arc::make_mut(table).schema = name.to_string();
        }
        change.catalog.put(child);
    }
    let (mut meta, name) = (old.meta.clone(), name.to_string());
    // The initial privileges of `public` follow from its name.
    if [old.name.as_str(), &name].contains(&PUBLIC) {
        let secured = old.secured();
        (meta.owner, meta.acl) = (secured.owner(), Some(secured.acl().into_owned()));
    }
    change.catalog.put(Schema { meta, name });
    Ok(())
}

/// Renames a view, a function or a type.
pub(crate) fn rename_object(change: &mut Change<'_>, oid: u32, name: &str) -> Result<()> {
    let mut object = stored(&change.catalog, oid)?;
    object.set_name(name.to_string());
    put_under_free_name(change, object)
}

/// Moves a view, a function or a type to another schema.
pub(crate) fn move_object(change: &mut Change<'_>, oid: u32, schema: &str) -> Result<()> {
    let mut object = stored(&change.catalog, oid)?;
    let old = change.catalog.schema_name(object.meta());
    if [old, schema].iter().any(|name| name.starts_with(PG_TEMP)) {
        let message = "cannot move objects into or out of temporary schemas";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let parent = change.catalog.creation_schema(Some(schema))?.meta.oid;
    if parent == object.meta().parent {
        return Ok(());
    }
    object.meta_mut().parent = parent;
    put_under_free_name(change, object)
}

pub(crate) fn stored(catalog: &Catalog, oid: u32) -> Result<Object> {
    let found = catalog.object(oid).cloned();
    found.ok_or_else(|| Error::internal(format!("object {oid} is not in the catalogue")))
}

pub(super) fn put_under_free_name(change: &mut Change<'_>, object: Object) -> Result<()> {
    let (schema, name) = (
        Some(change.catalog.schema_name(object.meta())),
        object.name(),
    );
    let (is_taken, sqlstate, kind) = match &object {
        Object::Function(def) => {
            let overloads = change.catalog.functions_in(schema, name);
            let is_taken = overloads.iter().any(|f| f.arg_types() == def.arg_types());
            (is_taken, sqlstate::DUPLICATE_FUNCTION, "function")
        }
        _ if object.is_type() => (
            change.catalog.user_type(schema, name).is_some()
                || object.as_composite().is_some()
                    && change.catalog.relation(schema, name).is_some(),
            sqlstate::DUPLICATE_OBJECT,
            "type",
        ),
        _ => (
            change.catalog.relation(schema, name).is_some(),
            sqlstate::DUPLICATE_TABLE,
            "relation",
        ),
    };
    if is_taken {
        return Err(Error::new(
            sqlstate,
            format!("{kind} \"{name}\" already exists"),
        ));
    }
    change.catalog.put(object);
    Ok(())
}

/// A function is planned for one role, so a SET clause cannot change it.
fn refuse_identity(name: &str) -> Result<()> {
    match settings::is_identity(name) {
        true => {
            Err(Error::unsupported(format!("SET {name} for a function"))
                .hint("use SECURITY DEFINER"))
        }
        false => Ok(()),
    }
}
