//! What each role uses on this node.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;

use super::{lock, memory};
use kernel_base::context::Context;
use kernel_base::error::Result;
use kernel_sql::catalog::Catalog;

/// The threads that one role's reads and plans may occupy. Further statements wait.
pub const THREADS_MAX: usize = 512;
/// The buffers of a connection, and what it may hold without asking.
const CONNECTION_BYTES: usize = 512 << 10;

/// By [`Context::account`].
static ACCOUNTS: Mutex<BTreeMap<u32, Arc<Account>>> = Mutex::new(BTreeMap::new());

pub struct Account {
    pub role: u32,
    pub connections: AtomicU64,
    /// What its statements hold or have announced.
    pub bytes: AtomicI64,
    pub(super) running_threads: AtomicI64,
    pub(super) threads: Arc<Semaphore>,
}

pub(super) fn of(role: u32) -> Arc<Account> {
    let mut all = lock(&ACCOUNTS);
    if let Some(account) = all.get(&role) {
        return Arc::clone(account);
    }
    all.retain(|_, account| Arc::strong_count(account) > 1);
    let account = Account {
        role,
        connections: AtomicU64::new(0),
        bytes: AtomicI64::new(0),
        running_threads: AtomicI64::new(0),
        threads: Arc::new(Semaphore::new(THREADS_MAX)),
    };
    Arc::clone(all.entry(role).or_insert(Arc::new(account)))
}

pub fn all() -> Vec<Arc<Account>> {
    lock(&ACCOUNTS).values().cloned().collect()
}

/// One open connection of a role.
pub struct ConnectionPermit(Arc<Account>);

impl ConnectionPermit {
    /// 53300 beyond the role's quota, and 53200 if memory is short. A superuser is never refused.
    pub fn take(catalog: &Catalog, context: &Context) -> Result<Self> {
        let permit = Self(of(context.account()));
        let others = permit.0.connections.fetch_add(1, Relaxed);
        let holder = catalog.quota_holder(context.role_id);
        let Some(role) = holder.filter(|role| !role.superuser) else {
            return Ok(permit);
        };
        match role.quotas.connections {
            Some(limit) if others >= limit => Err(role.over_quota(
                sqlstate::TOO_MANY_CONNECTIONS,
                ("connections", limit),
                "close a connection",
            )),
            _ => memory::check_room(CONNECTION_BYTES).map(|()| permit),
        }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Relaxed);
    }
}
