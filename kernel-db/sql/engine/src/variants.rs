//! Plans for particular values of a statement's parameters.
//!
//! `status = $1` can use an index `WHERE status = 'new'` only if `$1` is `'new'`. The planner notes
//! such parameters with the constants of the predicates. When a run has one of those values, the
//! statement is planned again with the value in the parameter's place, and that plan is kept.

use std::sync::{Arc, Mutex, PoisonError};

use crate::plan::{CompareOp, Expr, Plan, Source, Step};
use crate::prepare::Prepared;
use crate::{Value, array, bind};

/// Of one statement. Further values use the general plan.
const VARIANTS_MAX: usize = 16;

/// Parameters by position, with their values.
pub type Fixed = Vec<(usize, Value)>;

/// A parameter, and the values for which it may make a partial index usable.
#[derive(Debug)]
pub struct Decisive {
    param: usize,
    values: Vec<Value>,
}

#[derive(Debug)]
pub struct Variants {
    text: String,
    decisive: Vec<Decisive>,
    /// No plan: the general one is used.
    plans: Mutex<Vec<(Fixed, Option<Arc<Plan>>)>>,
}

impl Decisive {
    /// Adds the parameters that the step's filter compares with a column of an index predicate.
    pub fn collect(step: &Step, found: &mut Vec<Self>) {
        let (
            Source::Table {
                computed, access, ..
            },
            Some(filter),
        ) = (&step.source, &step.on)
        else {
            return;
        };
        if computed.is_empty() || matches!(access, crate::plan::Access::Point { .. }) {
            return;
        }
        filter.walk(&mut |condition| {
            let is_equality = match condition {
                Expr::Compare { op, .. } => *op == CompareOp::Eq,
                other => matches!(other, Expr::In(_) | Expr::Any(_)),
            };
            let column = condition
                .max_column()
                .and_then(|c| c.checked_sub(step.offset));
            let Some(column) = column.filter(|_| is_equality) else {
                return;
            };
            let predicates = computed.iter().flat_map(|index| &index.predicate);
            let values: Vec<Value> = predicates.flat_map(|p| constants(p, column)).collect();
            condition.walk(&mut |operand| {
                if let (Expr::Param(param), false) = (operand, values.is_empty()) {
                    let (param, values) = (*param, values.clone());
                    found.push(Self { param, values });
                }
            });
        });
    }

    fn admits(&self, value: &Value) -> bool {
        let is_listed = |value: &Value| {
            let is_same = |own: &Value| {
                // Equal values of other types can be told apart, as 1.0 and 1.00 can.
                match value {
                    Value::Text(_) | Value::Bool(_) => own == value,
                    Value::Int2(_) | Value::Int4(_) | Value::Int8(_) => {
                        own.as_int() == value.as_int()
                    }
                    _ => false,
                }
            };
            self.values.iter().any(is_same)
        };
        match array::items(value) {
            Some(items) => items.len() <= self.values.len() && items.iter().all(is_listed),
            None => is_listed(value),
        }
    }
}

/// The values that a predicate compares a column with.
fn constants(predicate: &Expr, column: usize) -> Vec<Value> {
    let mut values = Vec::new();
    match predicate {
        _ if !predicate.reads(column) => {}
        Expr::And(parts) | Expr::Or(parts) => {
            values.extend(parts.iter().flat_map(|part| constants(part, column)));
        }
        Expr::Column(_) | Expr::Not(_) | Expr::IsBool { .. } => {
            values.extend([true, false].map(Value::Bool));
        }
        other => other.walk(&mut |operand| {
            if let Expr::Const(value) = operand {
                values.extend_from_slice(
                    array::items(value).map_or(std::slice::from_ref(value), |items| items),
                );
            }
        }),
    }
    values
}

impl Variants {
    /// None if no parameter is decisive.
    pub fn of(text: &str, decisive: Vec<Decisive>) -> Option<Box<Self>> {
        (!decisive.is_empty()).then(|| {
            Box::new(Self {
                text: text.to_string(),
                decisive,
                plans: Mutex::default(),
            })
        })
    }

    /// The plan for these parameters, if it is not the general one.
    pub fn plan(&self, general: &Prepared, params: &[Value]) -> Option<Arc<Plan>> {
        let fix = |one: &Decisive| {
            let value = params.get(one.param).filter(|value| one.admits(value))?;
            Some((one.param, value.clone()))
        };
        let fixed: Fixed = self.decisive.iter().filter_map(fix).collect();
        if fixed.is_empty() {
            return None;
        }
        let mut plans = self.plans.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, plan)) = plans.iter().find(|(own, _)| *own == fixed) {
            return plan.clone();
        } else if plans.len() >= VARIANTS_MAX {
            return None;
        }
        let types: Vec<_> = general.params.iter().copied().map(Some).collect();
        let variant = bind::prepare_variant(&general.catalog, &self.text, &types, &fixed).ok();
        // It runs where the general plan was routed.
        let fits = |variant: &Prepared| {
            variant.columns == general.columns
                && (general.routing.is_unknown() || !variant.routing.is_unknown())
        };
        let plan = variant.filter(fits).map(|variant| Arc::new(variant.plan));
        plans.push((fixed, plan.clone()));
        plan
    }
}
