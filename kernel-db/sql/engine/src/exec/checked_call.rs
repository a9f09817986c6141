//! Compiles a function, with the checks of the domains and composite types in its signature.

use std::sync::Arc;

use kernel_base::error::Result;

use super::ExecCtx;
use crate::bind::domain_check;
use crate::cast::{CastContext, cast_in, fit};
use crate::catalog::{ArgMode, Catalog, FunctionDef, Language, Procedure, Returned};
use crate::plan::DomainCheck;
use crate::record::Record;
use crate::{DataType, Value};

/// A declared type that is a domain or a composite type.
#[derive(Debug)]
struct Declared {
    base: DataType,
    modifier: Option<u32>,
    check: DomainCheck,
    /// An outer join may have put NULL into this column of a result.
    allows_null: bool,
}

#[derive(Debug)]
struct Checked {
    inner: Arc<dyn Procedure>,
    inputs: Vec<Option<Declared>>,
    /// One for each column of the result.
    outputs: Vec<Option<Declared>>,
    is_row: bool,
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
    let inner = match (&def.options.aggregate, def.language) {
        (Some(aggregate), _) => return super::user_aggregate::compile(catalog, def, aggregate),
        (None, Language::Plpgsql) => crate::plpgsql::compile(catalog, def)?,
        (None, Language::Sql) => super::routine::compile_sql_function(catalog, def)?,
    };
    let outs = def.args.iter().filter(|arg| arg.mode != ArgMode::In);
    let outputs = match def.returns.declared_type() {
        row if def.has_row_type() && row.is_composite() => catalog
            .fields(row)?
            .iter()
            .map(|(_, own)| own.declared_type())
            .collect(),
        only if def.returns.columns.is_empty() => vec![only],
        _ => outs.map(|arg| arg.declared_type()).collect(),
    };
    let outputs = Declared::all(
        catalog,
        outputs,
        def.returns.set || !def.returns.columns.is_empty(),
    )?;
    let inputs = Declared::all(
        catalog,
        def.inputs()
            .map(|arg| arg.domain.unwrap_or(DataType::Unknown))
            .collect(),
        false,
    )?;
    let all = || inputs.iter().chain(&outputs).flatten();
    if all().next().is_none() {
        return Ok(inner);
    }
    let calls_functions = all().any(|own| own.check.calls_functions());
    Ok(Arc::new(Checked {
        inner,
        inputs,
        outputs,
        is_row: def.returns.data_type == DataType::Record,
        calls_functions,
    }))
}

impl Declared {
    fn all(
        catalog: &Arc<Catalog>,
        types: Vec<DataType>,
        allows_null: bool,
    ) -> Result<Vec<Option<Self>>> {
        let one = |declared: DataType| {
            if !matches!(
                declared.scalar(),
                DataType::Domain(_) | DataType::Composite(_)
            ) {
                return Ok(None);
            }
            let modifier = catalog
                .domain_of(declared.scalar())
                .and_then(|def| def.value.max_len);
            Ok(Some(Self {
                base: catalog.base_type(declared),
                modifier,
                check: domain_check(catalog, declared)?,
                allows_null,
            }))
        };
        types.into_iter().map(one).collect()
    }
}

fn conform(values: &mut [Value], types: &[Option<Declared>], ctx: &mut ExecCtx<'_>) -> Result<()> {
    for (value, to) in values.iter_mut().zip(types) {
        let Some(to) = to
            .as_ref()
            .filter(|own| !own.allows_null || !value.is_null())
        else {
            continue;
        };
        *value = cast_in(
            value,
            to.base,
            CastContext::Assignment,
            Some(ctx.functions().session()),
        )?;
        if let Some(modifier) = to.modifier {
            *value = fit(value.clone(), modifier, CastContext::Assignment)?;
        }
        to.check.run(value, ctx)?;
    }
    Ok(())
}

impl Checked {
    /// A row of the result is its columns, or one record of them.
    fn conform_row(&self, row: &mut [Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let is_column = |of| matches!(&self.outputs[..], [Some(only)] if only.base == of);
        match row {
            [Value::Null] if self.is_row => Ok(()),
            [Value::Record(record)] if self.is_row && !is_column(record.data_type()) => {
                let mut fields = record.to_vec();
                conform(&mut fields, &self.outputs, ctx)?;
                *record = Record::from(fields).named_like(record);
                Ok(())
            }
            _ => conform(row, &self.outputs, ctx),
        }
    }
}

impl Procedure for Checked {
    fn call(&self, ctx: &mut ExecCtx<'_>, mut args: Vec<Value>) -> Result<Returned> {
        conform(&mut args, &self.inputs, ctx)?;
        let mut returned = self.inner.call(ctx, args)?;
        match &mut returned {
            Returned::One(value) => self.conform_row(std::slice::from_mut(value), ctx)?,
            Returned::Set(parts) => {
                for part in parts {
                    (0..part.len()).try_for_each(|n| self.conform_row(part.row(n), ctx))?;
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
