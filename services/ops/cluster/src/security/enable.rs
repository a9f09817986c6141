//! `up --secure` on a cluster that was created without it.

use std::fs;

use dbos_operation::{Failure, Result};
use kernel_api::NodeConfig;

use super::files::create;
use crate::home::{ClusterSpec, replace_file};
use crate::settings::with_settings;
use crate::{background, dashboard, node_failure, process};

/// Makes a stopped cluster secure.
///
/// The description is written last. After a crash it disagrees with the nodes' files, which keeps
/// the cluster from starting until the command is repeated.
pub fn enable(spec: &ClusterSpec) -> Result<ClusterSpec> {
    let runs = |node: &u16| process::running(spec, *node).is_some();
    if spec.ids().iter().any(runs) {
        return Err(Failure::new(format!(
            "cluster {:?} is running, and cannot switch to --secure while it does",
            spec.name
        ))
        .hint(format!(
            "stop it with `dbos down{}` and repeat this command",
            spec.name_flag()
        )));
    }
    // Processes that outlived the nodes would keep connecting without a login.
    dashboard::stop(spec)?;
    background::stop(spec)?;
    let secure = ClusterSpec {
        secure: true,
        ..spec.clone()
    };
    let mut files = Vec::new();
    for node in secure.configured_nodes() {
        let path = secure.config_path(node);
        secure.check_fixed_settings(node, &secure.load_config(node)?)?;
        let text = fs::read_to_string(&path)?;
        let mut config = NodeConfig::from_toml(&text).map_err(node_failure)?;
        config.tls_dir = secure.node_tls_dir(node);
        files.push((path, with_settings(&text, &config, &["tls_dir"])));
    }
    create(&secure)?;
    for (path, text) in files {
        replace_file(&path, &text)?;
    }
    secure.save_description()?;
    Ok(secure)
}
