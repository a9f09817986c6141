//! Creates a cluster that other machines can join, and manages its join tokens.

use std::time::{Duration, SystemTime};

use dbos_operation::{Failure, Result, db};

use super::{Address, invitation};
use crate::home::{ClusterSpec, check_name};
use crate::lock::Lock;
use crate::up::{self, UpOptions};

/// What a new machine needs to join.
pub struct Invite {
    /// It grants full control of the cluster until it expires.
    pub token: String,
    pub expires: SystemTime,
    /// This machine's address.
    pub address: String,
}

/// Creates a secure cluster with one node at `listen`, whatever `options` says about these.
/// Repeating it starts the node if that is stopped.
pub async fn init(listen: &Address, options: UpOptions) -> Result<ClusterSpec> {
    check_name(&options.name)?;
    if let Some(replicas) = options.replicas.filter(|n| ![1, 3, 5].contains(n)) {
        return Err(Failure::usage(format!(
            "--replicas {replicas}: use 1, 3 or 5"
        )));
    }
    let options = UpOptions {
        nodes: Some(1),
        port: listen.port,
        secure: true,
        machine: Some(listen.machine()?),
        ..options
    };
    let _lock = Lock::take_starting_nodes(&options.name).await?;
    ClusterSpec::remove_unfinished(&options.name, up::data_directory(&options)?)?;
    Ok(up::up_locked(&options).await?.spec)
}

fn check_joinable(spec: &ClusterSpec) -> Result<()> {
    if spec.machine.is_some() {
        return Ok(());
    }
    let message = format!("cluster {:?} is local to this machine", spec.name);
    Err(Failure::new(message)
        .hint("`dbos cluster init --listen ADDRESS` creates one that others can join"))
}

/// Creates a token that is valid for `lifetime`.
pub async fn invite(spec: &ClusterSpec, lifetime: Duration) -> Result<Invite> {
    check_joinable(spec)?;
    let token = invitation::create(spec, lifetime).await?;
    Ok(Invite {
        token: token.encode(),
        expires: token.expires(),
        address: spec.host_and_port(spec.first_node()),
    })
}

/// Revokes all tokens, and returns the number of those that had not expired.
pub async fn revoke_tokens(spec: &ClusterSpec) -> Result<u64> {
    check_joinable(spec)?;
    let client = db::connect_to(&spec.target()).await?;
    invitation::withdraw(&client, false).await?;
    invitation::withdraw(&client, true).await
}
