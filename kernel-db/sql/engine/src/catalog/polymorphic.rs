//! Functions with polymorphic arguments, such as `anyelement`.
//!
//! Such a function is never compiled itself. The binder replaces it by an **instance**: a copy whose
//! signature has the types of the call. An instance is compiled and run as any other function.

use std::sync::{Arc, Mutex, PoisonError};

use sqlparser::ast;

use super::{ArgMode, Catalog, ColumnDef, ColumnType, FunctionDef};
use crate::DataType;
use crate::functions::Binding;
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::clauses::referenced_column;
use kernel_sql_syntax::object_name;
use kernel_sql_types::types::Polymorphic;

/// The instances of one handle's copy of a function. Each caches its compiled body.
#[derive(Default)]
pub(super) struct Instances(Mutex<Vec<Arc<FunctionDef>>>);

impl Catalog {
    /// As [`Self::column_of_type`], for a function's argument or result.
    pub fn signature_column(&self, sql: &ast::DataType) -> Result<ColumnDef> {
        if let Some(name) = referenced_column(sql) {
            let column = self.referenced_column(&name)?;
            return Ok(ColumnDef {
                domain: column.domain,
                ..ColumnDef::new("", column.data_type)
            });
        }
        self.column_of_type("", sql).or_else(|error| {
            let kind = polymorphic_kind(sql).ok_or(error)?;
            Ok(ColumnDef::new("", DataType::Any(kind)))
        })
    }
}

fn polymorphic_kind(sql: &ast::DataType) -> Option<Polymorphic> {
    let ast::DataType::Custom(name, modifiers) = sql else {
        return None;
    };
    let (schema, name) = object_name(name).ok()?;
    let is_built_in = matches!(schema.as_deref(), None | Some(super::PG_CATALOG));
    Polymorphic::named(&name).filter(|_| is_built_in && modifiers.is_empty())
}

impl FunctionDef {
    pub fn is_polymorphic(&self) -> bool {
        self.inputs().any(|arg| arg.data_type.is_polymorphic())
    }

    /// 42P13 if no argument tells the type of a polymorphic result.
    pub fn check_polymorphic_result(&self) -> Result<()> {
        let family = |data_type| match data_type {
            DataType::Any(kind) => Some(kind.is_compatible()),
            _ => None,
        };
        let given = Vec::from_iter(self.arg_types().into_iter().filter_map(family));
        let columns = self.returns.columns.iter().map(|(_, column)| column.0);
        let mut wanted = columns.chain([self.returns.data_type]).filter_map(family);
        if wanted.all(|family| given.contains(&family)) {
            return Ok(());
        }
        let message = "cannot determine result data type";
        Err(Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message)
            .detail("A polymorphic result needs a polymorphic argument of its family."))
    }

    pub(crate) fn instance(
        &self,
        binding: Binding,
        domains: &[Option<DataType>],
        catalog: &Catalog,
    ) -> Result<Arc<Self>> {
        let mut all = self
            .instances
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let is_same =
            |def: &&Arc<Self>| def.binding == Some(binding) && def.argument_domains == domains;
        if let Some(found) = all.iter().find(is_same) {
            return Ok(Arc::clone(found));
        }
        let actual = |declared: DataType| match binding.actual(declared, DataType::Unknown)? {
            actual if declared.is_polymorphic() && actual.scalar() == DataType::Record => Err(
                Error::unsupported("an anonymous record as a polymorphic argument"),
            ),
            actual => Ok(actual),
        };
        let mut def = self.in_same_scope();
        def.binding = Some(binding);
        def.argument_domains = domains.to_vec();
        for arg in &mut def.args {
            arg.data_type = actual(arg.data_type)?;
        }
        let returns = &mut def.returns;
        for (_, column) in &mut returns.columns {
            column.0 = actual(column.0)?;
        }
        returns.data_type = actual(returns.data_type)?;
        if returns.data_type.is_composite() && def.args.iter().all(|arg| arg.mode == ArgMode::In) {
            // CREATE FUNCTION gives a composite result this form.
            let fields = catalog.fields(returns.data_type)?.into_iter();
            let column = |field: &ColumnDef| (field.name.clone(), ColumnType(field.data_type));
            returns.columns = fields.map(|(_, field)| column(field)).collect();
            returns.declared = Some(returns.data_type);
            returns.data_type = DataType::Record;
        }
        let def = Arc::new(def);
        all.push(Arc::clone(&def));
        Ok(def)
    }
}
