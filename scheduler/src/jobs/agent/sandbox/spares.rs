//! The private mounts that no attempt has used.
//!
//! Starting a mount's process costs more than a short task. A mount learns of its branch only when
//! it connects, so one that has not connected can serve the job's next atomic attempt.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::Identity;
use super::files::{Mount, Server};
use crate::runner::Account;

/// It is shorter than the time that a mount waits for a login.
const IDLE_TIME_MAX: Duration = Duration::from_secs(1);

/// The spare mounts of one registration of a worker. They never outnumber its recent attempts.
#[derive(Clone, Default)]
pub struct Spares(Arc<Mutex<Vec<Spare>>>);

/// Whose attempts a mount may serve.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Tenant {
    job_id: i64,
    /// The Unix user and group that its files seem to belong to.
    owner: Option<(u32, u32)>,
}

impl Tenant {
    pub(super) fn new(job_id: i64, account: Option<&Account>) -> Self {
        let owner = account.map(|account| (account.uid, account.gid));
        Self { job_id, owner }
    }
}

struct Spare {
    tenant: Tenant,
    mount: Arc<Mount>,
    /// None once it has been taken out.
    server: Option<Server>,
    expires: Instant,
}

impl Drop for Spare {
    fn drop(&mut self) {
        self.server.take().into_iter().for_each(Server::abandon);
    }
}

impl Spares {
    fn all(&self) -> MutexGuard<'_, Vec<Spare>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A mount that will connect to the branch of `identity`.
    pub(super) fn take(
        &self,
        tenant: Tenant,
        identity: &Identity,
    ) -> io::Result<Option<(Arc<Mount>, Server)>> {
        let mut all = self.all();
        let suits = |spare: &mut Spare| {
            spare.tenant == tenant && spare.server.as_mut().is_some_and(Server::is_running)
        };
        let Some(mut spare) = all.iter_mut().rposition(suits).map(|at| all.remove(at)) else {
            return Ok(None);
        };
        if let Some(server) = &mut spare.server {
            server.resume(identity)?;
        }
        let mount = Arc::clone(&spare.mount);
        Ok(spare.server.take().map(|server| (mount, server)))
    }

    /// Keeps a paused server for a while.
    pub(super) fn keep(&self, tenant: Tenant, mount: Arc<Mount>, server: Server) {
        let expires = Instant::now() + IDLE_TIME_MAX;
        self.all().push(Spare {
            tenant,
            mount,
            server: Some(server),
            expires,
        });
        tokio::spawn(self.clone().stop_expired(expires));
    }

    async fn stop_expired(self, due: Instant) {
        sleep_until(due).await;
        let expired = Vec::from_iter(self.all().extract_if(.., |spare| spare.expires <= due));
        for mut spare in expired {
            if let Some(server) = spare.server.take() {
                let _ = server.stop(&mut String::new()).await;
            }
        }
    }
}
