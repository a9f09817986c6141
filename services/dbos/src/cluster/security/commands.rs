//! `cluster cert issue` and `cluster cert rotate`.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use clap::Subcommand;
use humantime::format_rfc3339_seconds;
use serde_json::json;

use super::authority::Authority;
use super::files::{self, AUTHORITY, Credentials, NEXT_AUTHORITY, ROOTS, write_private};
use crate::cluster::args::Name;
use crate::cluster::commands::to_change;
use crate::cluster::home::ClusterSpec;
use crate::cluster::process;
use crate::exit::{Failure, Result};
use crate::output::spinner;
use crate::times::lifetime;
use crate::{db, escape};

/// A node notices changed files within this time.
const RELOAD: Duration = Duration::from_secs(2);
const RELOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// Ten years of 365.25 days, which is what `10y` stands for.
const LIFETIME_MAX: Duration = Duration::from_secs(315_576_000);
const CAN_LOG_IN: &str = "SELECT rolcanlogin FROM pg_catalog.pg_roles WHERE rolname::text = $1";

#[derive(Subcommand)]
pub enum CertCommand {
    /// Write a certificate that logs in as a role, and print a URL that uses it
    Issue {
        /// A role that exists and may log in
        role: String,
        /// The directory for ROLE.pem and ca.crt; it is created if needed [default: ./dbos-ROLE]
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
        /// How long the certificate is valid, up to 10 years
        #[arg(long, value_name = "DURATION", default_value = "90d",
              value_parser = |text: &str| lifetime(text, LIFETIME_MAX))]
        valid: Duration,
        /// Print one line of JSON: role, url, certificate, authority and expires
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        name: Name,
    },
    /// Give this machine's nodes, workers and administrator new keys, without a restart
    Rotate {
        /// Replace the authority too. This revokes every certificate that it has issued
        #[arg(long)]
        authority: bool,
        /// Print one line of JSON: expires and authority_replaced
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        name: Name,
    },
}

pub async fn run(command: CertCommand) -> Result<()> {
    match command {
        CertCommand::Issue {
            role,
            out,
            valid,
            json,
            name,
        } => {
            let spec = ClusterSpec::existing(&name.name)?;
            check_secure(&spec)?;
            check_role(&spec, &role).await?;
            let default = || format!("dbos-{}", dbos_client::url_encode(&role)).into();
            let out = std::path::absolute(out.unwrap_or_else(default))?;
            issue(&spec, role, out, valid, json)
        }
        CertCommand::Rotate {
            authority,
            json,
            name,
        } => {
            let (spec, _lock) = to_change(&name).await?;
            check_secure(&spec)?;
            rotate(&spec, authority, json).await
        }
    }
}

fn check_secure(spec: &ClusterSpec) -> Result<()> {
    if spec.secure {
        return Ok(());
    }
    let (name, flag) = (&spec.name, spec.name_flag());
    Err(
        Failure::new(format!("cluster {name:?} has no certificates")).hint(format!(
            "`dbos down{flag}` and then `dbos up{flag} --secure` make it secure"
        )),
    )
}

async fn check_role(spec: &ClusterSpec, role: &str) -> Result<()> {
    let client = db::connect_to(&spec.target()).await?;
    let row = client.query_opt(CAN_LOG_IN, &[&role]).await;
    let can_log_in = row.and_then(|row| row.map(|row| row.try_get::<_, bool>(0)).transpose());
    match can_log_in.map_err(|error| db::failure(&error))? {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::new(format!("the role {role:?} may not log in"))
            .hint("allow it with ALTER ROLE ... LOGIN")),
        None => Err(Failure::not_found(format!("there is no role {role:?}"))
            .hint("create it with CREATE USER")),
    }
}

