//! Which nodes `up` starts. A node that cannot start stays down, if the others can do without it.

use dbos_operation::{Failure, Result};

use crate::home::ClusterSpec;
use crate::ports::check_ports;
use crate::process;

/// The nodes that do not run and can start. It reports the others, and fails if the cluster needs them.
pub(crate) fn nodes(spec: &ClusterSpec) -> Result<Vec<u16>> {
    let mut usable = nodes_with_data(spec)?;
    let mut startable = Vec::new();
    let mut obstacles = Vec::new();
    for node in usable.clone() {
        if process::running(spec, node).is_some() {
            continue;
        }
        let checked = spec.check_startable(node);
        match checked.and_then(|()| check_ports(spec, &[node])) {
            Ok(()) => startable.push(node),
            Err(failure) => {
                usable.retain(|other| *other != node);
                obstacles.push(failure);
            }
        }
    }
    if !obstacles.is_empty() && !spec.have_majority(&usable) {
        return Err(obstacles.remove(0));
    }
    if !startable.is_empty() {
        spec.check_runs_beside(spec.ids())?;
    }
    obstacles.into_iter().for_each(report_not_started);
    Ok(startable)
}

fn nodes_with_data(spec: &ClusterSpec) -> Result<Vec<u16>> {
    let mut whole = Vec::new();
    let mut lost = Vec::new();
    for node in spec.ids() {
        match spec.check_data(node) {
            Ok(()) => whole.push(node),
            Err(failure) if spec.machine.is_some() => {
                return Err(failure.hint(format!(
                    "if its disk is not mounted, mount it. If the data is lost, run `dbos cluster \
                     destroy{}` here, join again on another port, and remove node {node}. If most machines \
                     are lost, or a recovery was interrupted, run `dbos cluster recover` on the survivor",
                    spec.name_flag()
                )));
            }
            Err(failure) => lost.push((node, failure)),
        }
    }
    if !lost.is_empty() && !spec.have_majority(&whole) {
        let folder = |(node, _): &(u16, _)| spec.data_dir(*node).display().to_string();
        let folders: Vec<String> = lost.iter().map(folder).collect();
        return Err(majority_lost(spec, &folders.join(", "), &whole));
    }
    for (_, failure) in lost {
        report_not_started(failure);
    }
    Ok(whole)
}

fn report_not_started(mut failure: Failure) {
    failure.message.insert_str(0, "not started: ");
    failure.report();
}

fn majority_lost(spec: &ClusterSpec, folders: &str, survivors: &[u16]) -> Failure {
    let folder = |node: &u16| spec.data_dir(*node).display().to_string();
    let remains = if crate::recover::is_interrupted(spec) {
        format!(
            "A recovery was interrupted: `dbos cluster recover{}` finishes it",
            spec.name_flag()
        )
    } else if survivors.is_empty() {
        format!(
            "No node has data left, and `dbos cluster destroy --name {}` removes the rest",
            spec.name
        )
    } else {
        let kept: Vec<String> = survivors.iter().map(folder).collect();
        format!(
            "Keep {}: it may hold the only copy of what was written since the last backup. \
             `dbos cluster recover{}` makes a working cluster from it, without a backup",
            kept.join(", "),
            spec.name_flag()
        )
    };
    Failure::new(format!(
        "no node was started: the data in {folders} is missing, and it held the majority of a partition's replicas"
    ))
    .hint(format!(
        "if a disk is not mounted, mount it and repeat this command. If the data is lost, \
         restore a backup into a new cluster with `dbos cluster up --name \
         NEW` and `dbos backup restore DIRECTORY --name NEW`. {remains}"
    ))
}
