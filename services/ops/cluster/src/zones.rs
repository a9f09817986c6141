//! `--zone`: the zones of the nodes, which may change between starts.

use std::fs;

use dbos_operation::{Failure, Result};
use kernel_api::NodeConfig;

use crate::home::{ClusterSpec, replace_file};
use crate::node_failure;
use crate::settings::with_settings;

/// Fails for an invalid name, and for more zones than `nodes`.
pub fn check(zones: &[String], nodes: usize) -> Result<()> {
    if zones.len() > nodes {
        return Err(Failure::usage(format!(
            "--zone names {} zones for {nodes} nodes",
            zones.len()
        )));
    }
    let checked = zones
        .iter()
        .try_for_each(|zone| NodeConfig::validate_zone(zone));
    checked.map_err(|error| Failure::usage(error.message().to_owned()))
}

/// Gives the nodes these zones in turn. A node whose zone changes must be stopped.
pub fn set(spec: &ClusterSpec, nodes: &[u16], zones: &[String]) -> Result<()> {
    let mut files = Vec::new();
    for (&node, zone) in nodes.iter().zip(zones.iter().cycle()) {
        let path = spec.config_path(node);
        if !path.exists() || spec.load_config(node)?.zone == *zone {
            continue;
        }
        spec.check_stopped(node, &format!("node {node} is not in zone {zone:?}"))?;
        let text = fs::read_to_string(&path)?;
        let config = NodeConfig {
            zone: zone.clone(),
            ..NodeConfig::from_toml(&text).map_err(node_failure)?
        };
        files.push((path, with_settings(&text, &config, &["zone"])));
    }
    files
        .iter()
        .try_for_each(|(path, text)| replace_file(path, text))
}