fn issue(
    spec: &ClusterSpec,
    role: String,
    out: PathBuf,
    valid: Duration,
    json: bool,
) -> Result<()> {
    let inside = |out: PathBuf| Some(out.starts_with(spec.data.canonicalize().ok()?));
    if out.canonicalize().ok().and_then(inside) == Some(true) {
        return Err(Failure::usage(
            "--out is inside the cluster's directory, where it could replace the cluster's keys",
        ));
    }
    let pem = files::authority(spec)?.issue_user(&role, valid)?;
    let credentials = Credentials {
        identity: out.join(files::file_name(&role)),
        roots: out.join(ROOTS),
        role,
    };
    write_private(&credentials.roots, &files::roots(spec)?)?;
    write_private(&credentials.identity, &pem)?;
    let node = process::active_nodes(spec).first().copied();
    let url = credentials.url(&spec.host_and_port(node.unwrap_or(spec.first_node())));
    let expires = format_rfc3339_seconds(SystemTime::now() + valid).to_string();
    if json {
        let report = json!({
            "role": credentials.role,
            "url": url,
            "certificate": credentials.identity.to_string_lossy(),
            "authority": credentials.roots.to_string_lossy(),
            "expires": expires,
        });
        println!("{report}");
    } else {
        println!("wrote {}", escape::path(&credentials.identity));
        println!("it is valid until {expires}, and logs in with this URL:\n{url}");
    }
    Ok(())
}

async fn rotate(spec: &ClusterSpec, with_authority: bool, json: bool) -> Result<()> {
    match with_authority {
        true => replace_authority(spec).await?,
        false => files::renew(spec, &files::authority(spec)?)?,
    }
    let expires = files::expiry(spec).map(|end| format_rfc3339_seconds(end).to_string());
    if json {
        let report = json!({"expires": expires, "authority_replaced": with_authority});
        println!("{report}");
        return Ok(());
    }
    let expires = expires.unwrap_or_default();
    println!("the new certificates are valid until {expires}; nodes load them within {RELOAD:?}");
    if with_authority {
        println!(
            "all earlier certificates are revoked: issue new ones, and hand out the new ca.crt"
        );
    }
    Ok(())
}

/// At every step each node trusts the certificates that the others present. A repeated command
/// therefore continues an interrupted one.
async fn replace_authority(spec: &ClusterSpec) -> Result<()> {
    if spec.machine.is_some() {
        return Err(Failure::new(
            "the authority of a cluster on several machines cannot be replaced",
        )
        .hint("without --authority, this machine gets new certificates"));
    }
    let progress = spinner("waiting for the nodes to trust the new authority");
    let (directory, next_path) = (spec.tls_dir(), spec.tls_dir().join(NEXT_AUTHORITY));
    let next = files::load(spec, NEXT_AUTHORITY)?.map_or_else(Authority::generate, Ok)?;
    write_private(&next_path, &next.to_pem())?;
    files::write_roots(spec)?;
    let scratch = tempfile::tempdir_in(&directory)?;
    let mut probe = Credentials::administrator(spec);
    probe.identity = scratch.path().join("probe.pem");
    let pem = next.issue_user(&probe.role, Duration::from_secs(86_400))?;
    write_private(&probe.identity, &pem)?;
    wait_until_accepted(spec, &probe).await?;

    progress.set_message("waiting for the nodes to present their new certificates");
    files::renew(spec, &next)?;
    probe.roots = scratch.path().join(ROOTS);
    write_private(&probe.roots, next.certificate())?;
    wait_until_accepted(spec, &probe).await?;

    std::fs::rename(next_path, directory.join(AUTHORITY))?;
    files::write_roots(spec)?;
    progress.finish_and_clear();
    Ok(())
}

/// Returns when `probe` can log in at every running node.
async fn wait_until_accepted(spec: &ClusterSpec, probe: &Credentials) -> Result<()> {
    let deadline = Instant::now() + RELOAD_TIMEOUT;
    for node in process::active_nodes(spec) {
        while let Err(failure) = db::connect(&[probe.url(&spec.host_and_port(node))]).await {
            if Instant::now() > deadline {
                return Err(failure.hint(format!(
                    "node {node} has not loaded its new files: see its log, and repeat this command"
                )));
            }
            tokio::time::sleep(RELOAD / 4).await;
        }
    }
    Ok(())
}
