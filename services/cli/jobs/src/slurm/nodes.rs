//! The names of nodes in options and operands.
//!
//! The commands know a node by its worker's name. A job's variables have host names or addresses
//! instead, because programs connect to those. Inside a job, these stand for its workers too.

use dbos_operation::{Failure, Result};
use scheduler::jobs::spec::sbatch::{Options, hostlist};
use scheduler::jobs::variables::GANG_WORKERS;

use super::cluster::Cluster;
use super::variable;

/// The workers' names for a list such as `node-[1-3]`.
pub fn workers(list: &str) -> Result<Vec<String>> {
    let hosts = variable("SLURM_JOB_NODELIST").and_then(|hosts| hostlist::expand(&hosts).ok());
    let hosts = hosts.unwrap_or_default();
    let workers = variable(GANG_WORKERS).unwrap_or_default();
    let mut names = Vec::new();
    for name in hostlist::expand(list).map_err(Failure::new)? {
        let pairs = hosts.iter().zip(workers.split_terminator(','));
        let known = names.len();
        names.extend(
            pairs
                .filter(|pair| *pair.0 == name)
                .map(|pair| pair.1.to_owned()),
        );
        if names.len() == known {
            names.push(name);
        }
    }
    Ok(names)
}

/// Puts workers' names into `--nodelist` and `--exclude`. As in Slurm, it refuses to exclude a node
/// that does not exist. Before the first worker has joined, any name may be right.
pub fn name_workers(cluster: &Cluster, options: &mut Options) -> Result<()> {
    for option in ["nodelist", "exclude"] {
        // The parser of the options reports a malformed list.
        let Some(Ok(names)) = options.get(option).map(workers) else {
            continue;
        };
        let is_unknown = |name: &&String| cluster.workers.iter().all(|node| node.name != **name);
        if option == "exclude"
            && !cluster.workers.is_empty()
            && let Some(name) = names.iter().find(is_unknown)
        {
            let message = format!("Invalid node name specified: {name}");
            return Err(Failure::new(message).hint("`sinfo -N` lists the nodes"));
        }
        options.set(option, names.join(","));
    }
    Ok(())
}
