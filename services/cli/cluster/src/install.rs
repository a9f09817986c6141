//! `dbos install`, and the report of an installation.

use clap::{Args, ValueEnum};
use cli_console::output::spinner;
use cli_console::{TargetArgs, block_on};
use dbos_client::Client;
use dbos_cluster::install::{self, Installation, Outcome, Part, Request, Scope};
use dbos_operation::{Failure, Result, service};
use dbos_text::escape;
use serde_json::{Value, json};

use crate::BranchFlag;

#[derive(Args)]
pub struct InstallArgs {
    /// Also replace the services' procedures with the originals, which undoes your changes to them
    #[arg(long)]
    restore_procedures: bool,
    /// Install only this part, and turn no capture on
    #[arg(long, value_name = "PART")]
    only: Option<Only>,
    /// Also create this user of the file system. An ordinary role can create only the user that has
    /// its name, and installs nothing
    #[arg(long)]
    user: Option<String>,
    /// Also install the access rules, which needs a superuser. A secure local cluster always gets
    /// them. They cannot be removed
    #[arg(long)]
    access_rules: bool,
    /// Print one line of JSON: services, each with name, installed and access_rules;
    /// provenance, with installed and capture_started, or null; and with --user, user_created
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    branch: BranchFlag,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Clone, Copy, ValueEnum)]
enum Only {
    Scheduler,
    Files,
    Messages,
    Provenance,
}

impl Only {
    fn scope(self) -> Scope {
        match self {
            Self::Scheduler => Scope::Service(Part::Scheduler),
            Self::Files => Scope::Service(Part::Files),
            Self::Messages => Scope::Service(Part::Messages),
            Self::Provenance => Scope::Provenance,
        }
    }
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
    if let ([], Some(provenance)) = (&installation.services[..], installation.provenance) {
        let state = if provenance.installed {
            "installed now"
        } else {
            "up to date"
        };
        return format!("provenance: {state}");
    }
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

pub fn run(mut args: InstallArgs) -> Result<()> {
    if args.access_rules && matches!(args.only, Some(Only::Provenance)) {
        let failure = Failure::usage("provenance has no access rules");
        return Err(failure.hint("leave out --only or --access-rules"));
    }
    std::mem::take(&mut args.branch).enter(&mut args.target)?;
    block_on(install_and_report(&args))
}

async fn install_and_report(args: &InstallArgs) -> Result<()> {
    let client = service::client_with(&args.target, install::client_options()).await?;
    let mut report = json!({"services": [], "provenance": null});
    let mut lines = Vec::new();
    if !creates_only_a_user(&client, args).await? {
        let is_secure = args.target.cluster()?.is_some_and(|spec| spec.secure);
        let request = Request {
            scope: args.only.map_or(Scope::All, Only::scope),
            with_rules: args.access_rules || is_secure,
            restores_procedures: args.restore_procedures,
        };
        let progress = spinner("installing the services");
        let installation = install::run(&client, request).await?;
        progress.finish_and_clear();
        add_to(&installation, &mut report);
        lines.push(summary(&installation));
        if args.restore_procedures {
            lines.push("procedures: restored".to_owned());
        }
    }
    if let Some(user) = &args.user {
        let is_created = install::create_user(&client, user).await?;
        report["user_created"] = json!(is_created);
        let state = if is_created {
            "created"
        } else {
            "already exists"
        };
        lines.push(format!("user {} {state}", escape::line(user)));
    }
    if args.json {
        println!("{report}");
    } else {
        println!("{}", lines.join("\n"));
    }
    Ok(())
}

/// An ordinary role may not change the services, and nobody may in a branch. A command that asks
/// for more than a user gets the server's refusal.
async fn creates_only_a_user(client: &Client, args: &InstallArgs) -> Result<bool> {
    if args.user.is_none() || args.access_rules || args.restore_procedures {
        return Ok(false);
    }
    Ok(args.target.branch.is_some() || install::is_restricted(client).await?)
}
