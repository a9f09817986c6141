//! Statements whose result columns may follow a schema change (`Statement::may_reshape`).

use std::sync::Arc;

use super::plans::CachedPlan;
use super::{Gateway, statement};
use kernel_base::error::Result;
use kernel_pg_server::{Bound, Outcome};
use kernel_sql::catalog::Catalog;
use kernel_sql::prepare::Prepared;

/// The plan that a client was given, if its columns may still change.
pub(super) type Described = Option<Arc<Prepared>>;

pub(super) fn described(bound: &Bound) -> Described {
    let plan = bound.statement.handle.downcast_ref::<CachedPlan>()?;
    let may = bound.statement.may_reshape.get() && plan.prepared.returns_rows();
    (may && !plan.is_dynamic()).then(|| Arc::clone(&plan.prepared))
}

impl Gateway {
    /// As `current`. With `described` the result may have other columns.
    pub(super) fn current_shape(
        &self,
        plan: &Arc<CachedPlan>,
        catalog: &Arc<Catalog>,
        described: &Described,
    ) -> Result<Arc<CachedPlan>> {
        let current = self.current(plan, catalog);
        if current.is_ok() || described.is_none() {
            return current;
        }
        let (text, oids) = plan.typed_source();
        self.plans
            .borrow_mut()
            .get(catalog, plan.scope(), text, &oids)
    }
}

/// Adds the columns of `ran` to its outcome, if they are not the described ones.
pub(super) fn show_columns(
    outcome: &mut Outcome,
    ran: &Arc<CachedPlan>,
    described: &Described,
) -> Result<()> {
    let differs = |old: &Arc<Prepared>| {
        !Arc::ptr_eq(old, &ran.prepared) && old.columns != ran.prepared.columns
    };
    if described.as_ref().is_some_and(differs) {
        outcome.columns = statement(ran)?.columns.map(Arc::new);
    }
    Ok(())
}
