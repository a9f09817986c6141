//! The extensions that a database has created.
//!
//! An extension's functions and types are built in, and have no catalogue objects. Whatever uses
//! one of them depends on the extension itself.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::names::Space;
use super::{Catalog, Meta, Object, PG_CATALOG};
use crate::DataType;
use crate::functions::extension::{CITEXT, PLPGSQL, providing};
use crate::functions::is_function;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extension {
    /// The parent is the schema of the members. For `pg_catalog` it is the database.
    pub meta: Meta,
    pub name: String,
    pub database: u32,
    pub version: String,
}

impl Catalog {
    /// `plpgsql` is stored only once its comment has changed.
    pub fn extension(&self, name: &str) -> Option<&Arc<Extension>> {
        let oids = self
            .names
            .named(Space::Extension, self.scope.database, name);
        self.object(*oids.first()?)?.as_extension()
    }

    pub fn has_extension(&self, name: &str) -> bool {
        name == PLPGSQL || self.extension(name).is_some()
    }

    pub fn extension_schema(&self, extension: &Extension) -> &str {
        let schema = self
            .object(extension.meta.parent)
            .and_then(Object::as_schema);
        schema.map_or(PG_CATALOG, |own| &own.name)
    }

    /// The extension, if its members are in the given schema, or else on the search path.
    pub fn extension_in(&self, schema: Option<&str>, name: &str) -> Option<&Arc<Extension>> {
        self.extension(name)
            .filter(|own| self.search(schema).contains(&self.extension_schema(own)))
    }

    /// The extension in which a call finds a function.
    pub fn function_extension(&self, schema: Option<&str>, name: &str) -> Option<&Arc<Extension>> {
        if schema.is_none_or(|own| own == PG_CATALOG) && is_function(name) {
            return None;
        }
        self.extension_in(schema, providing(name)?.name)
    }

    /// Whether the search path reaches the extension's schema before that of an object.
    pub fn extension_precedes(&self, extension: &Extension, object: &Meta) -> bool {
        let position = |name| self.search(None).iter().position(|own| *own == name);
        position(self.extension_schema(extension)) < position(self.schema_name(object))
    }

    /// The extension that defines a type or its elements.
    pub fn type_extension(&self, data_type: DataType) -> Option<&Arc<Extension>> {
        (data_type.scalar() == DataType::Citext).then(|| self.extension(CITEXT))?
    }

    /// The object on which the users of a type depend.
    pub fn type_dependency(&self, data_type: DataType) -> Option<u32> {
        data_type
            .user_id()
            .or_else(|| Some(self.type_extension(data_type)?.meta.oid))
    }

    /// The type of a user or of an extension that a name means.
    pub fn named_type(&self, schema: Option<&str>, name: &str) -> Option<DataType> {
        let own = self.user_type(schema, name);
        if name == CITEXT
            && let Some(extension) = self.extension_in(schema, CITEXT)
            && own
                .is_none_or(|own| !own.is_type() || self.extension_precedes(extension, own.meta()))
        {
            return Some(DataType::Citext);
        }
        // Releases without the built-in type allowed an enum of its name. Stored text qualifies
        // either type, so no search path changes the meaning of a policy.
        let own = own?;
        let is_free =
            schema.is_some() || name == CITEXT || DataType::from_internal_name(name).is_none();
        own.data_type()
            .filter(|_| is_free || own.as_enum().is_some_and(|def| !def.follows_built_in))
    }
}
