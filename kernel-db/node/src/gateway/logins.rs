//! What the catalogue says about a login: the role's password, and the role that it starts as.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Gateway, audit};
use crate::clock::wall_us;
use kernel_base::context::Context;
use kernel_base::error::{Error, Notice, Result};
use kernel_pg_server::{Login, Method};
use kernel_sql::audit::{AuditEvent, AuditRecord};
use kernel_sql::catalog::{Actor, Catalog};
use kernel_sql::settings::{ROLE, SESSION_AUTHORIZATION};

/// Short enough for the error to reach the client before the login's deadline.
const PASSWORD_WAIT_MAX: Duration = Duration::from_secs(5);

impl Gateway {
    /// Fetches the newest catalogue. Returns false if that takes longer than `wait`.
    pub(super) async fn refresh_within(&self, wait: Duration) -> bool {
        let refreshed = self.refresh_catalog(Instant::now() + wait);
        matches!(tokio::time::timeout(wait, refreshed).await, Ok(Ok(())))
    }

    /// See [`kernel_pg_server::Backend::password`].
    pub(super) async fn password_of(
        self: Rc<Self>,
        user: String,
    ) -> Result<Result<String, &'static str>> {
        let wait = Duration::from_millis(self.config.leader_wait_ms);
        if !self.refresh_within(wait.min(PASSWORD_WAIT_MAX)).await {
            return Err(cannot_check_logins());
        }
        Ok(match self.catalog().role(&user) {
            None => Err("the role does not exist"),
            Some(role) if role.valid_until_us.is_some_and(|end| end < wall_us()) => {
                Err("the password has expired")
            }
            Some(role) => role.password.clone().ok_or("the role has no password"),
        })
    }

    /// Records a login with its pid, or a refusal with its cause.
    pub(super) fn audit_login(&self, login: &Login, outcome: Result<i32, &str>) {
        let method = match login.method {
            Some(Method::Certificate) => "certificate",
            Some(Method::Scram) => "scram-sha-256",
            None => "none",
        };
        let (event, pid, detail) = match outcome {
            Ok(pid) => (AuditEvent::Login, pid, method.to_owned()),
            Err(cause) => (AuditEvent::LoginRefused, 0, format!("{method}: {cause}")),
        };
        self.audit.add(&AuditRecord {
            user: &login.user,
            database: &login.database,
            pid,
            client: &login.client,
            detail: &detail,
            ..audit::record(event)
        });
    }
}

pub(super) fn cannot_check_logins() -> Error {
    Error::retry("57P03", "logins cannot be checked now").hint(
        "a majority of the nodes must be alive; try again, or use the certificate of \"dbos\"",
    )
}

/// Leaves in `context` only a role and a session authorization that the user may take. As in
/// PostgreSQL, a wrong one from the startup message is an error, and a stored one gives a warning.
pub(super) fn apply_identity(
    catalog: &Catalog,
    login: &Login,
    context: &mut Context,
) -> Result<Vec<Notice>> {
    let mut warnings = Vec::new();
    // The session authorization decides which roles are allowed, so it comes first.
    let stored = [SESSION_AUTHORIZATION, ROLE].map(|name| (name, context.settings.remove(name)));
    for (name, stored) in stored {
        let asked = login.identity.get(name);
        let Some(value) = asked.cloned().or(stored) else {
            continue;
        };
        context.settings.insert(name.to_owned(), value);
        match catalog.acting_role(&Actor::of(context)) {
            Ok(_) => {}
            Err(error) if asked.is_some() => return Err(error),
            Err(error) => {
                context.settings.remove(name);
                warnings.push(Notice {
                    severity: "WARNING".to_owned(),
                    sqlstate: error.sqlstate().to_owned(),
                    message: error.message().to_owned(),
                    detail: Some(format!("The stored default of \"{name}\" is ignored.")),
                    hint: None,
                });
            }
        }
    }
    Ok(warnings)
}
