//! The constraints of the domains in a declared type.

use std::sync::Arc;

use kernel_base::error::{Error, Result, Subject};

use super::Expr;
use crate::exec::{ExecCtx, eval_expr};
use crate::functions::stable_cast;
use crate::{DataType, Value, array};

#[derive(Debug)]
pub enum DomainCheck {
    NotNull {
        domain: String,
    },
    /// The value is the condition's only parameter.
    Condition {
        domain: String,
        name: String,
        condition: Expr,
    },
    Elements(Box<DomainCheck>),
    Field(usize, Box<DomainCheck>),
    All(Vec<DomainCheck>),
}

/// An expression that yields `value`, or fails if that violates a domain.
#[derive(Clone, Debug)]
pub struct DomainValue {
    pub value: Expr,
    pub declared: DataType,
    pub check: Arc<DomainCheck>,
    /// Never evaluated. They show the planner what the conditions call.
    pub effects: Vec<Expr>,
}

impl DomainCheck {
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::All(all) if all.is_empty())
    }

    pub fn around(self, value: Expr, declared: DataType) -> Expr {
        Expr::Domain(Box::new(DomainValue {
            value,
            declared,
            effects: self.effects(),
            check: Arc::new(self),
        }))
    }

    /// Whether a condition calls a user's function, which may read any table.
    pub fn calls_functions(&self) -> bool {
        self.effects().iter().any(Expr::is_volatile)
    }

    /// The conditions that depend on more than the value, over a value that the planner cannot know.
    fn effects(&self) -> Vec<Expr> {
        fn hide(expr: &mut Expr) {
            expr.children_mut(&mut hide);
            if let Expr::Param(_) = expr {
                *expr = Expr::call(stable_cast(DataType::Text), vec![Expr::TRUE]);
            }
        }
        match self {
            Self::Condition { condition, .. } if !condition.is_pure() => {
                let mut copy = condition.clone();
                hide(&mut copy);
                vec![copy]
            }
            Self::NotNull { .. } | Self::Condition { .. } => Vec::new(),
            Self::Elements(inner) | Self::Field(_, inner) => inner.effects(),
            Self::All(all) => all.iter().flat_map(Self::effects).collect(),
        }
    }

    pub fn run(&self, value: &Value, ctx: &mut ExecCtx<'_>) -> Result<()> {
        match (self, value) {
            (Self::NotNull { domain }, Value::Null) => Err(Error::new(
                sqlstate::NOT_NULL_VIOLATION,
                format!("domain {domain} does not allow null values"),
            )),
            (
                Self::Condition {
                    domain,
                    name,
                    condition,
                },
                _,
            ) => {
                ctx.step()?;
                if eval_expr(condition, ctx, std::slice::from_ref(value))? != Value::Bool(false) {
                    return Ok(());
                }
                let message =
                    format!("value for domain {domain} violates check constraint \"{name}\"");
                Err(
                    Error::new(sqlstate::CHECK_VIOLATION, message).about(Subject {
                        constraint: Some(name.clone()),
                        table: String::new(),
                        column: None,
                    }),
                )
            }
            (Self::Elements(inner), _) => array::items(value)
                .iter()
                .flat_map(|own| own.iter())
                .try_for_each(|item| inner.run(item, ctx)),
            (Self::Field(index, inner), Value::Record(fields)) => {
                inner.run(fields.get(*index).unwrap_or(&Value::Null), ctx)
            }
            (Self::All(all), _) => all.iter().try_for_each(|check| check.run(value, ctx)),
            _ => Ok(()),
        }
    }
}
