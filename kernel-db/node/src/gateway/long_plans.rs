//! Plans long statements on a thread, under the meter of their role.
//!
//! A *large* plan also runs on a thread of this node, because a leader would have to plan it again
//! on its event loop. Its role pays for its memory for as long as it exists.

use std::sync::Arc;
use std::time::Duration;

use super::plans::{CachedPlan, param_types};
use kernel_base::error::Result;
use kernel_base::meter::Meter;
use kernel_host::resources::statement::{on_thread, weighed};
use kernel_sql::catalog::Catalog;
use kernel_sql::prepare::{Prepared, prepare};

/// A plan is large if its text or its memory exceeds these.
const TEXT_BYTES_MAX: usize = 64 << 10;
const PLAN_BYTES_MAX: usize = 4 << 20;
/// How long the last results of a statement may still refer to its plan.
const FREE_DELAY: Duration = Duration::from_millis(20);

/// The memory of a plan that a thread has made.
pub(super) struct Charge {
    _meter: Arc<dyn Meter>,
    /// A plan that would take an event loop too long to free.
    huge: Option<Arc<Prepared>>,
}

impl std::fmt::Debug for Charge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Charge")
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if let (Some(plan), Ok(runtime)) = (self.huge.take(), tokio::runtime::Handle::try_current())
        {
            runtime.spawn_blocking(move || {
                std::thread::sleep(FREE_DELAY);
                drop(plan);
            });
        }
    }
}

/// Plans `text` in the scope of `catalog`.
pub(super) async fn plan(
    catalog: Arc<Catalog>,
    (text, oids): (Arc<str>, Vec<u32>),
    meter: Arc<dyn Meter>,
) -> Result<Arc<CachedPlan>> {
    on_thread(Arc::clone(&meter), move || {
        let types = param_types(&oids)?;
        let (prepared, bytes) = weighed(|| prepare(&catalog, &text, &types));
        let (mut prepared, is_huge) = (prepared?, bytes > PLAN_BYTES_MAX);
        if is_huge || text.len() > TEXT_BYTES_MAX {
            prepared.mark_large();
        }
        let mut plan = CachedPlan::new(&text, &oids, prepared);
        let huge = is_huge.then(|| Arc::clone(&plan.prepared));
        plan.charge = Some(Arc::new(Charge {
            _meter: meter,
            huge,
        }));
        Ok(Arc::new(plan))
    })
    .await
}

/// True if a schema change has outdated a large plan, and it has no successor yet.
pub(super) fn is_outdated(old: &CachedPlan, catalog: &Arc<Catalog>) -> bool {
    old.prepared.is_large && !old.has_successor_in(catalog)
}

/// Makes the successor that `PlanCache::successor` would otherwise make on the event loop.
pub(super) async fn renew(
    old: &CachedPlan,
    catalog: &Arc<Catalog>,
    meter: Arc<dyn Meter>,
) -> Result<()> {
    let source = (Arc::clone(&old.text), old.typed_source().1);
    let new = plan(catalog.scoped(old.scope()), source, meter).await?;
    if new.prepared.columns == old.prepared.columns {
        old.set_successor(new);
    }
    Ok(())
}
