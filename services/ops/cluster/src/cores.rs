//! `--cores`: the number of event loops, which may change between starts.

use std::fs;

use dbos_operation::Result;
use kernel_api::NodeConfig;

use crate::home::{ClusterSpec, replace_file};
use crate::node_failure;
use crate::settings::with_settings;

/// Writes `cores` into the files of all nodes. A node whose value changes must be stopped.
pub fn set(spec: &ClusterSpec, cores: u32) -> Result<()> {
    let mut files = Vec::new();
    for node in spec.configured_nodes() {
        let configured = spec.load_config(node)?.cores;
        if configured == cores {
            continue;
        }
        let difference = format!("--cores is {configured}, not {cores}");
        spec.check_stopped(node, &difference)?;
        let text = fs::read_to_string(spec.config_path(node))?;
        let config = NodeConfig {
            cores,
            ..NodeConfig::from_toml(&text).map_err(node_failure)?
        };
        files.push((node, with_settings(&text, &config, &["cores"])));
    }
    files
        .iter()
        .try_for_each(|(node, text)| replace_file(&spec.config_path(*node), text))
}
