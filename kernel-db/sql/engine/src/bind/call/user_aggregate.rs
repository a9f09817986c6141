//! Calls of aggregates from CREATE AGGREGATE. See `exec/user_aggregate.rs`.

use kernel_base::error::{Error, Result};
use sqlparser::ast;

use super::super::{Binder, Typed};
use super::Call;
use crate::catalog::Privileges;
use crate::plan::{Expr, RoutineCall};
use crate::{DataType, Value};

impl Binder<'_> {
    /// None if the call means another function.
    pub(super) fn user_aggregate(
        &mut self,
        call: &Call<'_>,
        over: Option<&ast::WindowType>,
    ) -> Result<Option<Typed>> {
        let named = self
            .catalog
            .functions_in(call.written.0.as_deref(), &call.written.1);
        if named.iter().all(|def| def.options.aggregate.is_none()) {
            return Ok(None);
        }
        let args = call
            .args
            .iter()
            .map(|arg| self.expr(arg))
            .collect::<Result<Vec<_>>>()?;
        let types = Vec::from_iter(args.iter().map(|arg| arg.data_type));
        if matches!(
            crate::aggregate::resolve_aggregate(&call.name, &types),
            Ok(Some(_))
        ) && call.written.0.is_none()
        {
            return Ok(None);
        }
        let chosen = self.overload(call, &args)?.map(|own| own.def);
        let Some(def) = chosen.filter(|def| def.options.aggregate.is_some()) else {
            return Ok(None);
        };
        if !call.is_positional() {
            return Err(Error::unsupported("a named argument of an aggregate"));
        }
        self.require_use(def.secured(), Privileges::EXECUTE)?;
        self.uses.push(def.id);
        let is_plain =
            matches!(types[..], [only] if only != DataType::Unknown && only.element().is_none());
        let row = ast::Expr::Tuple(call.args.iter().copied().cloned().collect());
        let name = "array_agg".to_string();
        let args = if is_plain {
            call.args.clone()
        } else {
            vec![&row]
        };
        let collect = Call {
            span: call.span,
            written: (None, name.clone()),
            name,
            args,
            names: Vec::new(),
            star: false,
            ..*call
        };
        let inputs = match over {
            Some(over) => self.window(&collect, over)?,
            None => self.aggregate(&collect)?,
        };
        let (args, data_type) = (
            vec![inputs.expr, Expr::Const(Value::Bool(!is_plain))],
            def.returns.data_type,
        );
        Ok(Some(Typed::new(
            Expr::Routine(Box::new(RoutineCall { def, args })),
            data_type,
        )))
    }
}
