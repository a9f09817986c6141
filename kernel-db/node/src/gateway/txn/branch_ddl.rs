//! The locks and the commit of DDL in a branch. Until it commits, it delays nothing on the trunk.

use bytes::Bytes;

use kernel_base::branch::{Branch, Mode, refused};
use kernel_base::error::Result;
use kernel_base::locks::{LockMode, WaitPolicy};
use kernel_base::transaction::RowLock;
use kernel_replication::txn_manager::{Bounds, Explicit};
use kernel_sql::catalog::{Catalog, Key};
use kernel_sql::schema::Lock;

/// The group of the registry.
const HOME_GROUP: u32 = 1;

/// What stands for `lock` in a branch. None if the branch needs no lock.
pub(super) fn own_lock(
    lock: Lock,
    branch: Option<Branch>,
    catalog: &Catalog,
) -> Result<Option<Lock>> {
    let Some((branch, rules)) = branch.zip(catalog.branch.as_ref()) else {
        return Ok(Some(lock));
    };
    Ok(match lock {
        Lock::Catalog(key) => Some(Lock::Catalog(Key(key.0 ^ branch.id))),
        Lock::Sequence(..) => None,
        Lock::Table(id) if rules.modes.of(id) != Mode::Plain => {
            return Err(refused("change or lock a service's table"));
        }
        Lock::Table(id) => {
            let is_private = catalog
                .table_by_id(id)
                .is_some_and(|own| own.schema.starts_with("pg_temp_"));
            (!is_private).then_some(Lock::Table(branch.users_lane().0))
        }
    })
}

/// I14: a schema change is a write of its branch.
pub(super) async fn hold(branch: Branch, txn: &Explicit, bounds: &Bounds) -> Result<()> {
    let (mode, wait) = (LockMode::KeyShare, WaitPolicy::Wait);
    let locked = txn.lock(
        HOME_GROUP,
        vec![branch.marker(0).0],
        Vec::new(),
        RowLock { mode, wait },
        bounds,
    );
    branch
        .check_marker(locked.await?.pop().flatten().as_deref())
        .map(drop)
}

pub(super) fn write_objects(txn: &mut Explicit, writes: Vec<(Bytes, Option<Bytes>)>) {
    for (key, value) in writes {
        txn.write(HOME_GROUP, key, value);
    }
}
