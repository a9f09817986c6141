//! Turns the survivors of a lost majority into a cluster of one node.
//!
//! The new data directory is built in `node-N/recovering`. Nothing else changes until the original
//! moves there. Each later step can be repeated, and the last one renames that directory, which
//! by then holds the originals.

use std::fs::{self, File};
use std::net::TcpStream;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dbos_operation::{Failure, Progress, Result, cannot};
use kernel_api::{BEFORE_RECOVERY, NodeAddress, NodeConfig, RECOVERING};
use serde::{Deserialize, Serialize};

use crate::home::replace_file;
use crate::lock::Lock;
use crate::up::{UpOptions, up_locked};
use crate::{ClusterSpec, node_failure, process};

const PLAN: &str = "plan.json";
const NEW_DATA: &str = "new";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// What a recovery needs of the kernel, which alone reads replicas.
pub trait Replicas {
    /// The cluster's nodes. Fails if the survivors lack a partition, or `are_running` with a majority.
    fn check(
        &self,
        survivors: &[NodeConfig],
        are_running: bool,
    ) -> kernel_api::Result<Vec<NodeAddress>>;
    /// Creates `output`, the first survivor's new data directory, from copies in `scratch`. Fails if
    /// the replicas that open are a majority.
    fn build(
        &self,
        survivors: &[NodeConfig],
        scratch: &Path,
        output: &Path,
    ) -> kernel_api::Result<Vec<Partition>>;
}

