//! Where a local cluster lives: its description, its nodes' directories, its logs.
//!
//! `$XDG_DATA_HOME/dbos/NAME/cluster.toml` describes cluster NAME, wherever its data is; without `--data` the data is
//! beside it: `.dbos-cluster` (the cluster's identity), `node-1/` (config.toml, pid, data/), `node-2/`, ... and `logs/node-1.log`, ....
//! The background workers add `worker[-N].pid` and `logs/worker[-N].log`.

use std::fs;
use std::path::{Path, PathBuf};

use dbos_operation::{Failure, Result, cannot};
use dbos_text::escape;
use kernel_api::{Durability, NodeAddress, NodeConfig};
use serde::{Deserialize, Serialize};

use crate::addresses::OTHERS;
use crate::environment::home;
use crate::machines::Machine;
use crate::target::needs_no_flag;
use crate::{Target, environment, security};

/// Format of `cluster.toml`; files of the first version do not tell it.
pub const FORMAT: i64 = 1;
/// First SQL port tried for a new cluster; peers listen `PEER_PORTS` above.
pub const BASE_PORT: u16 = 5440;
pub const PEER_PORTS: u16 = 100;
/// And a node's metrics are this much above its SQL port.
pub const METRICS_PORTS: u16 = 150;
/// File in a cluster's data folder with the cluster's identity: what has it may be removed with the cluster.
const MARK: &str = ".dbos-cluster";
/// File beside a node's configuration until the node runs for the first time: only then may it have no data.
pub const NEW_NODE: &str = ".dbos-new";

/// A local cluster as it was created; `cluster up` refuses flags that differ.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSpec {
    /// Format of the file; 0 in files that do not state it.
    #[serde(default)]
    pub format: i64,
    pub name: String,
    pub cluster_id: String,
    /// Nodes that it was created with: 1 to this.
    pub nodes: u16,
    /// Nodes that were added later, and nodes that are gone; ids are not used twice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub added: Vec<u16>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<u16>,
    /// The number at creation; see [`ClusterSpec::current_partitions`].
    pub partitions: u32,
    pub replicas: u32,
    /// What the cluster was created with. The nodes follow their own configuration files.
    pub durability: Durability,
    pub data: PathBuf,
    pub port: u16,
    /// Made by `dbos demo`, and nobody has made it his own since: the next demo removes it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub demo: bool,
    /// The nodes require TLS and logins.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub secure: bool,
    /// Set if the cluster spans machines. The fields above then list only this machine's node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<Machine>,
}

/// Names become folder names, so they are kept simple.
pub fn check_name(name: &str) -> Result<()> {
    let good = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if name.is_empty() || name.len() > 40 || !name.chars().all(good) {
        return Err(Failure::usage(format!(
            "cluster name {name:?}: use 1 to 40 letters, digits, - and _"
        )));
    }
    Ok(())
}

