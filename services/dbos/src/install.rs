//! Brings the three services of a database up to date, for `dbos up` and `dbos install`.

use clap::Args;
use dbfs::{FileSystem, NewUser};
use dbos_client::{Client, Service};
use serde_json::{Value, json};

use crate::args::TargetArgs;
use crate::cluster::ClusterSpec;
use crate::exit::Result;
use crate::output::spinner;
use crate::service::{self, failure};

/// The user that `dbos fs` acts for without `--user`.
const FILE_SYSTEM_USER: &str = "dbos";

#[derive(Args)]
pub struct InstallArgs {
    /// Also install the access rules, which needs a superuser. A secure local cluster always gets
    /// them. They cannot be removed
    #[arg(long)]
    access_rules: bool,
    /// Print one line of JSON: services, each with name, installed and access_rules
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

/// What [`migrate_services`] did for one service.
pub struct Outcome {
    service: &'static str,
    /// True if a migration ran, or a procedure or a rule had to be created.
    installed: bool,
    has_access_rules: bool,
}

impl Outcome {
    pub fn to_json(&self) -> Value {
        json!({
            "name": self.service,
            "installed": self.installed,
            "access_rules": self.has_access_rules,
        })
    }
}

/// One line about all services.
pub fn summary(outcomes: &[Outcome]) -> String {
    let describe = |outcome: &Outcome| match outcome.installed {
        true => format!("{} (installed now)", outcome.service),
        false => outcome.service.to_owned(),
    };
    let services: Vec<String> = outcomes.iter().map(describe).collect();
    let rules = match outcomes.iter().all(|outcome| outcome.has_access_rules) {
        true => ", with access rules",
        false => "",
    };
    format!("services: {}{rules}", services.join(", "))
}

pub async fn run(args: InstallArgs) -> Result<()> {
    let client = service::client(&args.target).await?;
    let is_secure = ClusterSpec::of_target(&args.target)?.is_some_and(|spec| spec.secure);
    let progress = spinner("installing the services");
    let outcomes = migrate_services(&client, args.access_rules || is_secure).await?;
    progress.finish_and_clear();
    let services: Value = outcomes.iter().map(Outcome::to_json).collect();
    match args.json {
        true => println!("{}", json!({"services": services})),
        false => println!("{}", summary(&outcomes)),
    }
    Ok(())
}

/// Applies the pending migrations, and creates the file system's default user. A service that has
/// access rules keeps them, whatever `with_rules` says.
pub async fn migrate_services(client: &Client, with_rules: bool) -> Result<Vec<Outcome>> {
    let mut outcomes = Vec::new();
    for part in [Part::Scheduler, Part::Files, Part::Messages] {
        outcomes.push(part.migrate(client, with_rules).await.map_err(failure)?);
    }
    let files = FileSystem::new(client.clone());
    let user = NewUser::named(FILE_SYSTEM_USER);
    files.create_user(user).await.map_err(failure)?;
    Ok(outcomes)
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
