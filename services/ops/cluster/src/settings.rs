//! The nodes' `config.toml` files, which users edit, and their agreement with `cluster.toml`.

use std::fs;

use dbos_operation::{Failure, Result};
use kernel_api::protocol::VersionFile;
use kernel_api::{Durability, NodeConfig};

use crate::home::{ClusterSpec, NEW_NODE};
use crate::{node_failure, process};

/// File in a node's data directory that exists while the node runs with durability `memory`.
const MEMORY_MARK: &str = "OPEN";

impl ClusterSpec {
    /// Reads and validates a node's configuration file.
    pub fn load_config(&self, node: u16) -> Result<NodeConfig> {
        NodeConfig::load(&self.config_path(node)).map_err(node_failure)
    }

    /// The nodes that have a configuration file. A node that has lost its disk stays down, and has
    /// no file to change.
    pub(crate) fn configured_nodes(&self) -> impl Iterator<Item = u16> {
        let has_file = |node: &u16| self.config_path(*node).exists();
        self.ids().into_iter().filter(has_file)
    }

    /// Fails if the node runs, because `difference` needs a new start.
    pub(crate) fn check_stopped(&self, node: u16, difference: &str) -> Result<()> {
        if process::running(self, node).is_none() {
            return Ok(());
        }
        let (name, flag) = (&self.name, self.name_flag());
        let message = format!("cluster {name:?} is running with other settings: {difference}");
        Err(Failure::new(message).hint(format!(
            "to change it, stop the cluster with `dbos down{flag}` and repeat this command"
        )))
    }

    /// The durability that a node runs with, or that a stopped node will start with.
    pub fn node_durability(&self, node: u16) -> Durability {
        if process::running(self, node).is_none() {
            return self.configured_durability(node);
        }
        match self.data_dir(node).join(MEMORY_MARK).exists() {
            true => Durability::Memory,
            false => Durability::Fsync,
        }
    }

    fn configured_durability(&self, node: u16) -> Durability {
        let config = self.load_config(node);
        config.map_or(self.durability, |config| config.durability)
    }

    /// The weakest durability of any node, spelled as for `--durability`.
    pub fn durability(&self) -> String {
        let weakest = weakest(self.ids().into_iter().map(|n| self.node_durability(n)));
        format!("{weakest:?}").to_lowercase()
    }

    /// The weakest durability in the nodes' files, which applies from their next start.
    pub fn next_durability(&self) -> Durability {
        weakest(
            self.ids()
                .into_iter()
                .map(|n| self.configured_durability(n)),
        )
    }

    /// The configuration of a node that is added. It has the first other node's settings, except for
    /// its identity, paths and zone. Durability and admitted users follow from all other nodes.
    pub fn added_node_config(&self, node: u16) -> NodeConfig {
        let others = self.ids().into_iter().filter(|other| *other != node);
        let others: Vec<NodeConfig> = others.filter_map(|n| self.load_config(n).ok()).collect();
        let new = self.node_config(node);
        let Some(first) = others.first() else {
            return new;
        };
        let is_open = others.iter().all(NodeConfig::admits_local_users);
        NodeConfig {
            format: new.format,
            node_id: new.node_id,
            nodes: new.nodes,
            join: new.join,
            tls_dir: new.tls_dir,
            metrics_port: new.metrics_port,
            data_dir: new.data_dir,
            log_file: new.log_file,
            zone: new.zone,
            durability: weakest(others.iter().map(|other| other.durability)),
            allow_local_users: is_open.then_some(true),
            ..first.clone()
        }
    }

    /// Fails if the node could not start with its files as they are now.
    pub fn check_startable(&self, node: u16) -> Result<()> {
        self.check_data(node)?;
        let config = self.load_config(node)?;
        self.check_node_agrees(node, &config)?;
        let path = self.config_path(node);
        let is_new = self.node_dir(node).join(NEW_NODE).exists();
        if !is_new && !config.data_dir.join("NODE").exists() {
            return Err(Failure::new(format!(
                "{}: data_dir is {}, which does not hold the data of node {node}",
                path.display(),
                config.data_dir.display()
            ))
            .hint("set data_dir back to \"data\""));
        }
        let log = &config.log_file;
        // An empty path has no parent, and stands for standard error.
        let Some(directory) = log.parent() else {
            return Ok(());
        };
        fs::create_dir_all(directory)
            .and_then(|()| fs::File::options().create(true).append(true).open(log))
            .map(drop)
            .map_err(|error| {
                let (path, log) = (path.display(), log.display());
                Failure::new(format!("{path}: cannot write log_file {log}: {error}"))
            })
    }

