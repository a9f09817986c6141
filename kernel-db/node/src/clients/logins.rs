//! What the catalogue says about a login: the role's password, its database and its settings.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::audit::{self, AuditLog};
use super::confinement;
use crate::cluster::{Cluster, Schema};
use crate::gateway::BranchGateways;
use kernel_base::branch::{BRANCH, BRANCH_STAMP};
use kernel_base::context::{CONFINED, Context};
use kernel_base::error::{Error, Notice, Result};
use kernel_base::owner;
use kernel_base::transaction::DEFAULT_USER;
use kernel_host::clock::wall_us;
use kernel_host::resources::accounts::ConnectionPermit;
use kernel_pg_server::{Admission, Login, Method, StatementTimeout};
use kernel_sql::audit::{AuditEvent, AuditRecord};
use kernel_sql::catalog::{Actor, Catalog, DEFAULT_CTYPE, DEFAULT_DATABASE, Database};
use kernel_sql::settings::{IS_SUPERUSER, ROLE, SESSION_AUTHORIZATION, name_scope};

const DEFAULT_NAME: &str = "dbos";
/// How long a connection to the default database waits for that database's newest settings.
const SETTINGS_WAIT: Duration = Duration::from_millis(250);
/// Short enough for the error to reach the client before the login's deadline.
const PASSWORD_WAIT_MAX: Duration = Duration::from_secs(5);

/// Admits or refuses new connections.
pub struct Logins {
    cluster: Rc<Cluster>,
    schema: Rc<Schema>,
    audit: Rc<AuditLog>,
    branches: Rc<BranchGateways>,
}

impl Logins {
    pub fn new(
        cluster: &Rc<Cluster>,
        schema: &Rc<Schema>,
        audit: &Rc<AuditLog>,
        branches: &Rc<BranchGateways>,
    ) -> Rc<Self> {
        if let Ok(Some(user)) = nix::unistd::User::from_uid(nix::unistd::geteuid()) {
            owner::install_unix_name(user.name);
        }
        Rc::new(Self {
            cluster: Rc::clone(cluster),
            schema: Rc::clone(schema),
            audit: Rc::clone(audit),
            branches: Rc::clone(branches),
        })
    }

    /// Fetches the newest catalogue. Returns false if that takes longer than `wait`.
    async fn refresh_within(&self, wait: Duration) -> bool {
        let refreshed = self.schema.refresh(Instant::now() + wait);
        matches!(tokio::time::timeout(wait, refreshed).await, Ok(Ok(())))
    }

    /// Reads the newest catalogue, because another node may just have changed the database or the
    /// role. While that is impossible, only the default database is reachable, and only for a user
    /// that this node knows. A secure node then admits only the certificate of `dbos`, because no
    /// statement can withdraw that login.
    async fn refresh_for(&self, login: &Login) -> Result<()> {
        let is_secure = self.cluster.config.is_secure();
        let is_certain = if is_secure {
            login.method == Some(Method::Certificate) && login.user == DEFAULT_USER
        } else {
            owner::is_alias(&login.user) || self.schema.catalog().role(&login.user).is_some()
        };
        if is_certain && login.database == DEFAULT_NAME {
            self.refresh_within(SETTINGS_WAIT).await;
            return Ok(());
        }
        let wait = Duration::from_millis(self.cluster.config.leader_wait_ms);
        if self.refresh_within(wait).await {
            return Ok(());
        } else if !is_certain {
            return Err(cannot_check_logins(is_secure));
        }
        let message = format!("database \"{}\" cannot be looked up now", login.database);
        Err(Error::retry(sqlstate::CANNOT_CONNECT_NOW, message)
            .hint("a majority of the nodes must be alive; try again, or connect to \"dbos\""))
    }

    pub async fn admit_to(self: Rc<Self>, mut login: Login) -> Result<Admission> {
        let is_secure = self.cluster.config.is_secure();
        if is_secure && login.method.is_none() {
            return Err(Error::internal(
                "a client of a secure node has not logged in",
            ));
        }
        self.refresh_for(&login).await?;
        let branch = take_branch(&mut login, &self.schema.catalog())?;
        let mut admission = self.admit(&login)?;
        if let Some(name) = branch {
            let context = &mut admission.context;
            let catalog = self.schema.catalog();
            let mut actor = Actor::of(context);
            // The branch belongs to the worker's login, and not to the role that has replaced it.
            if login.confinement.is_some() {
                actor.login = catalog.role(&login.user).map_or(0, |role| role.meta.oid);
                actor.session = None;
            }
            let role = catalog.session_role(&actor)?;
            let open = self.branches.enter(&name, role).await?;
            context.branch = Some(open.record.branch);
            context.put(BRANCH, Some(name));
            context.put(BRANCH_STAMP, Some(open.record.branch.stamp.to_string()));
            admission.permit = Some(Rc::new((admission.permit, open)));
        }
        Ok(admission)
    }

