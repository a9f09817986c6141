//! The short-lived database logins of tasks.
//!
//! A login is a role that acts as a job's owner. Every change of a role is a schema change of the
//! whole cluster, so all tasks of one owner on one worker share a login. The worker renews it while
//! one of them runs. The database sees only a verifier of the password.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use dbos_client::{Params, Result, first_field};
use uuid::Uuid;

use super::attempt::Context;
use crate::jobs::Jobs;
use crate::runner::Deadline;

/// `sched.open_login` makes a login valid for three times as long.
const RENEW_AFTER: Duration = Duration::from_secs(300);
/// How soon a login follows when its owner is locked out, or let in again.
const ALIGN_INTERVAL: Duration = Duration::from_secs(2);

/// How a task logs in to the database. It has no `Debug`, which keeps the password out of logs.
#[derive(Clone)]
pub struct TaskLogin {
    pub user: String,
    /// `None` if the owner is an administrator. `user` is then the owner itself.
    pub password: Option<String>,
}

/// The logins of one registration of a worker, by owner.
pub struct Logins {
    worker_id: i32,
    by_owner: Mutex<HashMap<String, SharedLogin>>,
    /// When the last login that this worker has issued expires.
    valid_until: Mutex<Deadline>,
}

/// One owner's login. Its password stays the same for as long as a task holds this.
pub type SharedLogin = Arc<Slot>;

pub struct Slot {
    owner: String,
    password: String,
    /// The login, and when it is due for renewal.
    issued: tokio::sync::Mutex<Option<(TaskLogin, Deadline)>>,
}

impl Logins {
    pub fn new(worker_id: i32) -> Self {
        let by_owner = Mutex::default();
        Self {
            worker_id,
            by_owner,
            valid_until: Mutex::new(Deadline::PAST),
        }
    }

    fn valid_until(&self) -> MutexGuard<'_, Deadline> {
        let locked = self.valid_until.lock();
        locked.unwrap_or_else(PoisonError::into_inner)
    }

    pub fn of(&self, owner: &str) -> SharedLogin {
        let mut all = self.by_owner.lock().unwrap_or_else(PoisonError::into_inner);
        // A login that no task uses gets a new password instead of a renewal.
        all.retain(|_, slot| Arc::strong_count(slot) > 1 || slot.is_fresh());
        let new = || {
            Arc::new(Slot {
                owner: owner.into(),
                password: format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple()),
                issued: tokio::sync::Mutex::default(),
            })
        };
        all.entry(owner.into()).or_insert_with(new).clone()
    }
}

impl Slot {
    fn is_fresh(&self) -> bool {
        let issued = self.issued.try_lock();
        issued.is_ok_and(|issued| {
            issued
                .as_ref()
                .is_some_and(|(_, due)| !due.left().is_zero())
        })
    }

    /// Returns the login, which it creates or renews if that is due. `job_id` is a job of the owner
    /// that runs on this worker. Without one, the owner must have a duty.
    pub async fn fresh(&self, context: &Context, job_id: Option<i64>) -> Result<TaskLogin> {
        let mut issued = self.issued.lock().await;
        if let Some((login, _)) = issued.as_ref().filter(|(_, due)| !due.left().is_zero()) {
            return Ok(login.clone());
        }
        let (jobs, due) = (&context.jobs, Deadline::now().plus(RENEW_AFTER));
        let verifier = postgres_protocol::password::scram_sha_256(self.password.as_bytes());
        let (sql, reason): (_, &(dyn dbos_client::ToSql + Sync)) = match &job_id {
            Some(job_id) => ("SELECT sched.open_login($1, $2, $3, $4)", job_id),
            None => ("SELECT sched.open_duty_login($1, $2, $3, $4)", &self.owner),
        };
        let params: Params<'_> = &[&context.logins.worker_id, reason, &verifier];
        // A change of a role waits for any transaction that has changed the same roles.
        let open =
            || async { first_field::<Option<String>>(&jobs.execute_alone(sql, params).await?) };
        // PostgreSQL fails a change of a role that another worker drops at the same moment.
        let user = match context.while_leased(open).await {
            Ok(user) => user,
            Err(_) => context.while_leased(open).await?,
        };
        if user.is_some() {
            *context.logins.valid_until() = Deadline::now().plus(RENEW_AFTER * 3);
        }
        let login = TaskLogin {
            password: user.is_some().then(|| self.password.clone()),
            user: user.unwrap_or_else(|| self.owner.clone()),
        };
        *issued = Some((login.clone(), due));
        drop(issued);
        let (sql, pool) = ("SELECT sched.drop_expired_logins()", jobs.pool());
        if let Err(error) = jobs
            .client()
            .call_waiting(pool, sql, &[], ALIGN_INTERVAL)
            .await
        {
            tracing::debug!(%error, "cannot drop expired logins");
        }
        Ok(login)
    }
}

/// Disables the logins of owners that are locked out, for as long as one of this worker's is valid.
pub async fn follow_owners(context: &Context) -> Infallible {
    loop {
        if context.logins.valid_until().left().is_zero() {
            context.jobs.until_awake().await;
        }
        tokio::time::sleep(ALIGN_INTERVAL).await;
        let valid_until = *context.logins.valid_until();
        if !valid_until.left().is_zero()
            && let Err(error) = align(&context.jobs).await
        {
            tracing::debug!(%error, "cannot align the tasks' logins with their owners");
        }
    }
}

async fn align(jobs: &Jobs) -> Result<()> {
    let (client, sql) = (jobs.client(), "SELECT sched.align_logins()");
    let call = || client.call_waiting(jobs.pool(), sql, &[], ALIGN_INTERVAL);
    while first_field(&call().await?)? {}
    Ok(())
}
