//! Issues users' certificates, and replaces the cluster's own.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use dbos_operation::{Failure, Progress, Result, db};

use super::authority::Authority;
use super::files::{self, AUTHORITY, Credentials, NEXT_AUTHORITY, ROOTS, write_private};
use crate::home::ClusterSpec;
use crate::process;

/// A node notices changed files within this time.
pub const RELOAD: Duration = Duration::from_secs(2);
const RELOAD_TIMEOUT: Duration = Duration::from_secs(60);
const CAN_LOG_IN: &str = "SELECT rolcanlogin FROM pg_catalog.pg_roles WHERE rolname::text = $1";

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
    let row = client.query_opt(CAN_LOG_IN, &[&role]).await?;
    match row.map(|row| row.try_get(0)).transpose()? {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::new(format!("the role {role:?} may not log in"))
            .hint("allow it with ALTER ROLE ... LOGIN")),
        None => Err(Failure::not_found(format!("there is no role {role:?}"))
            .hint("create it with CREATE USER")),
    }
}

/// A user's certificate.
pub struct Issued {
    pub credentials: Credentials,
    /// A URL that logs in with it.
    pub url: String,
    pub expires: SystemTime,
}

/// Writes a certificate of `role`, and the authority's, into the directory `out`.
pub async fn issue(
    spec: &ClusterSpec,
    role: String,
    out: &Path,
    valid: Duration,
) -> Result<Issued> {
    check_secure(spec)?;
    check_role(spec, &role).await?;
    let out = std::path::absolute(out)?;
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
    Ok(Issued {
        credentials,
        url,
        expires: SystemTime::now() + valid,
    })
}

/// Gives this machine's nodes, workers and administrator new keys, and returns when they expire.
/// Replacing the authority revokes every certificate that it has issued.
pub async fn rotate(name: &str, with_authority: bool) -> Result<Option<SystemTime>> {
    let (spec, _lock) = ClusterSpec::locked(name).await?;
    check_secure(&spec)?;
    if with_authority {
        replace_authority(&spec).await?;
    } else {
        files::renew(&spec, &files::authority(&spec)?)?;
    }
    Ok(files::expiry(&spec))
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
    let progress = Progress::start("waiting for the nodes to trust the new authority");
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

    progress.update("waiting for the nodes to present their new certificates");
    files::renew(spec, &next)?;
    probe.roots = scratch.path().join(ROOTS);
    write_private(&probe.roots, next.certificate())?;
    wait_until_accepted(spec, &probe).await?;

    std::fs::rename(next_path, directory.join(AUTHORITY))?;
    files::write_roots(spec)?;
    progress.finish();
    Ok(())
}

/// Returns when `probe` can log in at every running node.
async fn wait_until_accepted(spec: &ClusterSpec, probe: &Credentials) -> Result<()> {
    let deadline = Instant::now() + RELOAD_TIMEOUT;
    for node in process::active_nodes(spec) {
        while let Err(failure) = db::connect(&[probe.command_url(&spec.host_and_port(node))]).await
        {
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