    fn admit(&self, login: &Login) -> Result<Admission> {
        let (catalog, is_secure) = (self.schema.catalog(), self.cluster.config.is_secure());
        let database = find(&catalog, &login.database, is_secure)?;
        let mut role = catalog.admit(&login.user, database, is_secure)?;
        let mut user = &login.user;
        if let Some(wanted) = &login.confinement {
            user = &role
                .insert(confinement::role(&catalog, role, wanted, database)?)
                .name;
        }
        let mut context = Context {
            role_id: role.map_or(0, |role| role.meta.oid),
            quota_role_id: role.and_then(|role| role.quotas.shared_with).unwrap_or(0),
            user: user.clone(),
            database: database.name.clone(),
            database_id: database.meta.oid,
            temp_schema: format!(
                "pg_temp_{}_{}",
                self.cluster.config.node_id,
                self.cluster.event_loop.loops().unique_us()
            ),
            ..Context::default()
        };
        context.put(
            "max_connections",
            Some(self.cluster.config.connections_max.to_string()),
        );
        if is_secure {
            context.put("ssl", Some("on".into()));
        }
        if database.meta.oid != DEFAULT_DATABASE {
            context.put(
                "default_transaction_isolation",
                Some("read committed".into()),
            );
        }
        context.settings.extend(database.settings.clone());
        let ctype = database.ctype.as_deref().unwrap_or("C");
        context.put(
            "lc_ctype",
            (ctype != DEFAULT_CTYPE).then(|| ctype.to_string()),
        );
        // A worker logs in for a task, and names the role of the task's URL.
        let of_task = login.identity.get(ROLE).filter(|_| login.relay.is_some());
        let own = catalog
            .role(of_task.unwrap_or(&context.user))
            .map(|role| role.settings.clone());
        context.settings.extend(own.unwrap_or_default());
        context.put(CONFINED, login.confinement.as_ref().map(|_| user.clone()));
        // The owner of this database is a member of `pg_database_owner`.
        let catalog = catalog.scoped(&Arc::new(name_scope(&context)));
        let mut warnings = apply_identity(&catalog, login, &mut context)?;
        if !catalog.is_superuser_role(catalog.role_of(&Actor::of(&context))) {
            context.put(IS_SUPERUSER, Some("off".into()));
        }
        warnings.extend(unfinished_warning(&catalog));
        let permit = Some(Rc::new(ConnectionPermit::take(
            &catalog,
            &context,
            login.relay.as_deref(),
        )?) as _);
        let statement_timeout = StatementTimeout {
            default_ms: self.cluster.config.statement_timeout_ms,
            session_ms: None,
            quota_ms: catalog.statement_timeout_quota(context.account()),
        };
        Ok(Admission {
            context,
            warnings,
            statement_timeout,
            permit,
        })
    }

    /// See [`kernel_pg_server::Backend::password`].
    pub async fn password_of(self: Rc<Self>, user: String) -> Result<Result<String, &'static str>> {
        let wait = Duration::from_millis(self.cluster.config.leader_wait_ms);
        if !self.refresh_within(wait.min(PASSWORD_WAIT_MAX)).await {
            return Err(cannot_check_logins(true));
        }
        Ok(match self.schema.catalog().role(&user) {
            None => Err("the role does not exist"),
            Some(role) if role.valid_until_us.is_some_and(|end| end < wall_us()) => {
                Err("the password has expired")
            }
            Some(role) => role.password.clone().ok_or("the role has no password"),
        })
    }

    /// Records a login with its pid, or a refusal with its cause.
    pub fn audit_login(&self, login: &Login, outcome: Result<i32, &str>) {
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

/// The branch of the option `dbos.branch`, or of a database name such as `dbos@NAME`.
fn take_branch(login: &mut Login, catalog: &Catalog) -> Result<Option<String>> {
    let mut names = std::mem::take(&mut login.branches);
    // A client that names no database sends its user's name, which may be a mail address.
    if catalog.database_entry(&login.database).is_none()
        && login.database != login.user
        && let Some((database, name)) = login.database.rsplit_once('@')
    {
        names.push(name.to_owned());
        login.database = database.to_owned();
    }
    names.dedup();
    if let [first, second, ..] = &names[..] {
        let message = format!("the connection selects two branches, \"{first}\" and \"{second}\"");
        return Err(Error::invalid_parameter(message));
    }
    Ok(names.pop())
}

fn cannot_check_logins(is_secure: bool) -> Error {
    let way_in = if is_secure {
        "use the certificate of"
    } else {
        "connect as"
    };
    Error::retry(sqlstate::CANNOT_CONNECT_NOW, "logins cannot be checked now").hint(format!(
        "a majority of the nodes must be alive; try again, or {way_in} \"dbos\""
    ))
}

/// Leaves in `context` only a role and a session authorization that the user may take. As in
/// PostgreSQL, a wrong one from the startup message is an error, and a stored one gives a warning.
fn apply_identity(catalog: &Catalog, login: &Login, context: &mut Context) -> Result<Vec<Notice>> {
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
                    detail: Some(format!("The stored default of \"{name}\" is ignored.")),
                    ..Notice::warning(error.sqlstate(), error.message())
                });
            }
        }
    }
    Ok(warnings)
}

/// The database that a name reaches.
fn find<'a>(catalog: &'a Catalog, name: &str, is_secure: bool) -> Result<&'a Database> {
    let found = match catalog.database_entry(name) {
        None if !is_secure && owner::is_alias(name) => catalog.database(DEFAULT_NAME),
        entry => entry.filter(|database| !database.dropped),
    };
    found.map(|database| &**database).ok_or_else(|| {
        let message = format!("database \"{name}\" does not exist");
        Error::new(sqlstate::INVALID_CATALOG_NAME, message)
            .hint("connect to \"dbos\", which lists the databases in pg_database")
    })
}

/// The warning for a new connection to a cluster whose restore is unfinished.
fn unfinished_warning(catalog: &Catalog) -> Option<Notice> {
    let error = catalog.unfinished_restore()?.unfinished_error();
    Some(Notice::warning_of(&error.recode(sqlstate::WARNING)))
}
