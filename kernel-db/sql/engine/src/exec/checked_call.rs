//! Compiles a function, with the checks of the domains and the modifiers in its signature.
//!
//! As in PostgreSQL, only a domain or the field of a row type has a modifier there.

use std::sync::Arc;

use kernel_base::error::Result;
use kernel_base::transaction::Slot;

use super::ExecCtx;
use crate::bind::domain_check;
use crate::cast::{CastContext, cast_in, fit};
use crate::catalog::{Catalog, ColumnDef, FunctionDef, Language, Procedure, Returned};
use crate::plan::{DomainCheck, Origin};
use crate::prepare::Prepared;
use crate::record::Record;
use crate::{DataType, Value};

/// A declared type that is a domain or a composite type, or that has a modifier.
#[derive(Debug)]
struct Declared {
    base: DataType,
    domain: Option<DataType>,
    modifier: Option<u32>,
    check: DomainCheck,
}

/// What the declaration of a function requires of its result.
#[derive(Debug, Default)]
pub(super) struct Outputs {
    columns: Vec<Option<Declared>>,
    is_row: bool,
    /// A NULL may have its domain without a check: from an outer join, or as an unassigned argument.
    allows_null: bool,
}

#[derive(Debug)]
struct Checked {
    inner: Arc<dyn Procedure>,
    inputs: Vec<Option<Declared>>,
    outputs: Outputs,
    calls_functions: bool,
}

pub(crate) fn compile_function(
    catalog: &Arc<Catalog>,
    def: &FunctionDef,
) -> Result<Arc<dyn Procedure>> {
    if def.is_polymorphic() {
        let what = "a polymorphic function without the types of a call";
        return Err(kernel_base::error::Error::unsupported(what));
    }
    if let Some(aggregate) = &def.options.aggregate {
        return super::user_aggregate::compile(catalog, def, aggregate);
    }
    let has_rows = def.returns.set || !def.returns.columns.is_empty();
    let mut outputs = Outputs {
        columns: Declared::all(catalog, &def.result_fields(catalog)?)?,
        is_row: def.returns.data_type == DataType::Record,
        allows_null: has_rows && def.language == Language::Plpgsql,
    };
    let domains = def
        .inputs()
        .map(|arg| arg.domain.unwrap_or(DataType::Unknown));
    let inputs = Vec::from_iter(domains.map(|domain| catalog.value_of_type(domain)));
    let inputs = Declared::all(catalog, &inputs)?;
    let calls_functions = inputs
        .iter()
        .chain(&outputs.columns)
        .flatten()
        .any(|declared| declared.check.calls_functions());
    let inner = match def.language {
        Language::Plpgsql => crate::extensions::plpgsql()?(catalog, def)?,
        // It checks its own result, because only it can tell a row with NULL from no row.
        Language::Sql => {
            super::routine::compile_sql_function(catalog, def, std::mem::take(&mut outputs))?
        }
    };
    if !calls_functions && outputs.is_empty() && inputs.iter().all(Option::is_none) {
        return Ok(inner);
    }
    Ok(Arc::new(Checked {
        inner,
        inputs,
        outputs,
        calls_functions,
    }))
}

impl Declared {
    fn all(catalog: &Arc<Catalog>, fields: &[ColumnDef]) -> Result<Vec<Option<Self>>> {
        let one = |field: &ColumnDef| {
            let is_composite = field.data_type.scalar().is_composite();
            if field.domain.is_none() && field.max_len.is_none() && !is_composite {
                return Ok(None);
            }
            Ok(Some(Self {
                base: field.data_type,
                domain: field.domain,
                modifier: field.max_len,
                check: domain_check(catalog, field.declared_type())?,
            }))
        };
        fields.iter().map(one).collect()
    }

    /// True if a column of the base type with this origin has the declared type.
    fn is_type_of(&self, origin: Origin) -> bool {
        origin.domain == self.domain
            && (self.domain.is_some()
                || self.base.modifier_of(origin.type_modifier) == self.modifier)
    }
}

fn conform(
    values: &mut [Value],
    types: &[Option<Declared>],
    allows_null: bool,
    ctx: &mut ExecCtx<'_>,
) -> Result<()> {
    for (value, to) in values.iter_mut().zip(types) {
        let Some(to) = to.as_ref().filter(|_| !allows_null || !value.is_null()) else {
            continue;
        };
        let session = Some(ctx.functions().session());
        let made = cast_in(value, to.base, CastContext::Assignment, session)?;
        *value = match to.modifier {
            Some(modifier) => fit(made, modifier, CastContext::Assignment)?,
            None => made,
        };
        to.check.run(value, ctx)?;
    }
    Ok(())
}

impl Outputs {
    pub(super) fn is_empty(&self) -> bool {
        self.columns.iter().all(Option::is_none)
    }

    /// Drops the checks of the columns that `statement` returns with their declared type.
    pub(super) fn trust(&mut self, statement: &Prepared) {
        if statement.columns.len() != self.columns.len() {
            // It returns whole rows.
            self.allows_null = true;
            return;
        }
        let found = statement.columns.iter().zip(statement.origins());
        for (declared, (column, origin)) in self.columns.iter_mut().zip(found) {
            let has_type = |declared: &Declared| {
                column.data_type == declared.base
                    && origin.is_some_and(|origin| declared.is_type_of(origin))
            };
            if declared.as_ref().is_some_and(has_type) {
                *declared = None;
            }
        }
    }

    /// A row of the result is its columns, or one record of them.
    pub(super) fn conform_row(&self, row: &mut [Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let is_column = |of| matches!(&self.columns[..], [Some(only)] if only.base == of);
        match row {
            _ if self.is_empty() => Ok(()),
            [Value::Null] if self.is_row => Ok(()),
            [Value::Record(record)] if self.is_row && !is_column(record.data_type()) => {
                let mut fields = record.to_vec();
                conform(&mut fields, &self.columns, self.allows_null, ctx)?;
                *record = Record::from(fields).named_like(record);
                Ok(())
            }
            _ => conform(row, &self.columns, self.allows_null, ctx),
        }
    }
}

impl Procedure for Checked {
    fn call(&self, ctx: &mut ExecCtx<'_>, mut args: Vec<Value>) -> Result<Returned> {
        conform(&mut args, &self.inputs, false, ctx)?;
        let mut returned = self.inner.call(ctx, args)?;
        match &mut returned {
            Returned::One(value) => self.outputs.conform_row(std::slice::from_mut(value), ctx)?,
            Returned::Set(parts) => {
                for part in parts {
                    (0..part.len()).try_for_each(|n| self.outputs.conform_row(part.row(n), ctx))?;
                }
            }
        }
        Ok(returned)
    }

    fn partition_param(&self) -> Option<usize> {
        // A modifier may change the key.
        let is_kept = |param: &usize| {
            self.inputs[*param]
                .as_ref()
                .is_none_or(|own| own.modifier.is_none())
        };
        self.inner
            .partition_param()
            .filter(|param| is_kept(param) && !self.calls_functions)
    }

    fn home_slots(&self) -> Option<&[Slot]> {
        self.inner.home_slots().filter(|_| !self.calls_functions)
    }

    fn may_leave(&self) -> bool {
        self.inner.may_leave()
    }

    fn touches_no_table(&self) -> bool {
        self.inner.touches_no_table() && !self.calls_functions
    }

    fn writes(&self) -> bool {
        self.inner.writes()
    }
}
