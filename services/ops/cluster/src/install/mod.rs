//! Brings the three services, branches and provenance up to date, for `dbos up` and `dbos install`.

mod capture;
mod os;
mod problems;
mod usage;

use std::time::Duration;

use dbfs::{FileSystem, NewUser};
use dbos_client::{Client, Options, ServerKind, Service};
use dbos_operation::{Failure, Result, service};

pub use capture::Provenance;
pub use os::mark_processes;

/// The user that `dbos fs` acts for without `--user`.
const FILE_SYSTEM_USER: &str = "dbos";
const PROVENANCE: [Service; 2] = [provenance::SERVICE, provenance::alerts::SERVICE];

/// The options of an installer's client. Its queries read the whole catalogue, which can take an
/// emulated or overloaded machine longer than a client's usual deadline.
pub fn client_options() -> Options {
    Options {
        deadline: Duration::from_secs(300),
        ..service::options()
    }
}

/// What [`run`] installs.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Scope {
    /// Also branches, monitoring and the default capture.
    #[default]
    All,
    Service(Part),
    /// The schema `provenance`, without any capture.
    Provenance,
}

#[derive(Clone, Copy, Default)]
pub struct Request {
    pub scope: Scope,
    /// A service that has access rules keeps them in any case.
    pub with_rules: bool,
    /// Loads all procedures of the services again, also those that a user has replaced.
    pub restores_procedures: bool,
}

/// What [`run`] did for one service.
pub struct Outcome {
    pub service: &'static str,
    /// True if a migration ran, or a procedure or a rule had to be created.
    pub installed: bool,
    pub has_access_rules: bool,
}

/// What [`run`] did.
pub struct Installation {
    pub services: Vec<Outcome>,
    /// `None` on PostgreSQL, and for a single service.
    pub provenance: Option<Provenance>,
}

/// Applies the pending migrations, and creates the file system's default user.
pub async fn run(client: &Client, request: Request) -> Result<Installation> {
    match request.scope {
        Scope::All => install_all(client, request).await,
        Scope::Service(part) => Ok(Installation {
            services: vec![part.install(client, request).await?],
            provenance: None,
        }),
        Scope::Provenance => {
            let installed = provenance::install(client).await?;
            if request.restores_procedures {
                restore_procedures(client, &PROVENANCE).await?;
            }
            Ok(Installation {
                services: Vec::new(),
                provenance: Some(Provenance {
                    installed,
                    capture_started: false,
                }),
            })
        }
    }
}

async fn restore_procedures(client: &Client, services: &[Service]) -> Result<()> {
    for service in services {
        service.install(client).await?;
    }
    Ok(())
}

/// Creates a user of the file system. Returns false if it exists.
pub async fn create_user(client: &Client, name: &str) -> Result<bool> {
    let files = FileSystem::new(client.clone());
    match files.create_user(NewUser::named(name)).await {
        Err(error) if error.sqlstate() == Some(sqlstate::INSUFFICIENT_PRIVILEGE) => {
            let hint = "an ordinary role creates only the user that has its name";
            Err(Failure::from(error).hint(hint))
        }
        created => Ok(created?),
    }
}

/// True if the access rules bind the client's role. It finds the file system installed, and may
/// not change it.
pub async fn is_restricted(client: &Client) -> Result<bool> {
    let identity = dbfs::identity(client).await?;
    Ok(identity.is_some_and(|identity| !identity.is_administrator))
}

async fn install_all(client: &Client, request: Request) -> Result<Installation> {
    let mut outcomes = Vec::new();
    for part in [Part::Scheduler, Part::Files, Part::Messages] {
        outcomes.push(part.install(client, request).await?);
    }
    branches::install(client).await?;
    os::install(client).await?;
    if client.kind() == ServerKind::KernelDb {
        problems::install(client).await?;
        usage::install(client).await?;
    }
    let provenance = capture::install(client).await?;
    if request.restores_procedures && client.kind() == ServerKind::KernelDb {
        restore_procedures(client, &[branches::SERVICE]).await?;
        restore_procedures(client, &PROVENANCE).await?;
    }
    Ok(Installation {
        services: outcomes,
        provenance,
    })
}

/// A system service.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Scheduler,
    Files,
    Messages,
}

impl Part {
    async fn install(self, client: &Client, request: Request) -> Result<Outcome> {
        let mut installed = self.service().migrate(client).await?;
        let has_access_rules = request.with_rules || self.has_rules(client).await?;
        if has_access_rules {
            installed |= self.install_rules(client).await?;
        }
        if request.restores_procedures {
            self.restore_procedures(client).await?;
        }
        if self == Self::Files {
            create_user(client, FILE_SYSTEM_USER).await?;
        }
        Ok(Outcome {
            service: self.service().name,
            installed,
            has_access_rules,
        })
    }

    fn service(self) -> Service {
        match self {
            Self::Scheduler => scheduler::SERVICE,
            Self::Files => dbfs::SERVICE,
            Self::Messages => ipc::SERVICE,
        }
    }

    async fn restore_procedures(self, client: &Client) -> dbos_client::Result<()> {
        match self {
            Self::Scheduler => scheduler::install(client).await,
            Self::Files => dbfs::install(client).await,
            Self::Messages => ipc::install(client).await,
        }
    }

    async fn has_rules(self, client: &Client) -> dbos_client::Result<bool> {
        match self {
            Self::Scheduler => scheduler::has_access_rules(client).await,
            Self::Files => Ok(dbfs::identity(client).await?.is_some()),
            Self::Messages => ipc::has_access_control(client).await,
        }
    }

    async fn install_rules(self, client: &Client) -> dbos_client::Result<bool> {
        match self {
            Self::Scheduler => scheduler::install_access(client).await,
            Self::Files => dbfs::install_access(client).await,
            Self::Messages => ipc::install_access(client).await,
        }
    }
}
