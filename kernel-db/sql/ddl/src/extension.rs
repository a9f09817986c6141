//! CREATE, ALTER, DROP and COMMENT ON EXTENSION.
//!
//! All built-in extensions are trusted: the privilege CREATE on the database suffices.

use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{
    Catalog, Extension, FunctionDef, Meta, PG_CATALOG, PG_TEMP, denied,
};
use kernel_sql_engine::functions::extension::{CITEXT, PLPGSQL, available};
use kernel_sql_syntax::ddl::extension::{Action, Create, Statement};

use crate::dependents::release;
use crate::{Change, DdlStatement};

impl DdlStatement for Statement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let (tag, done) = match self {
            Self::Create(own) => ("CREATE EXTENSION", create(change, own)),
            Self::Alter(name, action @ Action::Comment(_)) => {
                ("COMMENT", alter(change, name, action))
            }
            Self::Alter(name, action) => ("ALTER EXTENSION", alter(change, name, action)),
            Self::Drop {
                names,
                if_exists,
                cascade,
            } => (
                "DROP EXTENSION",
                remove(change, names, *if_exists, *cascade),
            ),
        };
        done.map(|()| tag.to_string())
    }
}

/// The newest version of an extension in `pg_catalog`, with a new oid.
fn initial(catalog: &mut Catalog, name: &str) -> Result<Extension> {
    let (built_in, database) = (available(name)?, catalog.scope().database);
    Ok(Extension {
        meta: Meta {
            comment: Some(built_in.comment.into()),
            ..Meta::new(catalog.take_id(), database)
        },
        name: name.into(),
        database,
        version: built_in.versions[0].into(),
    })
}

fn create(change: &mut Change<'_>, create: &Create) -> Result<()> {
    let name = &create.name;
    if change.catalog.has_extension(name) {
        let error = Error::new(
            sqlstate::DUPLICATE_OBJECT,
            format!("extension \"{name}\" already exists"),
        );
        if !create.if_not_exists {
            return Err(error);
        }
        change.skip_existing(&error);
        return Ok(());
    }
    let catalog = &mut change.catalog;
    let mut extension = initial(catalog, name)?;
    if let Some(version) = &create.version {
        if !available(name)?.versions.contains(&version.as_str()) {
            return Err(Error::invalid_parameter(format!(
                "extension \"{name}\" has no installation script nor update path for version \
                 \"{version}\""
            )));
        }
        extension.version.clone_from(version);
    }
    catalog.require_schema_creator().map_err(|_| {
        denied(format!("permission denied to create extension \"{name}\""))
            .hint("Must have CREATE privilege on current database to create this extension.")
    })?;
    extension.meta.owner = catalog.current_role();
    let schema = create
        .schema
        .as_deref()
        .or(catalog.current_schema())
        .map(str::to_string);
    set_schema(catalog, &mut extension, schema.as_deref())?;
    change.catalog.put(extension);
    Ok(())
}

/// Fails if an object in the schema has the name and the signature of a member.
fn set_schema(
    catalog: &mut Catalog,
    extension: &mut Extension,
    schema: Option<&str>,
) -> Result<()> {
    extension.meta.parent = match (schema, schema.and_then(|name| catalog.schema(name))) {
        (Some(PG_CATALOG), _) => extension.database,
        (Some(name), _) if name.starts_with(PG_TEMP) => {
            return Err(Error::unsupported("an extension in a temporary schema"));
        }
        (_, Some(stored)) => stored.meta.oid,
        _ => catalog.creation_schema(schema)?.meta.oid,
    };
    for member in available(&extension.name)?.functions {
        if catalog
            .functions_in(schema, member.name)
            .iter()
            .any(|def| def.arg_types() == member.args)
        {
            return Err(duplicate_function(member.name));
        }
    }
    if extension.name == CITEXT && catalog.user_type(schema, CITEXT).is_some() {
        return Err(duplicate_type());
    }
    Ok(())
}

