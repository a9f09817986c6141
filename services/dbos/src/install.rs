//! Brings the three services and provenance up to date, for `dbos up` and `dbos install`.

mod capture;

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
    /// Print one line of JSON: services, each with name, installed and access_rules; and
    /// provenance, with installed and capture_started, or null on PostgreSQL
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

/// What [`migrate_services`] did for one service.
struct Outcome {
    service: &'static str,
    /// True if a migration ran, or a procedure or a rule had to be created.
    installed: bool,
    has_access_rules: bool,
}

impl Outcome {
    fn to_json(&self) -> Value {
        json!({
            "name": self.service,
            "installed": self.installed,
            "access_rules": self.has_access_rules,
        })
    }
}

/// What [`migrate_services`] did.
pub struct Installation {
    services: Vec<Outcome>,
    provenance: Option<capture::Provenance>,
}

impl Installation {
    /// Adds its fields to a JSON object.
    pub fn add_to(&self, report: &mut Value) {
        report["services"] = self.services.iter().map(Outcome::to_json).collect();
        report["provenance"] = json!(self.provenance.map(|done| {
            json!({"installed": done.installed, "capture_started": done.capture_started})
        }));
    }

    /// One line about all services, and one more if capture has just been turned on.
    pub fn summary(&self) -> String {
        let describe = |outcome: &Outcome| match outcome.installed {
            true => format!("{} (installed now)", outcome.service),
            false => outcome.service.to_owned(),
        };
        let services: Vec<String> = self.services.iter().map(describe).collect();
        let rules = match self.services.iter().all(|outcome| outcome.has_access_rules) {
            true => ", with access rules",
            false => "",
        };
        let capture = match self.provenance.is_some_and(|done| done.capture_started) {
            true => "\nprovenance: capture is now on for jobs, files and queues",
            false => "",
        };
        format!("services: {}{rules}{capture}", services.join(", "))
    }
}

pub async fn run(args: InstallArgs) -> Result<()> {
    let client = service::client(&args.target).await?;
    let is_secure = ClusterSpec::of_target(&args.target)?.is_some_and(|spec| spec.secure);
    let progress = spinner("installing the services");
    let installation = migrate_services(&client, args.access_rules || is_secure).await?;
    progress.finish_and_clear();
    let mut report = json!({});
    installation.add_to(&mut report);
    match args.json {
        true => println!("{report}"),
        false => println!("{}", installation.summary()),
    }
    Ok(())
}

/// Applies the pending migrations, and creates the file system's default user. A service that has
/// access rules keeps them, whatever `with_rules` says.
pub async fn migrate_services(client: &Client, with_rules: bool) -> Result<Installation> {
    let mut outcomes = Vec::new();
    for part in [Part::Scheduler, Part::Files, Part::Messages] {
        outcomes.push(part.migrate(client, with_rules).await.map_err(failure)?);
    }
    let files = FileSystem::new(client.clone());
    let user = NewUser::named(FILE_SYSTEM_USER);
    files.create_user(user).await.map_err(failure)?;
    Ok(Installation {
        services: outcomes,
        provenance: capture::install(client).await.map_err(failure)?,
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
