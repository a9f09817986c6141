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
/// A login that is valid for longer cannot connect as a task or a mount.
const DELEGATE_LIFE_US_MAX: i64 = 20 * 60 * 1_000_000;

/// By [`Context::account`].
static ACCOUNTS: Mutex<BTreeMap<u32, Arc<Account>>> = Mutex::new(BTreeMap::new());

pub struct Account {
    pub role: u32,
    /// By [`Origin`].
    connections: [AtomicU64; 3],
    /// What its statements hold or have announced.
    pub bytes: AtomicI64,
    pub(super) running_threads: AtomicI64,
    pub(super) threads: Arc<Semaphore>,
}

/// Tasks have their own count, so that their owner can always connect to cancel them. Their mounts
/// have no quota.
#[derive(Clone, Copy, PartialEq)]
enum Origin {
    Client,
    Task,
    Mount,
}

impl Account {
    /// The count that is nearest to the quota.
    pub fn connections(&self) -> u64 {
        let count = |origin: Origin| self.connections[origin as usize].load(Relaxed);
        count(Origin::Client).max(count(Origin::Task))
    }
}

pub(super) fn of(role: u32) -> Arc<Account> {
    let mut all = lock(&ACCOUNTS);
    if let Some(account) = all.get(&role) {
        return Arc::clone(account);
    }
    all.retain(|_, account| Arc::strong_count(account) > 1);
    let account = Account {
        role,
        connections: Default::default(),
        bytes: AtomicI64::new(0),
        running_threads: AtomicI64::new(0),
        threads: Arc::new(Semaphore::new(THREADS_MAX)),
    };
    Arc::clone(all.entry(role).or_insert(Arc::new(account)))
}

pub fn all() -> Vec<Arc<Account>> {
    lock(&ACCOUNTS).values().cloned().collect()
}

/// True for a short-lived login that shares another role's quotas, as a worker's logins for its tasks
/// are. A role can give itself neither property.
fn is_delegate(catalog: &Catalog, context: &Context) -> bool {
    let latest_us = crate::steady_time::now_us() + DELEGATE_LIFE_US_MAX;
    let login = catalog.role_by_oid(context.role_id);
    let expiry_us = login.and_then(|login| login.valid_until_us);
    context.quota_role_id != 0 && expiry_us.is_some_and(|expiry_us| expiry_us <= latest_us)
}

/// One open connection of a role.
pub struct ConnectionPermit(Arc<Account>, Origin);

impl ConnectionPermit {
    /// 53300 beyond the role's quota, and 53200 if memory is short. A superuser is never refused.
    pub fn take(catalog: &Catalog, context: &Context, relay: Option<&str>) -> Result<Self> {
        let origin = match relay.filter(|_| is_delegate(catalog, context)) {
            None => Origin::Client,
            Some("mount") => Origin::Mount,
            Some(_) => Origin::Task,
        };
        let permit = Self(of(context.account()), origin);
        let others = permit.0.connections[origin as usize].fetch_add(1, Relaxed);
        let holder = catalog.quota_holder(context.role_id);
        let Some(role) = holder.filter(|role| !role.superuser) else {
            return Ok(permit);
        };
        match role.quotas.connections {
            Some(limit) if others >= limit && origin != Origin::Mount => Err(role.over_quota(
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
        self.0.connections[self.1 as usize].fetch_sub(1, Relaxed);
    }
}
