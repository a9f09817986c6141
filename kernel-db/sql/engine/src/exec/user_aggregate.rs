//! The body of an aggregate from CREATE AGGREGATE.
//!
//! The binder plans `total(x ORDER BY y)` as a call of this body with `array_agg(x ORDER BY y)`. The
//! body folds that array. Its second argument is true if each element is a record of the arguments.

use std::sync::Arc;

use kernel_base::error::{Error, Result};
use kernel_sql_syntax::parser::parse_expression;
use kernel_sql_types::quote::qualified;

use super::ExecCtx;
use crate::cast::{CastContext, cast_in};
use crate::catalog::{
    Catalog, FunctionDef, Object, PG_CATALOG, Procedure, Returned, Support, UserAggregate,
};
use crate::functions::resolve_function;
use crate::prepare::{ParamScope, PreparedExpr, prepare_expr};
use crate::{DataType, Value, array};

#[derive(Debug)]
struct Fold {
    step: PreparedExpr,
    finish: Option<PreparedExpr>,
    /// The step skips rows with a NULL.
    is_strict: bool,
    initial: Value,
    /// Of the state and of the arguments.
    types: Vec<DataType>,
}

pub(super) fn compile(
    catalog: &Arc<Catalog>,
    def: &FunctionDef,
    own: &UserAggregate,
) -> Result<Arc<dyn Procedure>> {
    let types = [vec![own.state], def.arg_types()].concat();
    let (step, is_strict) = call_of(catalog, &own.step, &types)?;
    let finish = own
        .finish
        .as_ref()
        .map(|finish| call_of(catalog, finish, &types[..1]))
        .transpose()?;
    Ok(Arc::new(Fold {
        step,
        finish: finish.map(|own| own.0),
        is_strict,
        initial: own.initial.as_deref().into(),
        types,
    }))
}

/// A call of the function with parameters of these types, and whether the function is strict.
fn call_of(
    catalog: &Arc<Catalog>,
    function: &Support,
    types: &[DataType],
) -> Result<(PreparedExpr, bool)> {
    let (name, is_strict) = match function {
        Support::BuiltIn(name) => (
            qualified(PG_CATALOG, name),
            resolve_function(name, types)?.strict,
        ),
        Support::Stored(id) => {
            let def = catalog.object(*id).and_then(Object::as_function);
            let def = def.ok_or_else(|| Error::internal("an aggregate has lost its function"))?;
            (
                qualified(catalog.schema_name(&def.meta), &def.name),
                def.strict,
            )
        }
    };
    let args = Vec::from_iter((1..=types.len()).map(|n| format!("${n}"))).join(", ");
    let scope = ParamScope::positional(&Vec::from_iter(types.iter().copied().map(Some)));
    Ok((
        prepare_expr(
            catalog,
            &parse_expression(&format!("{name}({args})"))?,
            &scope,
            None,
        )?,
        is_strict,
    ))
}

impl Procedure for Fold {
    fn call(&self, ctx: &mut ExecCtx<'_>, args: Vec<Value>) -> Result<Returned> {
        let cast = |value: &Value, to, ctx: &mut ExecCtx<'_>| {
            cast_in(
                value,
                to,
                CastContext::Assignment,
                Some(ctx.functions().session()),
            )
        };
        let mut frame = vec![cast(&self.initial, self.types[0], ctx)?];
        let mut has_state = !self.is_strict || !self.initial.is_null();
        for item in array::items(&args[0]).iter().flat_map(|own| own.iter()) {
            ctx.step()?;
            let row = match (item, &args[1]) {
                (Value::Record(fields), Value::Bool(true)) => fields,
                _ => std::slice::from_ref(item),
            };
            if self.is_strict && row.iter().any(Value::is_null) {
                continue;
            }
            for (value, to) in row.iter().zip(&self.types[1..]) {
                frame.push(cast(value, *to, ctx)?);
            }
            frame[0] = if has_state {
                self.step.eval(ctx, &frame)?
            } else {
                frame.swap_remove(1)
            };
            frame.truncate(1);
            has_state = true;
        }
        match &self.finish {
            Some(finish) => finish.eval(ctx, &frame).map(Returned::One),
            None => Ok(Returned::One(frame.swap_remove(0))),
        }
    }

    fn partition_param(&self) -> Option<usize> {
        None
    }

    fn may_leave(&self) -> bool {
        false
    }

    fn touches_no_table(&self) -> bool {
        self.finish
            .iter()
            .chain([&self.step])
            .all(|own| own.routing().is_free() && !own.routing().may_leave())
    }

    fn writes(&self) -> bool {
        self.finish
            .iter()
            .chain([&self.step])
            .any(PreparedExpr::writes)
    }
}