/// Fails if a changed object has taken the name of an extension's type.
pub(crate) fn check_type(catalog: &Catalog, oid: u32) -> Result<()> {
    let named = catalog
        .object(oid)
        .filter(|own| own.name() == CITEXT && own.data_type().is_some());
    let taken =
        named.and_then(|own| catalog.extension_in(Some(catalog.schema_name(own.meta())), CITEXT));
    taken.map_or(Ok(()), |_| Err(duplicate_type()))
}

fn duplicate_type() -> Error {
    Error::new(sqlstate::DUPLICATE_OBJECT, "type \"citext\" already exists")
}

fn duplicate_function(name: &str) -> Error {
    let message = format!("function \"{name}\" already exists with same argument types");
    Error::new(sqlstate::DUPLICATE_FUNCTION, message)
}

/// Checks a new function against the members of the extensions in its schema. Returns the
/// extension that it overloads. Only a superuser may replace a member.
pub(crate) fn check_function(
    catalog: &Catalog,
    def: &FunctionDef,
    or_replace: bool,
) -> Result<Option<u32>> {
    let Some(extension) =
        catalog.function_extension(Some(catalog.schema_name(&def.meta)), &def.name)
    else {
        return Ok(None);
    };
    let mut members = available(&extension.name)?.functions.iter();
    if !members.any(|own| own.name == def.name && def.arg_types() == own.args) {
        Ok(Some(extension.meta.oid))
    } else if !or_replace {
        Err(duplicate_function(&def.name))
    } else if catalog.is_superuser() {
        Ok(None)
    } else {
        Err(denied(format!("must be owner of function {}", def.name)))
    }
}

fn owned(catalog: &mut Catalog, name: &str) -> Result<Extension> {
    let extension = match catalog.extension(name) {
        Some(stored) => Extension::clone(stored),
        None if name == PLPGSQL => initial(catalog, name)?,
        None => {
            return Err(Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("extension \"{name}\" does not exist"),
            ));
        }
    };
    if !catalog.has_privileges_of(catalog.current_role(), extension.meta.owner) {
        return Err(denied(format!("must be owner of extension {name}")));
    }
    Ok(extension)
}

fn alter(change: &mut Change<'_>, name: &str, action: &Action) -> Result<()> {
    let old = owned(&mut change.catalog, name)?;
    let mut new = old.clone();
    match action {
        Action::Comment(text) => new.meta.comment.clone_from(text),
        Action::SetSchema(schema) if schema == change.catalog.extension_schema(&old) => {}
        Action::SetSchema(_) if name == PLPGSQL => {
            return Err(Error::unsupported("SET SCHEMA for the extension plpgsql"));
        }
        // The members of a trusted extension belong to a superuser.
        Action::SetSchema(_) if !change.catalog.is_superuser() => {
            return Err(denied(format!(
                "must be superuser to move extension {name}"
            )));
        }
        Action::SetSchema(schema) => set_schema(&mut change.catalog, &mut new, Some(schema))?,
        Action::Update(to) => {
            let (versions, from) = (available(name)?.versions, old.version.as_str());
            let to = to.as_deref().unwrap_or(versions[0]);
            if to == from {
                change.tell(format!(
                    "version \"{to}\" of extension \"{name}\" is already installed"
                ));
            } else if !versions
                .iter()
                .take_while(|own| **own != from)
                .any(|own| *own == to)
            {
                return Err(Error::invalid_parameter(format!(
                    "extension \"{name}\" has no update path from version \"{from}\" to version \
                     \"{to}\""
                )));
            }
            new.version = to.into();
        }
    }
    if new != old {
        change.catalog.put(new);
    }
    Ok(())
}

fn remove(change: &mut Change<'_>, names: &[String], if_exists: bool, cascade: bool) -> Result<()> {
    let mut found = Vec::new();
    for name in names {
        match owned(&mut change.catalog, name) {
            Err(error) if if_exists && error.sqlstate() == sqlstate::UNDEFINED_OBJECT => {
                change.skip_missing(&error)
            }
            Ok(_) if name == PLPGSQL => {
                return Err(Error::unsupported("dropping the extension plpgsql"));
            }
            extension => found.push(extension?),
        }
    }
    for Extension { meta, name, .. } in found {
        release(change, meta.oid, &format!("extension {name}"), cascade)?;
        change.catalog.remove(meta.oid);
    }
    Ok(())
}
