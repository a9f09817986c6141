//! What `dbos cluster recover` needs of the node.

use std::path::Path;

use dbos_cluster::recover::{Partition, Replicas};
use kernel_db::Result;
use kernel_db::node::{NodeAddress, NodeConfig, recover};

pub struct StoredReplicas;

impl Replicas for StoredReplicas {
    fn check(&self, survivors: &[NodeConfig], are_running: bool) -> Result<Vec<NodeAddress>> {
        recover::check(survivors, are_running)
    }

    fn build(
        &self,
        survivors: &[NodeConfig],
        scratch: &Path,
        output: &Path,
    ) -> Result<Vec<Partition>> {
        let partition = |group: recover::Recovered| Partition {
            partition: group.group.checked_sub(1),
            from_node: group.node,
            kept_until: group.kept_until,
            undone_keys: group.undone_keys,
        };
        let groups = recover::build(survivors, scratch, output)?;
        Ok(groups.into_iter().map(partition).collect())
    }
}
