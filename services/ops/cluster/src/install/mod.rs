//! Brings the three services, branches and provenance up to date, for `dbos up` and `dbos install`.

mod capture;
mod problems;
mod usage;

use std::time::Duration;

use dbfs::{FileSystem, NewUser};
use dbos_client::{Client, Options, ServerKind, Service};
use dbos_operation::{Result, service};

pub use capture::Provenance;

/// The user that `dbos fs` acts for without `--user`.
const FILE_SYSTEM_USER: &str = "dbos";

/// The options of an installer's client. Its queries read the whole catalogue, which can take an
/// emulated or overloaded machine longer than a client's usual attempt.
pub fn client_options() -> Options {
    Options {
        attempt_timeout: Duration::from_secs(90),
        deadline: Duration::from_secs(300),
        ..service::options()
    }
}

/// What [`migrate_services`] did for one service.
pub struct Outcome {
    pub service: &'static str,
    /// True if a migration ran, or a procedure or a rule had to be created.
    pub installed: bool,
    pub has_access_rules: bool,
}

/// What [`migrate_services`] did.
pub struct Installation {
    pub services: Vec<Outcome>,
    /// `None` on PostgreSQL.
    pub provenance: Option<Provenance>,
}

/// Applies the pending migrations, and creates the file system's default user. A service that has
/// access rules keeps them, whatever `with_rules` says.
pub async fn migrate_services(client: &Client, with_rules: bool) -> Result<Installation> {
    let mut outcomes = Vec::new();
    for part in [Part::Scheduler, Part::Files, Part::Messages] {
        outcomes.push(part.migrate(client, with_rules).await?);
    }
    let files = FileSystem::new(client.clone());
    let user = NewUser::named(FILE_SYSTEM_USER);
    files.create_user(user).await?;
    branches::install(client).await?;
    if client.kind() == ServerKind::KernelDb {
        problems::install(client).await?;
        usage::install(client).await?;
    }
    Ok(Installation {
        services: outcomes,
        provenance: capture::install(client).await?,
    })
}

#[derive(Clone, Copy)]
enum Part {
    Scheduler,
    Files,
    Messages,
}

impl Part {
    async fn migrate(self, client: &Client, with_rules: bool) -> dbos_client::Result<Outcome> {
        let mut installed = self.service().migrate(client).await?;
        let has_access_rules = with_rules || self.has_rules(client).await?;
        if has_access_rules {
            installed |= self.install_rules(client).await?;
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
