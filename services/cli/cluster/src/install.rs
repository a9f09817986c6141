//! `dbos install`, and the report of an installation.

use clap::Args;
use cli_console::TargetArgs;
use cli_console::output::spinner;
use dbos_cluster::install::{Installation, Outcome, client_options, migrate_services};
use dbos_operation::{Result, service};
use serde_json::{Value, json};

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

/// Adds the installation's fields to a JSON object.
pub fn add_to(installation: &Installation, report: &mut Value) {
    let describe = |outcome: &Outcome| {
        json!({
            "name": outcome.service,
            "installed": outcome.installed,
            "access_rules": outcome.has_access_rules,
        })
    };
    report["services"] = installation.services.iter().map(describe).collect();
    report["provenance"] = json!(installation.provenance.map(|done| {
        json!({"installed": done.installed, "capture_started": done.capture_started})
    }));
}

/// One line about all services, and one more if capture has just been turned on.
pub fn summary(installation: &Installation) -> String {
    let describe = |outcome: &Outcome| match outcome.installed {
        true => format!("{} (installed now)", outcome.service),
        false => outcome.service.to_owned(),
    };
    let services: Vec<String> = installation.services.iter().map(describe).collect();
    let rules = match installation
        .services
        .iter()
        .all(|outcome| outcome.has_access_rules)
    {
        true => ", with access rules",
        false => "",
    };
    let capture = match installation
        .provenance
        .is_some_and(|done| done.capture_started)
    {
        true => "\nprovenance: capture is now on for jobs, files and queues",
        false => "",
    };
    format!("services: {}{rules}{capture}", services.join(", "))
}

pub async fn run(args: InstallArgs) -> Result<()> {
    let client = service::client_with(&args.target, client_options()).await?;
    let is_secure = args.target.cluster()?.is_some_and(|spec| spec.secure);
    let progress = spinner("installing the services");
    let installation = migrate_services(&client, args.access_rules || is_secure).await?;
    progress.finish_and_clear();
    let mut report = json!({});
    add_to(&installation, &mut report);
    match args.json {
        true => println!("{report}"),
        false => println!("{}", summary(&installation)),
    }
    Ok(())
}
