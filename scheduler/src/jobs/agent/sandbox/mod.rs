//! What a worker provides to a sandboxed attempt: a socket to the database, and its owner's files.
//!
//! The worker logs in for each connection at that socket, so the task never holds a credential.
//! The socket and its connections end with the attempt.

mod files;
pub mod local;
mod socket;
mod spares;
mod system;
mod variables;

use std::io::{self, Error};
use std::sync::Arc;

use dbos_client::{MountLabel, url_encode};

use super::ReplicaDefaults;
use super::health::Check;
use super::order::{Launch, Order};
use super::owner::Owner;
use crate::jobs::spec::{MOUNTS, NAMED_DIRECTORY, SCRATCH_DIRECTORY, Steps};
use crate::runner::{
    Account, FileMounts, Grants, RUNTIME, Runners, Sandbox, Service, Start, TASK_USER,
};
pub use files::{Endpoint, Sandboxes};
use files::{Mount, Server};
pub use socket::Identity;
use socket::Relay;
pub use spares::Spares;
use spares::Tenant;
use system::SystemCopy;

/// Where an attempt's mount comes from.
#[derive(Clone, Copy)]
pub enum Files<'a> {
    /// The tasks of a job share one. An attempt also runs without it.
    Shared(&'a Sandboxes),
    /// The attempt needs one to itself. If it does not use it, that becomes a spare.
    Private(Option<&'a Spares>),
}

/// What lasts for one attempt.
pub struct Access {
    relay: Relay,
    files: Arc<Mount>,
    /// The mount, if no other attempt shares it.
    server: Option<Server>,
    spares: Option<(Spares, Tenant)>,
    _system: Option<Arc<SystemCopy>>,
}

/// How the mount of an atomic attempt has ended.
pub struct MountReport {
    /// The paths that it has served, or an empty string if it had no request.
    pub observed: io::Result<String>,
    /// True if the task's SQL was not kept waiting for files that the mount had not stored yet. The
    /// task may then have missed them, or have taken their names.
    pub may_have_missed_files: bool,
}

/// The sandbox that the job asks for, or that a rule requires.
pub fn wanted(
    launch: &Launch,
    order: &Order,
    owner: Option<&Owner>,
) -> io::Result<Option<Sandbox>> {
    let of_role = owner.and_then(|owner| owner.sandbox_rule.as_ref());
    let rules = Vec::from_iter(launch.pool_rule.iter().chain(of_role).cloned());
    if launch.sandbox.is_none() && rules.is_empty() {
        return Ok(None);
    }
    let is_slurm = launch.controls.slurm.is_some();
    // Slurm's commands have no options for grants.
    let takes_allowed = is_slurm && launch.sandbox.is_none();
    let grants = if takes_allowed {
        Grants::allowed_by(&rules, launch.cwd.as_deref())
    } else {
        launch.sandbox.clone().unwrap_or_default()
    };
    let is_interactive = launch.controls.steps == Some(Steps::Client);
    // The sandbox forwards the port at which a client reaches its only member.
    let needs_network = |peers: &String| !is_interactive || peers.contains(',');
    let needs_network = order.peers.as_ref().is_some_and(needs_network);
    let is_in_branch = launch.atomic || launch.branch.is_some();
    if needs_network && is_in_branch {
        return Err(Error::other(
            "a gang cannot run in a branch, because its members need the worker's network, which leads to the trunk",
        ));
    } else if needs_network && grants.is_limited() {
        return Err(Error::other(
            "a gang cannot have --only, because its members need the worker's network, which leads to all databases",
        ));
    } else if needs_network && !grants.allow_network {
        return Err(Error::other(
            "the members of a sandboxed gang need --allow-network to reach each other; for a job of several Slurm nodes, the rule must allow it",
        ));
    }
    let is_trusted = owner.is_none_or(|owner| owner.is_administrator);
    Ok(Some(Sandbox {
        job_id: order.id.job_id,
        grants,
        rules,
        takes_allowed,
        needs_directory: launch.env.contains_key(NAMED_DIRECTORY) || is_slurm && !is_interactive,
        works_in_scratch: launch.env.contains_key(SCRATCH_DIRECTORY),
        is_trusted,
        is_in_branch,
        has_terminals: is_interactive,
        aliases: launch
            .controls
            .slurm
            .iter()
            .flat_map(|_| crate::jobs::slurm::COMMANDS)
            .map(Into::into)
            .collect(),
        ..Sandbox::default()
    }))
}

/// The same defaults, with each database URL leading to the sandbox's socket.
pub fn relayed(defaults: ReplicaDefaults) -> ReplicaDefaults {
    Arc::new(move |instance, login| {
        let mut variables = defaults(instance, login);
        for (_, url) in variables
            .iter_mut()
            .filter(|(name, _)| name.ends_with("_URL"))
        {
            let parameters = dbos_client::Parameters::parse(url).ok();
            let database = parameters.as_ref().and_then(|all| all.get("dbname"));
            *url = format!(
                "postgresql://{TASK_USER}@localhost/{}?host={RUNTIME}",
                url_encode(database.unwrap_or_default().as_encoded_bytes())
            );
        }
        variables
    })
}

/// A sandboxed task never runs as root.
pub fn choose_account(start: &mut Start) {
    if start.account.is_none() && rustix::process::geteuid().is_root() {
        start.account = Some(Account::nobody());
    }
}

impl Identity {
    /// The host's own login, on the trunk.
    pub fn of(runners: &Runners) -> io::Result<Self> {
        let host = runners
            .host
            .clone()
            .ok_or_else(|| Error::other("this worker's program has no sandbox"))?;
        Ok(Self {
            host,
            login: None,
            owner: None,
            job: None,
            task_index: None,
            branch: None,
        })
    }

    /// What a mount with this identity shows.
    pub(super) fn label(&self) -> Option<MountLabel> {
        Some(MountLabel {
            cluster: self.host.fingerprint()?.into(),
            database: self.host.database().into(),
            user: self.owner.as_deref().unwrap_or(self.host.user()).into(),
            branch: self.branch.clone().unwrap_or_default(),
            directory: "/".into(),
        })
    }
}

/// A spare, or else a new mount.
async fn private_mount(
    identity: &Identity,
    account: Option<&Account>,
    spares: Option<&(Spares, Tenant)>,
) -> io::Result<(Arc<Mount>, Server)> {
    if let Some((spares, tenant)) = spares
        && let Some(spare) = spares.take(*tenant, identity)?
    {
        return Ok(spare);
    }
    let server = Server::start(identity, account, true).await?;
    Ok((Arc::new(Mount::new(&*identity.host, Ok(&server))), server))
}

impl Access {
    /// Opens the attempt's socket and files, and puts `start` into the sandbox.
    pub async fn provide(
        identity: &Identity,
        source: Files<'_>,
        mut sandbox: Sandbox,
        start: &mut Start,
    ) -> io::Result<Self> {
        choose_account(start);
        let account = start.account.as_ref();
        let mut spares = None;
        let (files, server) = match source {
            Files::Shared(mounts) => (mounts.mount(sandbox.job_id, identity, account).await, None),
            Files::Private(kept) => {
                spares = kept.map(|kept| (kept.clone(), Tenant::new(sandbox.job_id, account)));
                let mounted = private_mount(identity, account, spares.as_ref()).await;
                let (mount, server) = mounted.map_err(|error| {
                    Error::other(format!("--atomic needs a mount of the files: {error}"))
                })?;
                (mount, Some(server))
            }
        };
        let relay = Relay::open(identity, socket::new_path()?, Some(sandbox.grants.clone()))?;
        sandbox.is_in_branch = identity.branch.is_some();
        sandbox.socket = relay.path().into();
        sandbox.secrets.clone_from(&files.secrets);
        sandbox.program.clone_from(&files.program);
        sandbox.files = files.directory().ok();
        if let Some(label) = identity.label() {
            let table = start
                .variables
                .get(MOUNTS)
                .filter(|_| sandbox.files.is_some());
            let mounts = FileMounts::parse(table.map_or(&[], |table| table.as_bytes()));
            sandbox.same_paths = mounts.same_paths(&label);
            sandbox.cluster = label.cluster;
        }
        sandbox.limit_paths();
        sandbox.forwards = variables::forwards(&sandbox, &*identity.host);
        if !sandbox.same_paths.is_empty() {
            sandbox.authorities = identity.host.authorities();
        }
        let mut system = None;
        if start.account.is_none() && sandbox.grants.rootfs.is_none() {
            sandbox.system = Some(system.insert(files.system().await?).view());
        }
        if let Some(service) = &mut sandbox.service {
            service.check_socket = relay.check_path();
        }
        let database = sandbox.grants.databases().next();
        variables::set(
            start,
            &sandbox,
            database.unwrap_or(identity.host.database()),
        )?;
        start.variables.extend(
            identity
                .branch
                .clone()
                .map(|name| ("DBOS_BRANCH".into(), name)),
        );
        if start.memory == 0 {
            start.memory = files.default_memory;
        }
        start.sandbox = Some(sandbox);
        Ok(Self {
            relay,
            files,
            server,
            spares,
            _system: system,
        })
    }

    /// Why the attempt has no files.
    pub fn missing_files(&self) -> Option<&String> {
        self.files.directory().err()
    }

    /// Why the job's mount has ended during the attempt, if it has.
    pub async fn failed_files(&self) -> Option<String> {
        self.files.failure().await
    }

    /// Ends the connections, and the job's mount unless another task uses it. An idle mount would free
    /// deleted files, and so change a branch whose job has ended.
    pub async fn leave_branch(self, mounts: &Sandboxes) {
        drop(self.relay);
        mounts.release(self.files).await;
    }

    /// Ends the connections and a mount of its own.
    pub async fn close(mut self) -> MountReport {
        let has_used_sql = self.relay.is_used();
        drop(self.relay);
        if let Some((spares, tenant)) = self.spares
            && let Some(mut server) = self.server.take()
        {
            if server.pause_if_unused().await {
                spares.keep(tenant, self.files, server);
            } else {
                self.server = Some(server);
            }
        }
        let mut printed = String::new();
        let stopped = match self.server {
            Some(server) => server.stop(&mut printed).await,
            None => Ok(()),
        };
        let report = serde_json::from_str::<serde_json::Value>(&printed);
        let has_lapsed = report.is_ok_and(|report| report["has_lapsed_claim"] == true);
        MountReport {
            may_have_missed_files: has_lapsed && (has_used_sql || stopped.is_err()),
            observed: stopped.map(|()| printed),
        }
    }
}

/// How a sandbox forwards the port of a replica or a step server, and runs a replica's health checks.
pub fn service(order: &Order, host: &str, check: Option<&Check>) -> Option<Service> {
    Some(Service {
        host: host.to_owned(),
        port: order.port? as u16,
        check_socket: Default::default(),
        check_command: match check {
            Some(Check::Command(command)) => Some(command.clone()),
            _ => None,
        },
    })
}