impl ClusterSpec {
    /// The description of an existing cluster, `None` if there is none of that name.
    pub fn load(name: &str) -> Result<Option<Self>> {
        check_name(name)?;
        let path = home()?.join(name).join("cluster.toml");
        let destroy = format!("`dbos cluster destroy --name {name}`");
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            // The mark is written first, the description last.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return match path.with_file_name(MARK).exists() {
                    true => Err(Failure::new(format!(
                        "cluster {name:?} has no cluster.toml: its creation may have been interrupted"
                    ))
                    .hint(format!("{destroy} removes the cluster and any data it has"))),
                    false => Ok(None),
                };
            }
            Err(error) => return Err(Failure::new(format!("{}: {error}", path.display()))),
        };
        let invalid = |cause: String| {
            let failure = Failure::new(format!("{}: {}", escape::path(&path), cause.trim_end()));
            failure.in_lines().hint(format!(
                "correct this in the file; the cluster's data is not affected. \
                 Only if you no longer need the data, {destroy} removes it"
            ))
        };
        let text = NodeConfig::decode(bytes).map_err(|e| invalid(e.message().into()))?;
        // The format comes first: a newer file may have keys that are unknown here.
        let table: toml::Table = toml::from_str(&text).unwrap_or_default();
        let format = table.get("format").and_then(toml::Value::as_integer);
        if let Some(format) = format.filter(|format| *format > FORMAT) {
            return Err(Failure::new(format!(
                "{} has format {format}, and this program knows formats up to {FORMAT}",
                path.display()
            ))
            .hint("use the program that wrote it, or a newer one"));
        }
        let spec: Self = toml::from_str(&text).map_err(|e| invalid(e.to_string()))?;
        // Commands find the description, the lock and the worker by this name.
        if spec.name != name {
            let found = &spec.name;
            return Err(invalid(format!(
                "name = {found:?} must be {name:?}, like its directory"
            )));
        }
        let highest = spec.added.iter().copied().fold(spec.nodes, u16::max);
        if spec.ids().is_empty() {
            return Err(invalid(format!("nodes = {} leaves no node", spec.nodes)));
        }
        if spec.port == 0 || spec.check_new(highest).is_err() {
            return Err(invalid(format!("port = {} is out of range", spec.port)));
        }
        Ok(Some(spec))
    }

    /// As `load`, but a cluster that does not exist is an error.
    pub fn existing(name: &str) -> Result<Self> {
        Self::load(name)?.ok_or_else(|| {
            Failure::not_found(format!("there is no cluster {name:?}")).hint(format!(
                "`dbos up --name {name}` creates it with all services, `dbos cluster up --name {name}` \
                 without them. `dbos cluster list` shows the existing clusters"
            ))
        })
    }

    /// All clusters of this user, by name; an error stands for one whose description cannot be read.
    pub fn all() -> Result<Vec<(String, Result<Self>)>> {
        let Ok(entries) = fs::read_dir(home()?) else {
            return Ok(Vec::new());
        };
        let mut names: Vec<String> = entries
            .flatten()
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter(|name| check_name(name).is_ok())
            .collect();
        names.sort();
        let load = |name: String| {
            let spec = Self::load(&name).transpose()?;
            Some((name, spec))
        };
        Ok(names.into_iter().filter_map(load).collect())
    }

    /// What is left to tell of a cluster whose description cannot be read: enough to remove it.
    pub fn of_remains(name: &str) -> Result<Self> {
        check_name(name)?;
        let folder = home()?.join(name);
        let text = fs::read(folder.join("cluster.toml")).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let setting = |key: &str| {
            let of_line = |line| toml::from_str::<toml::Table>(line).ok();
            let found = text.lines().filter_map(of_line);
            let mut found = found.filter_map(|line| Some(line.get(key)?.as_str()?.to_owned()));
            found.next()
        };
        let mark = fs::read_to_string(folder.join(MARK)).ok();
        let (data, cluster_id) =
            match (mark, setting("data")) {
                // What is beside the description is its own. Data elsewhere must carry the identity that is written here.
                (Some(mark), _) => (folder, mark.trim().to_owned()),
                (None, Some(data)) => (data.into(), setting("cluster_id").unwrap_or_default()),
                (None, None) => {
                    let folder = folder.display();
                    return Err(Failure::new(format!(
                    "{folder}/cluster.toml is damaged and does not say where the cluster's data is"
                ))
                .hint(format!("stop its nodes, and remove their data and {folder} by hand")));
                }
            };
        Ok(Self::of_directory(name, cluster_id, data))
    }

    /// A description with only the nodes that have a directory in `data`.
    fn of_directory(name: &str, cluster_id: String, data: PathBuf) -> Self {
        let entries = fs::read_dir(&data).into_iter().flatten().flatten();
        let node = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            name.strip_prefix("node-")?.parse().ok()
        };
        Self {
            format: FORMAT,
            name: name.to_owned(),
            cluster_id,
            nodes: 0,
            added: entries.filter_map(node).collect(),
            removed: Vec::new(),
            partitions: 0,
            replicas: 0,
            durability: Durability::Fsync,
            data,
            port: BASE_PORT,
            demo: false,
            secure: false,
            machine: None,
        }
    }

    /// Removes what an interrupted creation left in `data`. Keeps everything if a node has ever run
    /// there, or if a cluster's description refers to the directory.
    pub fn remove_unfinished(name: &str, data: PathBuf) -> Result<()> {
        let Ok(mark) = fs::read_to_string(data.join(MARK)) else {
            return Ok(());
        };
        let remains = Self::of_directory(name, mark.trim().to_owned(), data);
        let never_ran = |node: u16| {
            let is_new = remains.node_dir(node).join(NEW_NODE).exists();
            let has_data = remains.data_dir(node).symlink_metadata().is_ok();
            !has_data && (is_new || !remains.config_path(node).exists())
        };
        let owns_it = |spec: &Self| spec.cluster_id == remains.cluster_id;
        let described = home()?.join(name).join("cluster.toml").exists()
            || Self::all()?
                .iter()
                .any(|(_, s)| s.as_ref().is_ok_and(owns_it));
        match !described && remains.ids().into_iter().all(never_ran) {
            true => remains.remove(),
            false => Ok(()),
        }
    }

    /// The argument that selects this cluster in a command that is shown to the user.
    pub fn name_flag(&self) -> String {
        match self.name.as_str() {
            name if needs_no_flag(name) => String::new(),
            name if name.starts_with('-') => format!(" --name={name}"),
            name => format!(" --name {name}"),
        }
    }

    pub fn target(&self) -> Target {
        Target {
            name: Some(self.name.clone()),
            url: None,
        }
    }

    /// The ids of its nodes, in order.
    pub fn ids(&self) -> Vec<u16> {
        let ever = (1..=self.nodes).chain(self.added.iter().copied());
        ever.filter(|node| !self.removed.contains(node)).collect()
    }

    /// The id for one node more: one that no node has or had.
    pub fn next_id(&self) -> u16 {
        self.added.iter().copied().fold(self.nodes, u16::max) + 1
    }

    /// An id to be, from 1: its ports must be there.
    pub fn check_new(&self, node: u16) -> Result<()> {
        let highest = (u16::MAX - METRICS_PORTS + 1).saturating_sub(self.port);
        if node > highest {
            return Err(Failure::usage(format!(
                "the ports of node {node} would exceed 65535: with port {} the highest id is {highest}",
                self.port
            )));
        }
        Ok(())
    }

    /// Creates the data folder. This comes first, because a folder without a mark is never removed.
    pub fn mark_data(&self) -> Result<()> {
        create_dir(&self.data)?;
        write(&self.data.join(MARK), &self.cluster_id)
    }

    /// Writes the description, the certificates and every node's configuration.
    pub fn save(&self) -> Result<()> {
        self.mark_data()?;
        if self.secure {
            security::create(self)?;
        }
        create_dir(&home()?.join(&self.name))?;
        for node in self.ids() {
            self.save_node(node, &environment::apply(self.node_config(node))?)?;
        }
        create_dir(&self.data.join("logs"))?;
        self.save_description()
    }

    /// Writes the configuration of a new node.
    pub fn save_node(&self, node: u16, config: &NodeConfig) -> Result<()> {
        create_dir(&self.node_dir(node))?;
        write(&self.node_dir(node).join(NEW_NODE), "")?;
        if self.secure {
            security::equip_node(self, node)?;
        }
        write(&self.config_path(node), &config.to_toml())
    }

    /// Writes the description only.
    pub fn save_description(&self) -> Result<()> {
        let folder = home()?.join(&self.name);
        create_dir(&folder)?;
        let current = Self {
            format: FORMAT,
            ..self.clone()
        };
        let text = toml::to_string(&current).map_err(Failure::new)?;
        replace_file(&folder.join("cluster.toml"), &text)
    }

    /// The history service's archives in their default places, `history` and `history-OID`.
    pub fn archives(&self) -> Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.data)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let oid = name
                .strip_prefix("history-")
                .and_then(|oid| oid.parse::<u32>().ok());
            if (name == "history" || oid.is_some()) && path.join("archive.lock").exists() {
                found.push(path);
            }
        }
        Ok(found)
    }

    /// Removes the data of a node that is gone.
    pub fn remove_node(&self, node: u16) -> Result<()> {
        remove_dir(&self.node_dir(node))
    }

    /// Removes data, logs and description, and the folders above them that are empty then. Succeeds when there is nothing.
    /// The data folder must carry this cluster's mark: a folder that somebody else put there is an error.
    pub fn remove(&self) -> Result<()> {
        if self.owns_data()? {
            for node in self.ids() {
                remove_dir(&self.node_dir(node))?;
            }
            remove_dir(&self.data.join("logs"))?;
            remove_dir(&self.tls_dir())?;
            self.archives()?
                .iter()
                .try_for_each(|path| remove_dir(path))?;
            // Only a cluster on several machines has this file.
            let _ = fs::remove_file(self.data.join(OTHERS));
            let _ = fs::remove_file(self.data.join(super::repartition::PARTITIONS_FILE));
            fs::remove_file(self.data.join(MARK))?;
        }
        // Only if empty: a directory given by --data may hold other things.
        let _ = fs::remove_dir(&self.data);
        let home = home()?;
        let folder = home.join(&self.name);
        match fs::remove_file(folder.join("cluster.toml")) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
        let _ = fs::remove_file(folder.join("cluster.toml.new"));
        let _ = fs::remove_dir(&folder);
        let _ = fs::remove_dir(&home);
        Ok(())
    }

    /// Copies the nodes' logs to where they outlive the cluster; the failure's hint says where that is.
    pub fn keep_logs(&self, failure: Failure) -> Failure {
        let copy = || -> std::io::Result<PathBuf> {
            let prefix = format!("dbos-{}-logs-", self.name);
            let folder = tempfile::Builder::new().prefix(&prefix).tempdir()?;
            for entry in fs::read_dir(self.data.join("logs"))? {
                let entry = entry?;
                fs::copy(entry.path(), folder.path().join(entry.file_name()))?;
            }
            Ok(folder.keep())
        };
        match copy() {
            Ok(folder) => failure.hint(format!("the nodes' logs are kept in {}", folder.display())),
            Err(error) => failure.hint(format!("the nodes' logs could not be kept: {error}")),
        }
    }

    /// True if the data folder carries this cluster's mark, false if nothing of a cluster is there.
    pub fn owns_data(&self) -> Result<bool> {
        match fs::read_to_string(self.data.join(MARK)) {
            Ok(id) if id.trim() == self.cluster_id => Ok(true),
            Ok(_) => Err(self.foreign("it belongs to another cluster")),
            Err(_) if self.ids().iter().any(|node| self.node_dir(*node).exists()) => {
                Err(self.foreign("the file that identifies its cluster is missing or unreadable"))
            }
            Err(_) => Ok(false),
        }
    }

    fn foreign(&self, why: &str) -> Failure {
        let data = self.data.display();
        Failure::new(format!("{data} is not removed: {why} ({MARK})")).hint(format!(
            "check the contents of {data} and remove it by hand, then repeat this command"
        ))
    }

    /// The configuration of one node.
    pub fn node_config(&self, node: u16) -> NodeConfig {
        // The first nodes agree on where everything is by their configuration; from then on the cluster knows its nodes.
        let join = node > self.nodes;
        let known = match join {
            true => self.ids(),
            false => (1..=self.nodes).collect(),
        };
        let known = known.into_iter().map(|id| self.node_address(id));
        let others: Vec<NodeAddress> = if join { self.others() } else { Vec::new() };
        let mut config = NodeConfig {
            cluster: self.name.clone(),
            cluster_id: self.cluster_id.clone(),
            node_id: node.into(),
            nodes: others.into_iter().chain(known).collect(),
            join,
            metrics_port: self.metrics_port(node),
            data_dir: PathBuf::from("data"),
            log_file: self.log_path(node),
            partitions: self.partitions,
            replicas: self.replicas,
            durability: self.durability,
            ..NodeConfig::default()
        };
        if self.secure {
            config.tls_dir = self.node_tls_dir(node);
        }
        if self.machine.is_some() {
            // The default would divide this machine's cores among the nodes of all machines.
            let cores = NodeConfig::default_cores(dbos_operation::machine::cpus() as u32);
            config.cores = cores.min(NodeConfig::CORES_MAX);
        }
        config
    }

    pub fn node_dir(&self, node: u16) -> PathBuf {
        self.data.join(format!("node-{node}"))
    }

    pub fn config_path(&self, node: u16) -> PathBuf {
        self.node_dir(node).join("config.toml")
    }

    pub fn pid_path(&self, node: u16) -> PathBuf {
        self.node_dir(node).join("pid")
    }

    pub fn data_dir(&self, node: u16) -> PathBuf {
        self.node_dir(node).join("data")
    }

    /// Refuses a node that ran before and whose data is gone. Under its number it would be asked for votes, and could give one
    /// against what it has promised.
    pub fn check_data(&self, node: u16) -> Result<()> {
        // A node writes the file NODE first. A folder without it may be where a disk is not mounted.
        if self.data_dir(node).join("NODE").exists() || self.node_dir(node).join(NEW_NODE).exists()
        {
            return Ok(());
        }
        let name = &self.name;
        Err(Failure::new(format!(
            "node {node} has run before and cannot start without its data, which is missing from {}",
            self.data_dir(node).display()
        ))
        .hint(format!(
            "if its disk is not mounted, mount it and repeat this command. If the data is lost, replace \
             the node while the others run: `dbos cluster replace {node} --name {name}`. If all nodes have lost their data, \
             `dbos cluster destroy --name {name}` removes the rest"
        )))
    }

    /// True if these nodes have the data of most replicas of every partition: without that, some partition gets no leader.
    pub fn have_majority(&self, nodes: &[u16]) -> bool {
        // The other machines' replicas cannot be seen from here, and are assumed to be there.
        if self.machine.is_some() {
            return !nodes.is_empty();
        }
        // A recovered cluster has fewer replicas until it has grown again.
        let replicas = (self.replicas as usize).min(self.ids().len().saturating_sub(1) | 1);
        // Partition 0 is the system's own.
        (0..=self.current_partitions()).all(|partition| {
            let replica = format!("state/{partition}");
            let has = |node: &&u16| self.data_dir(**node).join(&replica).exists();
            nodes.iter().filter(has).count() > replicas / 2
        })
    }

    pub fn log_path(&self, node: u16) -> PathBuf {
        self.data.join("logs").join(format!("node-{node}.log"))
    }

    pub fn worker_pid_path(&self) -> PathBuf {
        self.data.join("worker.pid")
    }

    pub fn worker_log_path(&self) -> PathBuf {
        self.data.join("logs").join("worker.log")
    }

    /// Not found, for a node number that the cluster does not have.
    pub fn check_node(&self, node: u16) -> Result<()> {
        if self.is_remote(node) {
            let own = self.first_node();
            let message = format!("this machine runs node {own}, not node {node}");
            return Err(Failure::not_found(message).hint("run this command on that node's machine"));
        }
        if !self.ids().contains(&node) {
            let ids: Vec<String> = self.ids().iter().map(u16::to_string).collect();
            return Err(Failure::not_found(format!(
                "cluster {:?} has nodes {}, not {node}",
                self.name,
                ids.join(", ")
            )));
        }
        Ok(())
    }
}