/// What remains of a partition.
#[derive(Debug, Serialize, Deserialize)]
pub struct Partition {
    /// None for the system group.
    pub partition: Option<u32>,
    pub from_node: u64,
    /// A commit stamp. Later commits are lost.
    pub kept_until: u64,
    pub undone_keys: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Plan {
    /// The only node of the result.
    pub node: u16,
    /// The other nodes of this machine.
    pub removed: Vec<u16>,
    pub partitions: Vec<Partition>,
    /// Where the original directories are afterwards.
    pub originals: PathBuf,
}

/// Recovers and starts the cluster, or finishes an interrupted recovery.
/// A failure of `confirm` leaves the cluster as it is.
pub async fn recover(
    name: &str,
    replicas: &dyn Replicas,
    confirm: impl FnOnce(&Plan) -> Result<()>,
) -> Result<Plan> {
    let (mut spec, _lock) = ClusterSpec::locked(name).await?;
    let nodes_lock = Lock::nodes(name)?;
    let plan = match confirmed_plan(&spec)? {
        Some(plan) => plan,
        None => {
            let (node, survivors) = survivors(&spec, replicas)?;
            let work = spec.node_dir(node).join(RECOVERING);
            let built = build(&spec, node, &survivors, replicas);
            match built.and_then(|plan| confirm(&plan).map(|()| plan)) {
                Ok(plan) => {
                    replace_file(
                        &work.join(PLAN),
                        &serde_json::to_string(&plan).map_err(Failure::new)?,
                    )?;
                    File::open(&work)?.sync_all()?;
                    plan
                }
                unwanted => {
                    let _ = fs::remove_dir_all(&work);
                    return unwanted;
                }
            }
        }
    };
    switch(&mut spec, &plan)?;
    drop(nodes_lock);
    let options = UpOptions {
        name: name.to_owned(),
        ..UpOptions::default()
    };
    up_locked(&options).await?;
    crate::up::wait_serving(&spec).await?;
    rename(&spec.node_dir(plan.node).join(RECOVERING), &plan.originals)?;
    Ok(plan)
}

/// True if a recovery has set a node's data aside, and has not replaced it yet.
pub(crate) fn is_interrupted(spec: &ClusterSpec) -> bool {
    let mut works = spec
        .ids()
        .into_iter()
        .map(|node| spec.node_dir(node).join(RECOVERING));
    works.any(|work| work.join("data").exists() && work.join(NEW_DATA).exists())
}

/// The plan of an interrupted recovery that has begun to replace the data.
fn confirmed_plan(spec: &ClusterSpec) -> Result<Option<Plan>> {
    for node in spec.ids() {
        let work = spec.node_dir(node).join(RECOVERING);
        // Until the original moves, it may run and take writes, which would outdate the plan.
        if work.join("data").symlink_metadata().is_err() {
            continue;
        }
        let reading = format!("read {}", work.join(PLAN).display());
        let text = fs::read(work.join(PLAN)).map_err(cannot(&reading))?;
        let plan: Plan = serde_json::from_slice(&text).map_err(cannot(&reading))?;
        let has_grown = spec.ids().len() > 1 || !spec.others().is_empty();
        if work.join(NEW_DATA).exists() || !has_grown {
            return Ok(Some(plan));
        }
        rename(&work, &plan.originals)?;
    }
    Ok(None)
}

/// The node that stays, and the configurations of all nodes with data, if a recovery may begin.
fn survivors(spec: &ClusterSpec, replicas: &dyn Replicas) -> Result<(u16, Vec<NodeConfig>)> {
    let mut nodes = spec.ids();
    nodes.retain(|node| spec.data_dir(*node).join("NODE").exists());
    let running: Vec<u16> = process::active_nodes(spec);
    let configs: Vec<NodeConfig> = nodes
        .iter()
        .map(|node| spec.load_config(*node))
        .collect::<Result<_>>()?;
    let mut remote = replicas
        .check(&configs, nodes.iter().all(|node| running.contains(node)))
        .map_err(node_failure)?;
    remote.retain(|node| spec.machine.is_some() && node.id != u64::from(spec.first_node()));
    for other in remote {
        if TcpStream::connect_timeout(&other.peer, CONNECT_TIMEOUT).is_ok() {
            let (id, address) = (other.id, other.peer);
            return Err(
                Failure::new(format!("node {id} is alive at {address}")).hint(
                    "if a majority of the machines remains, run `dbos cluster up` on each. \
                 Otherwise run `dbos down` on each, and repeat this command on one",
                ),
            );
        }
    }
    check_stopped(spec)?;
    let node = *nodes
        .first()
        .ok_or_else(|| Failure::new("no node has data left"))?;
    let data = spec.data_dir(node);
    if data.symlink_metadata()?.dev() != spec.node_dir(node).metadata()?.dev() {
        return Err(Failure::new(format!(
            "{} is a mount point, and cannot be set aside",
            data.display()
        ))
        .hint("mount the disk elsewhere, and make this path a symbolic link to it"));
    }
    spec.check_startable(node)?;
    Ok((node, configs))
}

fn check_stopped(spec: &ClusterSpec) -> Result<()> {
    match spec
        .ids()
        .into_iter()
        .find(|node| process::running(spec, *node).is_some())
    {
        None => Ok(()),
        Some(node) => Err(
            Failure::new(format!("node {node} is running")).hint(format!(
                "run `dbos down{}` and repeat this command",
                spec.name_flag()
            )),
        ),
    }
}

fn build(
    spec: &ClusterSpec,
    node: u16,
    survivors: &[NodeConfig],
    replicas: &dyn Replicas,
) -> Result<Plan> {
    let _progress = Progress::start("copying and comparing the surviving replicas");
    let work = spec.node_dir(node).join(RECOVERING);
    if work.exists() {
        fs::remove_dir_all(&work).map_err(cannot(format!("remove {}", work.display())))?;
    }
    fs::DirBuilder::new()
        .mode(0o700)
        .create(&work)
        .map_err(cannot(format!("create {}", work.display())))?;
    let scratch = work.join("copies");
    let partitions = replicas
        .build(survivors, &scratch, &work.join(NEW_DATA))
        .map_err(node_failure)?;
    fs::remove_dir_all(&scratch)?;
    let numbered = |number: u32| work.with_file_name(format!("{BEFORE_RECOVERY}{number}"));
    let mut number = 1;
    while numbered(number).exists() {
        number += 1;
    }
    let removed = spec
        .ids()
        .into_iter()
        .filter(|other| *other != node)
        .collect();
    Ok(Plan {
        node,
        removed,
        partitions,
        originals: numbered(number),
    })
}

/// Between the two renames the node has no data, so that it cannot start.
fn switch(spec: &mut ClusterSpec, plan: &Plan) -> Result<()> {
    let (work, data) = (
        spec.node_dir(plan.node).join(RECOVERING),
        spec.data_dir(plan.node),
    );
    if !work.join(NEW_DATA).exists() {
        return Ok(());
    }
    check_stopped(spec)?;
    if work.join("data").symlink_metadata().is_err() {
        rename(&data, &work.join("data"))?;
    }
    for node in &plan.removed {
        if !spec.removed.contains(node) {
            spec.removed.push(*node);
        }
        // A directory that is missing, or on another file system, stays as it is.
        let _ = rename(&spec.node_dir(*node), &work.join(format!("node-{node}")));
    }
    spec.save_description()?;
    File::open(crate::home()?.join(&spec.name))?.sync_all()?;
    if spec.machine.is_some() {
        spec.save_others(&[])?;
    }
    rename(&work.join(NEW_DATA), &data)
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    let mut parents = [to, from].into_iter().filter_map(Path::parent);
    fs::rename(from, to)
        .and_then(|()| parents.try_for_each(|parent| File::open(parent)?.sync_all()))
        .map_err(cannot(format!(
            "rename {} to {}",
            from.display(),
            to.display()
        )))
}
