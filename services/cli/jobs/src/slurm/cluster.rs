//! The connection, with the pools as partitions and the workers as nodes.

use std::collections::BTreeMap;

use dbos_client::{Client, first_field};
use dbos_cluster::Target;
use dbos_operation::{Failure, Result, service};
use scheduler::jobs::spec::sbatch::{Options, unix_user};
use scheduler::jobs::{Jobs, slurm};
use serde::Deserialize;

use super::variable;

pub struct Cluster {
    pub client: Client,
    /// Pool 0 is the first.
    pub partitions: Vec<Partition>,
    /// With the workers that have left within a day.
    pub workers: Vec<Node>,
    role: Option<String>,
}

#[derive(Default, Deserialize)]
pub struct Partition {
    pub pool: i32,
    names: Option<Vec<String>>,
}

#[derive(Default, Deserialize)]
pub struct Node {
    pub pool: i32,
    pub worker_id: i32,
    pub name: String,
    pub host: String,
    pub state: String,
    pub is_alive: bool,
    pub drain_reason: Option<String>,
    pub tasks: u64,
    pub cpus: u64,
    pub free_cpus: u64,
    pub memory: u64,
    pub free_memory: u64,
    pub resources: BTreeMap<String, u64>,
    pub labels: Vec<String>,
}

impl Partition {
    pub fn name(&self) -> String {
        let default = || {
            if self.pool == 0 {
                "main".into()
            } else {
                format!("pool{}", self.pool)
            }
        };
        self.names
            .iter()
            .flatten()
            .next()
            .cloned()
            .unwrap_or_else(default)
    }

    fn is_named(&self, name: &str) -> bool {
        name == self.name()
            || name.parse() == Ok(self.pool)
            || self.names.iter().flatten().any(|own| own == name)
    }
}

impl Cluster {
    pub async fn connect() -> Result<Self> {
        Self::read(true).await
    }

    /// Without `has_all_pools` it knows only pool 0, which takes one partition of the database.
    pub async fn read(has_all_pools: bool) -> Result<Self> {
        #[derive(Deserialize)]
        struct Read {
            role: String,
            has_rules: bool,
            partitions: Vec<Partition>,
            nodes: Vec<Node>,
        }
        let client = service::brief_client(&Target::from_environment(), service::options()).await?;
        let text: String = first_field(&if has_all_pools {
            client
                .read_all(
                    &slurm::PARTITIONS.replace("{pools}", "BETWEEN 0 AND 99"),
                    &[],
                )
                .await?
        } else {
            client
                .read(0, &slurm::PARTITIONS.replace("{pools}", "= 0"), &[])
                .await?
        })?;
        let Read {
            has_rules,
            role,
            mut partitions,
            nodes,
        } = serde_json::from_str(&text).map_err(Failure::new)?;
        if partitions.first().is_none_or(|first| first.pool != 0) {
            partitions.insert(0, Partition::default());
        }
        // A submission without a user's name takes the role too.
        let role =
            (has_rules || variable("USER").or(variable("LOGNAME")).is_none()).then_some(role);
        let cluster = Self {
            client,
            partitions,
            workers: nodes,
            role,
        };
        for node in cluster
            .workers
            .iter()
            .filter(|own| !own.is_alive && ["ready", "draining"].contains(&&*own.state))
        {
            cluster.jobs(node.pool).notice_lost_workers().await?;
        }
        Ok(cluster)
    }

    pub fn jobs(&self, pool: i32) -> Jobs {
        Jobs::new(self.client.clone(), pool)
    }

    /// Those that `--partition` names, in its order, or else all.
    pub fn chosen(&self, options: &Options) -> Vec<&Partition> {
        match options.get("partition") {
            Some(names) => names
                .split(',')
                .filter_map(|name| self.partitions.iter().find(|own| own.is_named(name)))
                .collect(),
            None => self.partitions.iter().collect(),
        }
    }

    /// The newest worker of each name, unless it has left.
    pub fn nodes(&self, pool: i32) -> Vec<&Node> {
        let own = self.workers.iter().filter(|node| node.pool == pool);
        let newest = BTreeMap::from_iter(own.map(|node| ((node.name.len(), &node.name), node)));
        newest
            .into_values()
            .filter(|node| node.state != "stopped")
            .collect()
    }

    /// Under the access rules, the caller's Unix name stands for its role.
    pub fn user(&self, name: &str) -> String {
        let own = unix_user();
        if name == own || name.parse() == Ok(rustix::process::getuid().as_raw()) {
            return self.role.clone().unwrap_or(own);
        }
        name.into()
    }
}
