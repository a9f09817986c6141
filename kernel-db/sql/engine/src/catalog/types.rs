//! Composite types and domains.
//!
//! A domain exists only in declarations. A column of the domain `year` over `integer` has the type
//! `integer` in every plan, and names the domain in [`ColumnDef::domain`]. The binder adds the
//! domain's checks wherever a value enters such a declaration (`bind/domains.rs`).

use std::sync::Arc;

use kernel_base::error::{Error, Result};
use kernel_sql_syntax::object_name;
use serde::{Deserialize, Serialize};
use sqlparser::ast;

use super::{Catalog, CheckDef, ColumnDef, EnumDef, FunctionDef, Meta, Object, Table};
use crate::DataType;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompositeDef {
    pub meta: Meta,
    pub name: String,
    /// By number, from 1. A dropped field leaves a gap.
    pub fields: Vec<Option<ColumnDef>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainDef {
    pub meta: Meta,
    pub name: String,
    /// The base type, NOT NULL and the default, as a column named `value`.
    pub value: ColumnDef,
    /// In the order of their names.
    pub checks: Vec<CheckDef>,
}

impl CompositeDef {
    pub fn numbered(&self) -> Vec<(u16, &ColumnDef)> {
        (1..)
            .zip(&self.fields)
            .filter_map(|(number, own)| Some((number, own.as_ref()?)))
            .collect()
    }
}

impl DomainDef {
    /// The table over which the checks are bound.
    pub fn as_table(&self) -> Table {
        Table {
            columns: vec![self.value.clone()],
            ..Table::default()
        }
    }
}

impl Object {
    /// The type that the object defines.
    pub fn data_type(&self) -> Option<DataType> {
        match self {
            Self::Enum(def) => Some(def.data_type()),
            Self::Domain(_) => Some(DataType::Domain(self.oid())),
            Self::Composite(_) | Self::Table(_) | Self::View(_) => {
                Some(DataType::Composite(self.oid()))
            }
            _ => None,
        }
    }

    /// Whether the object is a type and nothing else.
    pub fn is_type(&self) -> bool {
        matches!(self, Self::Enum(_) | Self::Composite(_) | Self::Domain(_))
    }

    /// The numbered fields of a row type, or the value of a domain.
    pub fn fields(&self) -> Vec<(u16, &ColumnDef)> {
        match self {
            Self::Composite(def) => def.numbered(),
            Self::Domain(def) => vec![(0, &def.value)],
            Self::View(view) => (1..).zip(&view.columns).collect(),
            Self::Table(table) => (0..)
                .map(|at| table.number_of(at))
                .zip(table.visible_columns())
                .collect(),
            _ => Vec::new(),
        }
    }
}

impl Catalog {
    /// The oids of the functions that return rows of `table`. An older one stores only the columns.
    /// If several tables have these, it belongs to those that its body names.
    pub fn functions_returning(&self, table: &Table) -> Vec<u32> {
        let is_meant = |def: &FunctionDef| {
            if let Some(declared) = def.returns.declared {
                return declared.user_id() == Some(table.meta.oid);
            }
            let mut words = def.body.split(|c: char| !c.is_alphanumeric() && c != '_');
            words.any(|word| word.eq_ignore_ascii_case(&table.name))
                || self.tables().filter(|t| def.returns_columns_of(t)).count() == 1
        };
        let functions = self.functions();
        let found = functions.filter(|def| def.returns_columns_of(table) && is_meant(def));
        found.map(|def| def.id).collect()
    }

    /// The enum that a type is, or is an array of.
    pub fn enum_of(&self, data_type: DataType) -> Result<&Arc<EnumDef>> {
        let found = match data_type.scalar() {
            DataType::Enum(oid) => self.object(oid).and_then(Object::as_enum),
            _ => None,
        };
        let oid = data_type.oid();
        found.ok_or_else(|| {
            Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("type with OID {oid} does not exist"),
            )
        })
    }

    /// A type as SQL writes it, and its modifier. A domain gives those of its base type.
    pub fn data_type(&self, sql: &ast::DataType) -> Result<(DataType, Option<u32>)> {
        self.column_of_type("", sql)
            .map(|own| (own.data_type, own.max_len))
    }

    /// A nullable column of a type as SQL writes it.
    pub fn column_of_type(&self, name: &str, sql: &ast::DataType) -> Result<ColumnDef> {
        let (declared, max_len) = DataType::from_sql_with(sql, &|name| {
            let (schema, name) = object_name(name).ok()?;
            self.named_type(schema.as_deref(), &name)
        })?;
        let column = ColumnDef::new(name, self.base_type(declared));
        let Some(def) = self.domain_of(declared.scalar()) else {
            return Ok(ColumnDef { max_len, ..column });
        };
        if declared.element().is_some() && def.value.data_type.element().is_some() {
            return Err(Error::unsupported("an array of a domain over an array"));
        }
        Ok(ColumnDef {
            max_len: def.value.max_len,
            domain: Some(declared),
            ..column
        })
    }

    /// A column without a name, for an argument or a result. Only a domain gives it a modifier.
    pub fn value_of_type(&self, declared: DataType) -> ColumnDef {
        let domain = self.domain_of(declared.scalar());
        ColumnDef {
            max_len: domain.and_then(|def| def.value.max_len),
            domain: domain.map(|_| declared),
            ..ColumnDef::new("", self.base_type(declared))
        }
    }

    /// The type of the values of a declared type.
    pub fn base_type(&self, declared: DataType) -> DataType {
        match self.domain_of(declared.scalar()) {
            Some(def) if declared.element().is_some() => def.value.data_type.array_of(),
            Some(def) => def.value.data_type,
            None => declared,
        }
    }

    pub fn domain_of(&self, declared: DataType) -> Option<&Arc<DomainDef>> {
        let DataType::Domain(id) = declared else {
            return None;
        };
        self.object(id)?.as_domain()
    }

    /// Whether a declared type is a domain with NOT NULL, or a domain over one.
    pub fn refuses_null(&self, declared: DataType) -> bool {
        self.domain_of(declared)
            .is_some_and(|def| def.value.not_null || self.refuses_null(def.value.declared_type()))
    }

    /// The column's default, or else that of its domain.
    pub fn default_of<'a>(&'a self, column: &'a ColumnDef) -> Option<&'a String> {
        column
            .default
            .as_ref()
            .or_else(|| self.domain_of(column.domain?)?.value.default.as_ref())
    }

    /// The object that defines a type or its elements.
    pub fn type_object(&self, data_type: DataType) -> Option<&Object> {
        self.object(data_type.user_id()?)
            .filter(|own| own.data_type() == Some(data_type.scalar()))
    }

    /// The numbered fields of a composite type.
    pub fn fields(&self, data_type: DataType) -> Result<Vec<(u16, &ColumnDef)>> {
        let message = || format!("type with OID {} does not exist", data_type.oid());
        self.type_object(data_type)
            .map(Object::fields)
            .ok_or_else(|| Error::new(sqlstate::UNDEFINED_OBJECT, message()))
    }

    /// The position and the definition of a composite type's field.
    pub fn field(&self, data_type: DataType, name: &str) -> Result<(usize, &ColumnDef)> {
        let mut fields = self
            .fields(data_type)?
            .into_iter()
            .map(|(_, own)| own)
            .enumerate();
        fields.find(|(_, own)| own.name == name).ok_or_else(|| {
            let message = format!(
                "column \"{name}\" not found in data type {}",
                self.type_name(data_type)
            );
            Error::new(sqlstate::UNDEFINED_COLUMN, message)
        })
    }

    /// A type as messages name it.
    pub fn type_name(&self, data_type: DataType) -> String {
        let brackets = data_type.element().map_or("", |_| "[]");
        self.type_object(data_type).map_or_else(
            || data_type.name().into(),
            |own| format!("{}{brackets}", own.name()),
        )
    }
}
