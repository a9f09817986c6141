//! `dbos.table_sizes` and `dbos.partition_sizes`.

use std::collections::{BTreeMap, HashMap};

use super::{ClusterStatus, Rows, unsigned};
use crate::system_tables::int8;
use kernel_host::State;
use kernel_host::tasks::spawn_blocking;
use kernel_sql::Value;
use kernel_sql::catalog::Catalog;

impl ClusterStatus {
    /// One row per replica: the partition, whether the replica leads, and then the storage id and
    /// the bytes of each table that is not empty.
    pub(super) async fn table_size_parts(&self) -> Rows {
        let catalog = self.schema.catalog();
        self.size_parts(move |_| catalog.all_tables().map(|table| table.id).collect())
            .await
    }

    /// As `table_size_parts`, for the storage ids that `list` finds.
    pub(super) async fn size_parts(
        &self,
        list: impl Fn(&State) -> Vec<u32> + Send + 'static,
    ) -> Rows {
        self.measure_replicas(move |store, is_leader| {
            let ids = list(store);
            let sizes = ids.iter().zip(store.table_bytes(&ids));
            let used = sizes.filter(|(_, bytes)| *bytes > 0);
            let pairs = used.flat_map(|(id, bytes)| [u64::from(*id), bytes].map(int8));
            [Value::Bool(is_leader)].into_iter().chain(pairs).collect()
        })
        .await
    }

    /// This node's rows of `dbos.partition_sizes`.
    pub(super) async fn partition_size_parts(&self) -> Rows {
        let node = Value::Int4(self.cluster.config.node_id as i32);
        self.measure_replicas(move |store, _| vec![node.clone(), int8(store.total_bytes())])
            .await
    }

    /// One row per replica of this node: its partition, and the values from `measure`. That runs
    /// off the event loop, and is told whether the replica leads.
    async fn measure_replicas(
        &self,
        measure: impl Fn(&State, bool) -> Vec<Value> + Send + 'static,
    ) -> Rows {
        let replica = |group| {
            Some((
                group,
                self.cluster.event_loop.store(group)?,
                self.cluster.event_loop.role(group)?,
            ))
        };
        let replicas: Vec<_> = (self
            .cluster
            .placement
            .partition_groups()
            .filter_map(replica))
        .collect();
        let rows = spawn_blocking(move || {
            let rows = replicas.into_iter().map(|(group, store, role)| {
                let mut row = vec![Value::Int4(group as i32 - 1)];
                row.extend(measure(&store, role.is_leader));
                row
            });
            rows.collect::<Rows>()
        });
        // The task fails only when the node stops.
        rows.await.unwrap_or_default()
    }
}

/// Takes each partition's sizes from its leader, or else from another replica.
pub(super) fn by_partition(parts: &Rows) -> BTreeMap<i32, HashMap<u64, u64>> {
    let mut partitions: BTreeMap<i32, HashMap<u64, u64>> = BTreeMap::new();
    for part in parts {
        if let [Value::Int4(partition), Value::Bool(is_leader), pairs @ ..] = &part[..]
            && (*is_leader || !partitions.contains_key(partition))
        {
            let pairs = pairs.as_chunks().0.iter();
            let sizes = pairs.map(|[id, bytes]| (unsigned(id), unsigned(bytes)));
            partitions.insert(*partition, sizes.collect());
        }
    }
    partitions
}

/// The stored bytes by the oid of the role that pays, and the number of partitions that they cover.
pub(super) fn of_roles(parts: &Rows, catalog: &Catalog) -> (HashMap<u32, u64>, usize) {
    let external = catalog
        .roles()
        .filter_map(|role| Some((role.meta.oid, role.quotas.external_storage?)));
    let (mut stored, partitions) = (HashMap::from_iter(external), by_partition(parts));
    for table in catalog.all_tables() {
        if let Some(payer) = catalog.quota_holder(table.meta.owner) {
            let sizes = partitions
                .values()
                .filter_map(|sizes| sizes.get(&table.id.into()));
            *stored.entry(payer.meta.oid).or_default() += sizes.sum::<u64>();
        }
    }
    (stored, partitions.len())
}

pub(super) fn of_tables(parts: &Rows, catalog: &Catalog) -> Rows {
    let (partitions, mut rows) = (by_partition(parts), Rows::new());
    for table in catalog.all_tables() {
        let schema = catalog.object(table.meta.parent);
        let database = schema.and_then(|schema| catalog.object(schema.meta().parent));
        let (Some(database), Some(schema)) = (database, schema) else {
            continue;
        };
        let names = [database.name(), schema.name(), table.name.as_str()].map(Value::from);
        for (partition, sizes) in &partitions {
            let bytes = sizes.get(&u64::from(table.id)).copied().unwrap_or(0);
            rows.push([&names[..], &[Value::Int4(*partition), int8(bytes)]].concat());
        }
    }
    rows
}

pub(super) fn of_partitions(mut parts: Rows) -> Rows {
    parts.sort_by_key(|row| row.first().map(unsigned));
    parts
}
