//! `--cores`: the number of event loops, which may change between starts.

use std::fs;

use dbos_operation::{Failure, Result};
use kernel_api::NodeConfig;

use crate::home::{ClusterSpec, replace_file};
use crate::settings::with_settings;
use crate::{node_failure, process};

/// Writes `cores` into the files of all nodes. A node whose value changes must be stopped.
pub fn set(spec: &ClusterSpec, cores: u32) -> Result<()> {
    let mut files = Vec::new();
    // A node that has lost its disk stays down, and has no file to change.
    for node in (spec.ids().into_iter()).filter(|node| spec.config_path(*node).exists()) {
        let configured = spec.load_config(node)?.cores;
        if configured == cores {
            continue;
        }
        if process::running(spec, node).is_some() {
            return Err(Failure::new(format!(
                "cluster {:?} is running with other settings: --cores is {configured}, not {cores}",
                spec.name
            ))
            .hint(format!(
                "to change it, stop the cluster with `dbos down{}` and repeat this command",
                spec.name_flag()
            )));
        }
        let text = fs::read_to_string(spec.config_path(node))?;
        let config = NodeConfig {
            cores,
            ..NodeConfig::from_toml(&text).map_err(node_failure)?
        };
        files.push((node, with_settings(&text, &config, &["cores"])));
    }
    (files.iter()).try_for_each(|(node, text)| replace_file(&spec.config_path(*node), text))
}
