//! The objects of the catalogue, and the fields that they all have.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Acl, BOOTSTRAP_ROLE, ColumnDef, EnumDef, FunctionDef, Role, Sequence, Table};
use super::{CompositeDef, DomainDef, Extension, Since};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;

/// The fields that every object has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Meta {
    /// Identifies the object for its whole life, also across a rename or a rewrite.
    pub oid: u32,
    /// The catalogue version that last changed the object.
    pub version: u64,
    /// The object's schema. For a schema it is the database, and for a database 0.
    pub parent: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// The objects that this one refers to. [`super::Catalog::dependents`] is the inverse.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub depends: Vec<u32>,
    /// The owner's role. Read it through [`super::Secured`], which knows the schema `public`.
    pub owner: u32,
    /// None until a privilege is granted or revoked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acl: Option<Acl>,
    /// The lists of a table's or a view's columns, by their numbers. None of them is empty.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub column_acls: BTreeMap<u16, Acl>,
    /// When the rights on the object began, or those of a role.
    #[serde(skip_serializing_if = "Since::is_empty")]
    pub since: Since,
}

impl Meta {
    /// The fields of an object of the role `dbos`. DDL uses [`super::Catalog::new_meta`].
    pub fn new(oid: u32, parent: u32) -> Self {
        Self {
            oid,
            version: 0,
            parent,
            comment: None,
            depends: Vec::new(),
            owner: BOOTSTRAP_ROLE,
            acl: None,
            column_acls: BTreeMap::new(),
            since: Since::default(),
        }
    }
}

impl Default for Meta {
    fn default() -> Self {
        Self::new(0, 0)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Database {
    pub meta: Meta,
    pub name: String,
    /// The slot of its sequences, and by default of its tables. It never changes. Without one,
    /// tables are spread by default, and slot 0 serves as the home.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<Slot>,
    /// The defaults of new connections, from ALTER DATABASE ... SET.
    pub settings: BTreeMap<String, String>,
    /// A tombstone: the database of this name was dropped or renamed. A connection to the name
    /// fails, even if the name is an alias of the default database.
    pub dropped: bool,
    /// The UTF-8 locale that the database was created with. None: only ASCII letters have a case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ctype: Option<String>,
    /// Only in the default database, if the cluster was restored from a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<super::Restore>,
    /// Only in the default database, if the cluster was repartitioned or a table was moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout: Option<super::Layout>,
    /// Only in the default database: a role that a user had created was dropped.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub had_roles: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schema {
    pub meta: Meta,
    pub name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    pub meta: Meta,
    pub name: String,
    pub columns: Vec<ColumnDef>,
    /// SQL text in which `*` is expanded and every object is qualified by its schema.
    pub query: String,
    /// In the order of their names. `meta.depends` includes their functions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub triggers: Vec<super::Trigger>,
}

/// One row of the catalogue.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Object {
    Database(#[serde(with = "super::serial::arc")] Arc<Database>),
    Schema(#[serde(with = "super::serial::arc")] Arc<Schema>),
    Table(#[serde(with = "super::serial::arc")] Arc<Table>),
    View(#[serde(with = "super::serial::arc")] Arc<View>),
    Sequence(#[serde(with = "super::serial::arc")] Arc<Sequence>),
    Function(#[serde(with = "super::serial::arc")] Arc<FunctionDef>),
    Enum(#[serde(with = "super::serial::arc")] Arc<EnumDef>),
    Composite(#[serde(with = "super::serial::arc")] Arc<CompositeDef>),
    Domain(#[serde(with = "super::serial::arc")] Arc<DomainDef>),
    Extension(#[serde(with = "super::serial::arc")] Arc<Extension>),
    Role(#[serde(with = "super::serial::arc")] Arc<Role>),
}

macro_rules! kinds {
    ($($variant:ident($def:ty) $kind:literal $getter:ident),* $(,)?) => {
        impl Object {
            pub fn meta(&self) -> &Meta {
                match self { $(Self::$variant(def) => &def.meta),* }
            }

            /// Copies the definition if it is shared.
            pub fn meta_mut(&mut self) -> &mut Meta {
                match self { $(Self::$variant(def) => &mut Arc::make_mut(def).meta),* }
            }

            pub fn name(&self) -> &str {
                match self { $(Self::$variant(def) => &def.name),* }
            }

            pub fn set_name(&mut self, name: String) {
                match self { $(Self::$variant(def) => Arc::make_mut(def).name = name),* }
            }

            /// The kind as messages name it: `table`, `view`, `type`.
            pub fn kind(&self) -> &'static str {
                match self { $(Self::$variant(_) => $kind),* }
            }

            $(pub fn $getter(&self) -> Option<&Arc<$def>> {
                match self {
                    Self::$variant(def) => Some(def),
                    _ => None,
                }
            })*
        }

        $(impl From<$def> for Object {
            fn from(def: $def) -> Self {
                Self::$variant(Arc::new(def))
            }
        })*
    };
}

kinds! {
    Database(Database) "database" as_database,
    Schema(Schema) "schema" as_schema,
    Table(Table) "table" as_table,
    View(View) "view" as_view,
    Sequence(Sequence) "sequence" as_sequence,
    Function(FunctionDef) "function" as_function,
    Enum(EnumDef) "type" as_enum,
    Composite(CompositeDef) "type" as_composite,
    Domain(DomainDef) "type" as_domain,
    Extension(Extension) "extension" as_extension,
    Role(Role) "role" as_role,
}

impl Object {
    pub fn oid(&self) -> u32 {
        self.meta().oid
    }

    /// The stored SQL text in which the object may name others.
    pub fn texts_mut(&mut self) -> Vec<&mut String> {
        match self {
            Self::View(view) => vec![&mut Arc::make_mut(view).query],
            Self::Domain(def) => {
                let def = Arc::make_mut(def);
                let checks = def.checks.iter_mut().map(|check| &mut check.expr);
                checks.chain(&mut def.value.default).collect()
            }
            Self::Function(def) => {
                let args = Arc::make_mut(def).args.iter_mut();
                args.filter_map(|arg| arg.default.as_mut()).collect()
            }
            Self::Table(table) => {
                let table = Arc::make_mut(table);
                let mut texts: Vec<_> = table.checks.iter_mut().map(|c| &mut c.expr).collect();
                for column in &mut table.columns {
                    texts.extend(column.default.iter_mut().chain(&mut column.generated));
                }
                for index in &mut table.indexes {
                    let keys = index
                        .columns
                        .iter_mut()
                        .filter_map(|c| c.expression.as_mut());
                    texts.extend(keys.chain(&mut index.predicate));
                }
                texts.extend(table.materialized.iter_mut().map(|own| &mut own.query));
                texts.extend(table.triggers.iter_mut().flat_map(|t| &mut t.condition));
                let policies = table.row_security.policies.iter_mut();
                texts.extend(policies.flat_map(super::Policy::texts_mut));
                texts
            }
            _ => Vec::new(),
        }
    }

    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        serde_json::to_vec(self).map_err(|e| Error::internal(format!("catalogue: {e}")))
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        serde_json::from_slice(bytes).map_err(|e| Error::internal(format!("catalogue: {e}")))
    }
}
