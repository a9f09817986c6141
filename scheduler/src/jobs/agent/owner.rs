//! Decides as whom a task runs under the access rules.

use std::convert::Infallible;
use std::io::{self, Error};
use std::time::Duration;

use dbos_client::{Params, Row, field};

use super::attempt::Context;
use super::login::{SharedLogin, TaskLogin};
use super::output::Log;
use crate::runner::{Account, Grants};

/// How often a running task checks whether its login is due for renewal.
const RENEWAL_POLL: Duration = Duration::from_secs(30);
/// The variables that a task without a stored environment takes from the worker. The others may
/// hold the worker's credentials.
const INHERITED: [&str; 3] = ["PATH", "LANG", "TZ"];

/// The owner of a task, on this worker.
pub struct Owner {
    /// `None` if the task runs as the worker's own user, and that user has no entry.
    account: Option<Account>,
    pub role: String,
    shared: SharedLogin,
    login: TaskLogin,
    /// `None` if the login has no password.
    url: Option<String>,
    pub is_administrator: bool,
    /// The most that its tasks may ask for, if a rule requires the sandbox for it.
    pub sandbox_rule: Option<Grants>,
}

/// The row of `sched.task_terms`.
struct Mapping {
    role: String,
    role_exists: bool,
    is_administrator: bool,
    unix_user: Option<String>,
    sandbox_rule: Option<String>,
}

impl Owner {
    /// Fails if this worker must not run the job. `log` learns who may read the reason.
    pub async fn of(
        context: &Context,
        job_id: i64,
        has_pool_rule: bool,
        log: &mut Log<'_>,
    ) -> io::Result<Self> {
        let mapping = Mapping::read(context, job_id).await;
        let mapping = mapping.map_err(|e| Error::other(format!("cannot run as the owner: {e}")))?;
        let role = mapping.role.clone();
        log.reader = Some(role.clone());
        let own_uid = rustix::process::geteuid().as_raw();
        let sandbox_rule = mapping
            .sandbox_rule
            .as_deref()
            .map(serde_json::from_str)
            .transpose()?;
        let (is_administrator, is_confined) = (
            mapping.is_administrator,
            has_pool_rule || sandbox_rule.is_some(),
        );
        let account =
            tokio::task::spawn_blocking(move || mapping.account(own_uid, is_confined)).await??;
        let shared = context.logins.of(&role);
        let login = shared.fresh(context, Some(job_id)).await;
        let login = login.map_err(|e| Error::other(format!("cannot create a login: {e}")))?;
        Ok(Self {
            account,
            role,
            shared,
            url: login
                .password
                .is_some()
                .then(|| (context.task_url)(&login.user)),
            login,
            is_administrator,
            sandbox_rule,
        })
    }

    pub fn login(&self) -> &TaskLogin {
        &self.login
    }

    /// The Unix user to change to, unless it is the worker's own.
    pub fn other_account(&self) -> Option<Account> {
        let own_uid = rustix::process::geteuid().as_raw();
        self.account.clone().filter(|user| user.uid != own_uid)
    }

    /// The environment of a job that has stored none, as JSON.
    pub fn environment(&self) -> String {
        let mut variables = harmless_variables();
        for (name, value) in self.account.iter().flat_map(Account::variables) {
            variables[name] = value.into();
        }
        variables.to_string()
    }

    /// The variables that hold the task's login.
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        let (Some(url), Some(password)) = (&self.url, &self.login.password) else {
            return Vec::new();
        };
        vec![
            ("DBOS_TASK_URL", url.clone()),
            ("DBOS_TASK_USER", self.login.user.clone()),
            ("DBOS_TASK_PASSWORD", password.clone()),
        ]
    }

    /// Keeps the login valid while the task runs.
    pub async fn renew_login(&self, context: &Context, job_id: i64) -> Infallible {
        loop {
            tokio::time::sleep(RENEWAL_POLL).await;
            if let Err(error) = self.shared.fresh(context, Some(job_id)).await {
                tracing::warn!(%error, job_id, "cannot renew a task's login");
            }
        }
    }
}

/// The part of the worker's environment that any task may have.
pub fn harmless_variables() -> serde_json::Value {
    let own = INHERITED
        .into_iter()
        .filter_map(|name| Some((name, std::env::var(name).ok()?)));
    own.collect()
}

impl Mapping {
    async fn read(context: &Context, job_id: i64) -> dbos_client::Result<Self> {
        let jobs = &context.jobs;
        let params: Params<'_> = &[&jobs.pool(), &job_id];
        let sql = "SELECT * FROM sched.task_terms($1, $2)";
        let rows = context
            .while_leased(|| jobs.client().read(jobs.pool(), sql, params))
            .await?;
        let missing = || dbos_client::Error::request("sched.task_terms returned no row");
        let row: &Row = rows.first().ok_or_else(missing)?;
        Ok(Self {
            role: field(row, 0)?,
            role_exists: field(row, 1)?,
            is_administrator: field(row, 2)?,
            unix_user: field(row, 3)?,
            sandbox_rule: field(row, 4)?,
        })
    }

    /// A task under the worker's own user can read the worker's credentials. It therefore needs an
    /// administrator as its owner, a mapping to that user, or a rule that confines it.
    fn account(&self, own_uid: u32, is_confined: bool) -> io::Result<Option<Account>> {
        let role = &self.role;
        let refuse = |reason: String| Err(Error::other(reason));
        let name = match &self.unix_user {
            _ if !self.role_exists => return refuse(format!("the role {role} no longer exists")),
            _ if is_confined && (own_uid != 0 || self.unix_user.is_none()) => return Ok(None),
            Some(name) => name,
            None if self.is_administrator => return Ok(Account::own()),
            None => {
                return refuse(format!(
                    "the role {role} has no Unix user; an administrator sets one with \
                     `dbos job run-as {role} USER`, or runs `dbos job sandbox {role} --require`"
                ));
            }
        };
        match Account::named(name)? {
            Some(account) if own_uid == 0 || own_uid == account.uid => Ok(Some(account)),
            Some(_) => refuse(format!(
                "the role {role} runs as the Unix user {name}, but the worker is neither root nor \
                 that user"
            )),
            None => refuse(format!(
                "the role {role} runs as the Unix user {name}, which the worker's machine lacks"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Mapping;

    fn outcome(mapping: &Mapping, own_uid: u32) -> String {
        match mapping.account(own_uid, false) {
            Ok(account) => account.map(|account| account.name).unwrap_or_default(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn only_root_runs_a_job_as_another_user() {
        let mut mapping = Mapping {
            role: "ann".into(),
            role_exists: true,
            is_administrator: false,
            unix_user: Some("nobody".into()),
            sandbox_rule: None,
        };
        let nobody = mapping.account(0, false).unwrap().unwrap().uid;
        assert_eq!(outcome(&mapping, nobody), "nobody");
        assert!(outcome(&mapping, nobody - 1).contains("neither root nor that user"));
        mapping.unix_user = Some("no-such-user".into());
        assert!(outcome(&mapping, 0).contains("machine lacks"));
        mapping.unix_user = None;
        assert!(outcome(&mapping, nobody).contains("has no Unix user"));
        mapping.role_exists = false;
        assert!(outcome(&mapping, 0).contains("no longer exists"));
    }
}