    /// Fails if this program could not run beside those of `nodes` that are running. A node that it
    /// started anyway would refuse them, and its data would refuse their program.
    pub(crate) fn check_runs_beside(&self, nodes: impl IntoIterator<Item = u16>) -> Result<()> {
        for node in nodes {
            if process::running(self, node).is_some() {
                let file = VersionFile::read(&self.data_dir(node)).map_err(node_failure)?;
                file.check_rolling_restart().map_err(node_failure)?;
            }
        }
        Ok(())
    }

    /// Fails if `cluster.toml` contradicts the configuration of a node. Skips unreadable files.
    pub fn check_agreement(&self) -> Result<()> {
        self.ids()
            .into_iter()
            .try_for_each(|node| match self.load_config(node) {
                Ok(config) => self.check_node_agrees(node, &config),
                Err(_) => Ok(()),
            })
    }

    fn check_node_agrees(&self, node: u16, config: &NodeConfig) -> Result<()> {
        self.check_fixed_settings(node, config)?;
        let has_tls = !config.tls_dir.as_os_str().is_empty();
        if has_tls != self.secure {
            let flag = self.name_flag();
            return Err(self
                .disagreement(node, "secure (tls_dir)", self.secure, has_tls)
                .hint(format!(
                    "run `dbos down{flag}` and `dbos up{flag} --secure`"
                )));
        }
        let (described, configured) = (
            self.sql_address(node),
            config.own().map_err(node_failure)?.sql,
        );
        if described == configured {
            return Ok(());
        }
        let flag = self.name_flag();
        Err(self
            .disagreement(node, "the SQL address", described, configured)
            .hint(format!(
                "undo the edit, or move all ports with `dbos down{flag}` and \
                 `dbos cluster up{flag} --port {}`",
                self.port
            )))
    }

    /// Compares the settings that cannot change after the cluster was created.
    pub fn check_fixed_settings(&self, node: u16, config: &NodeConfig) -> Result<()> {
        let fixed = |config: &NodeConfig| {
            let founders = (!config.join).then_some(config.nodes.len());
            [
                ("cluster_id", config.cluster_id.clone()),
                ("node_id", config.node_id.to_string()),
                ("partitions", config.partitions.to_string()),
                ("replicas", config.replicas.to_string()),
                (
                    "the number of initial nodes",
                    founders.unwrap_or(self.nodes.into()).to_string(),
                ),
            ]
        };
        let mut pairs = fixed(&self.node_config(node))
            .into_iter()
            .zip(fixed(config));
        match pairs.find(|(described, configured)| described != configured) {
            None => Ok(()),
            Some(((setting, described), (_, configured))) => Err(self
                .disagreement(node, setting, described, configured)
                .hint("this is fixed when a cluster is created: undo the edit")),
        }
    }

    fn disagreement<T: std::fmt::Display>(
        &self,
        node: u16,
        setting: &str,
        described: T,
        configured: T,
    ) -> Failure {
        Failure::new(format!(
            "{setting} is {described} according to cluster.toml of cluster {}, but {configured} in {}",
            self.name,
            self.config_path(node).display()
        ))
    }
}

/// A configuration file `text` with these `settings` as in `config`, which differs in no others.
pub fn with_settings(text: &str, config: &NodeConfig, settings: &[&str]) -> String {
    let generated = config.to_toml();
    let mut lines: Vec<&str> = text.lines().collect();
    for &setting in settings {
        let sets_it = |line: &str| line.split('=').next().map(str::trim) == Some(setting);
        let new = generated.lines().find(|line| sets_it(line));
        match lines.iter().position(|line| sets_it(line)) {
            Some(index) => drop(lines.splice(index..=index, new)),
            None => lines.extend(new),
        }
    }
    // Replacing lines keeps the user's comments, but cannot handle a value of several lines.
    let edited = lines.join("\n") + "\n";
    match NodeConfig::from_toml(&edited).is_ok_and(|parsed| parsed == *config) {
        true => edited,
        false => generated,
    }
}

fn weakest(mut levels: impl Iterator<Item = Durability>) -> Durability {
    match levels.any(|level| level == Durability::Memory) {
        true => Durability::Memory,
        false => Durability::Fsync,
    }
}
