//! Notes which rights begin with a statement. The engine's `catalog/since.rs` has the rule.

use crate::Change;
use kernel_sql_engine::catalog::{Catalog, Cause};

/// While a superuser has this setting on, new rights count as always held. The installers of the
/// services use it, because their policies keep rights in rows, which have their own past. It is a
/// custom setting, so PostgreSQL accepts it.
const UNDATED: &str = "dbos_rights.undated";

/// The rights that a branch gives begin at its merge.
pub(crate) fn date_rights(change: &mut Change<'_>, before: &Catalog, mut cause: Cause) {
    if before.branch.is_some() {
        return;
    }
    let context = change.env.context.as_deref();
    if context.and_then(|context| context.setting(UNDATED)) == Some("on")
        && change.catalog.is_superuser()
    {
        cause = Cause::Undated;
    }
    let changed = Vec::from_iter(change.catalog.changed());
    let earlier = |oid| before.object(oid);
    change.catalog.date_rights(changed, earlier, cause);
}
