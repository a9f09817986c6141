//! The plan of a statement whose lifted literals are parameters.
//!
//! A number is a parameter of the type that the literal has. A string is one without a type, so the
//! binder infers what it would for the literal. The binder also casts a literal while it plans.
//! [`Template::bind`] repeats those casts with each statement's values, before the plan runs.

use std::fmt::Write;
use std::sync::Arc;

use super::places;
use kernel_sql_engine::bind::cast_expr;
use kernel_sql_engine::catalog::Catalog;
use kernel_sql_engine::plan::sites::Found;
use kernel_sql_engine::plan::{Expr, ParamUses};
use kernel_sql_engine::prepare::{Kind, Prepared, prepare};
use kernel_sql_syntax::literals::{self, Class, Literal};
use kernel_sql_types::{DataType, Value};

pub(super) struct Template<T> {
    plan: Arc<T>,
    lifted: Arc<[bool]>,
    /// The casts of parameters in the plan.
    casts: Vec<Expr>,
    /// The last catalogue in which the plan was found valid.
    catalog: Arc<Catalog>,
}

/// The constant that the binder makes of casts of a literal. None if a cast fails, or if it depends
/// on the session.
fn cast_value(expr: &Expr, params: &[Value]) -> Option<Value> {
    match expr {
        Expr::Param(index) => params.get(*index).cloned(),
        Expr::Cast {
            expr,
            to,
            explicit,
            max_len,
            ..
        } => constant(cast_value(expr, params)?, *to, *explicit, *max_len),
        _ => None,
    }
}

fn constant(value: Value, to: DataType, explicit: bool, max_len: Option<u32>) -> Option<Value> {
    match cast_expr(Expr::Const(value), to, explicit, max_len) {
        Ok(Expr::Const(value)) => Some(value),
        _ => None,
    }
}

/// The parameter of type `to` that stands for a literal.
fn value_of(literal: &Literal, text: &str, to: DataType) -> Option<Value> {
    match literal.class {
        Class::Int4(value) => Some(Value::Int4(value)),
        Class::Int8(value) => Some(Value::Int8(value)),
        // A boolean constant is folded, and the binder looks up a label or a name.
        _ if to == DataType::Bool || to.needs_catalog() => None,
        Class::Numeric | Class::String => {
            constant(Value::text(&*literal.content(text)), to, true, None)
        }
    }
}

/// The text, the declared parameter types and the plan of a template.
fn planned(
    catalog: &Arc<Catalog>,
    text: &str,
    literals: &[Literal],
    lifted: &[bool],
) -> Option<(String, Vec<Option<DataType>>, Prepared)> {
    let (mut template, mut types) = (String::new(), Vec::new());
    literals::rewrite(text, literals, &mut template, |index, class, out| {
        if !lifted[index] {
            return false;
        }
        types.push(match class {
            Class::Int4(_) => Some(DataType::Int4),
            Class::Int8(_) => Some(DataType::Int8),
            Class::Numeric => Some(DataType::Numeric),
            Class::String => None,
        });
        write!(out, "${}", types.len()).is_ok()
    });
    if types.is_empty() {
        return None;
    }
    let prepared = prepare(catalog, &template, &types).ok()?;
    (prepared.params.len() == types.len()).then_some((template, types, prepared))
}

impl<T: AsRef<Prepared>> Template<T> {
    /// The template of `text`, whose own plan is `own`. None if the two plans might differ.
    pub fn of(
        own: &Prepared,
        text: &str,
        literals: &[Literal],
        wrap: impl FnOnce(&str, &[u32], Prepared) -> T,
    ) -> Option<Self> {
        let is_plain = matches!(
            own.kind,
            Kind::Select | Kind::Insert | Kind::Update | Kind::Delete
        );
        if !is_plain || own.is_timed() || own.is_dynamic() {
            return None;
        }
        let catalog = own.catalog();
        let mut lifted = places::liftable(own, text, literals)?;
        let mut made = planned(catalog, text, literals, &lifted)?;
        // Only the plan tells the types of the strings, and some of them rule a parameter out.
        let mut is_changed = false;
        let candidates = literals.iter().zip(&mut lifted).filter(|(_, own)| **own);
        for ((literal, is_lifted), to) in candidates.zip(&made.2.params) {
            *is_lifted = value_of(literal, text, *to).is_some();
            is_changed |= !*is_lifted;
        }
        if is_changed {
            made = planned(catalog, text, literals, &lifted)?;
        }
        let (template, types, prepared) = made;
        let mut found = Found::new(catalog);
        found.params = Some(ParamUses::default());
        found.plan(&prepared.plan);
        let uses = found.params.filter(|uses| !uses.has_foldable)?;
        let oids: Vec<u32> = types
            .iter()
            .map(|own| own.map_or(0, DataType::oid))
            .collect();
        let template = Self {
            plan: Arc::new(wrap(&template, &oids, prepared)),
            lifted: lifted.into(),
            casts: uses.casts,
            catalog: Arc::clone(catalog),
        };
        let (shared, (_, params)) = (template.prepared(), template.bind(text, literals)?);
        let is_same = shared.columns == own.columns
            && shared.writes() == own.writes()
            && shared.may_leave_route() == own.may_leave_route()
            && shared.route(&params) == own.route(&[]);
        is_same.then_some(template)
    }

    fn prepared(&self) -> &Prepared {
        T::as_ref(&self.plan)
    }

    pub fn lifted(&self) -> &Arc<[bool]> {
        &self.lifted
    }

    /// True if the plan is valid in `catalog`.
    pub fn revalidate(&mut self, catalog: &Arc<Catalog>) -> bool {
        if self.catalog.is_same(catalog) {
            return true;
        }
        let holds = self.prepared().dependencies.hold_in(catalog);
        if holds {
            self.catalog = Arc::clone(catalog);
        }
        holds
    }

    /// The plan and its parameters for a text that has this template.
    pub fn bind(&self, text: &str, literals: &[Literal]) -> Option<(Arc<T>, Vec<Value>)> {
        let types = &self.prepared().params;
        let lifted = literals.iter().zip(&*self.lifted).filter(|(_, own)| **own);
        let mut params = Vec::with_capacity(types.len());
        for ((literal, _), to) in lifted.zip(types) {
            params.push(value_of(literal, text, *to)?);
        }
        let fits = |cast| cast_value(cast, &params).is_some();
        (self.casts.iter().all(fits)).then(|| (Arc::clone(&self.plan), params))
    }
}
