//! `--allow-local-users`: whether a cluster without logins admits the machine's other Unix users.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use dbos_operation::{Failure, Result, notify};
use kernel_api::NodeConfig;

use crate::home::{ClusterSpec, PEER_PORTS, replace_file};
use crate::node_failure;
use crate::settings::with_settings;
use crate::up::UpOptions;

impl ClusterSpec {
    /// True if any node admits every Unix user.
    pub fn admits_local_users(&self) -> bool {
        let admits = |node| (self.load_config(node)).is_ok_and(|c| c.admits_local_users());
        self.ids().into_iter().any(admits)
    }

    /// Keeps this process from connecting to another Unix user who has taken a node's port.
    pub(crate) fn reserve_ports(&self) {
        if self.secure || self.admits_local_users() {
            return;
        }
        if let Ok(directory) = fs::metadata(&self.data) {
            let ports = self.port..self.port.saturating_add(PEER_PORTS);
            dbos_client::reserve_ports(ports, directory.uid());
        }
    }
}

/// Gives the cluster's directory mode 0700.
pub fn close_directory(spec: &ClusterSpec) {
    // It fails for a directory of another user, and on some file systems.
    if let Err(error) = fs::set_permissions(&spec.data, fs::Permissions::from_mode(0o700)) {
        let data = spec.data.display();
        notify(format!(
            "warning: cannot close {data} to other users: {error}"
        ));
    }
}

/// Closes a directory that everyone may enter, unless the cluster admits everyone.
pub fn close_unless_open(spec: &ClusterSpec) {
    let is_public = |data: fs::Metadata| data.permissions().mode() & 0o007 != 0;
    if fs::metadata(&spec.data).is_ok_and(is_public) && !spec.admits_local_users() {
        close_directory(spec);
    }
}

/// Writes `allow_local_users` into the files of the nodes that differ, which must be stopped.
pub fn set(spec: &ClusterSpec, allow: bool) -> Result<()> {
    if spec.secure && allow {
        return Err(
            Failure::usage("a secure cluster requires a login of every user").hint(
                "omit --allow-local-users, and run `dbos cluster cert issue ROLE` for each user",
            ),
        );
    }
    let mut files = Vec::new();
    for node in spec.configured_nodes() {
        let loaded = spec.load_config(node)?;
        if loaded.admits_local_users() == allow {
            continue;
        }
        let difference = format!("--allow-local-users is {}, not {allow}", !allow);
        spec.check_stopped(node, &difference)?;
        let text = fs::read_to_string(spec.config_path(node))?;
        let config = NodeConfig {
            allow_local_users: Some(allow),
            ..NodeConfig::from_toml(&text).map_err(node_failure)?
        };
        files.push((node, with_settings(&text, &config, &["allow_local_users"])));
    }
    files
        .iter()
        .try_for_each(|(node, text)| replace_file(&spec.config_path(*node), text))
}

/// Warns about an open cluster, unless this command has asked for one.
pub fn warn_if_open(spec: &ClusterSpec, options: &UpOptions) {
    if options.allow_local_users.is_none() && spec.admits_local_users() {
        let flag = spec.name_flag();
        notify(format!(
            "warning: every Unix user of this machine can read and change this cluster's data, and \
             run commands as you. To admit only yourself and root, run `dbos down{flag}` and \
             `dbos up{flag} --allow-local-users=false`"
        ));
    }
}