fn create_dir(path: &Path) -> Result<()> {
    fs::create_dir_all(path).map_err(cannot(format!("create {}", path.display())))
}

/// Syncs the file, so that a power failure leaves no description that refers to empty files.
fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text)
        .and_then(|()| fs::File::open(path)?.sync_all())
        .map_err(cannot(format!("write {}", path.display())))
}

/// Replaces a file atomically: after a crash it has either its old or its new content.
pub fn replace_file(path: &Path, text: &str) -> Result<()> {
    let temporary = path.with_extension("toml.new");
    write(&temporary, text)?;
    fs::rename(&temporary, path).map_err(cannot(format!("write {}", path.display())))
}

fn remove_dir(path: &Path) -> Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(Failure::new(format!("{}: {error}", path.display())))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_id_has_the_last_port() {
        let spec = ClusterSpec {
            format: FORMAT,
            name: "ports".into(),
            cluster_id: "0".into(),
            nodes: 3,
            added: Vec::new(),
            removed: Vec::new(),
            partitions: 1,
            replicas: 3,
            durability: Durability::Fsync,
            data: PathBuf::from("ports"),
            port: 5440,
            demo: false,
            secure: false,
            machine: None,
        };
        let refused = spec.check_new(60_500).unwrap_err();
        assert_eq!(refused.code, 2);
        let highest = 59_946;
        assert!(
            refused.message.ends_with("the highest id is 59946"),
            "{}",
            refused.message
        );
        spec.check_new(highest).unwrap();
        spec.check_new(highest + 1).unwrap_err();
        assert_eq!(spec.metrics_port(highest), u16::MAX);
    }
}
