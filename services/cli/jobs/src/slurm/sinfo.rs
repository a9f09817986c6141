//! `sinfo`. Nodes that look the same in the chosen columns share a line.

use dbos_operation::Result;
use scheduler::jobs::spec::sbatch::{Options, Syntax, hostlist};

use super::cluster::{Cluster, Node, Partition};
use super::format::{Fields, print_header, print_line, resources};

pub const SYNTAX: Syntax = Syntax {
    valued: &["clusters format Format nodes partition states"],
    flags: &["all exact list-reasons local long Node noconvert noheader responding summarize"],
    aliases: &[
        "M=clusters o=format O=Format n=nodes p=partition t=states a=all e=exact R=list-reasons",
        "l=long N=Node h=noheader r=responding s=summarize",
    ],
    has_command: false,
};
const FIELDS: Fields = Fields(
    "P:partition:PARTITION R:partitionname:PARTITION a:available:AVAIL l:time:TIMELIMIT D:nodes:NODES \
     t:statecompact:STATE T:statelong:STATE N:nodelist:NODELIST n:nodehost:HOSTNAMES o:nodeaddr:NODE_ADDR \
     c:cpus:CPUS m:memory:MEMORY e:freemem:FREE_MEM :allocmem:ALLOCMEM G:gres:GRES f:features:AVAIL_FEATURES \
     C:cpusstate:CPUS(A/I/O/T) A:nodeai:NODES(A/I) F:nodeaiot:NODES(A/I/O/T) E:reason:REASON V:cluster:CLUSTER",
);
/// The fields that add up the nodes of a line.
const SUMS: [&str; 5] = ["nodes", "nodelist", "cpusstate", "nodeai", "nodeaiot"];

impl Node {
    /// Short and long.
    pub fn states(&self) -> [&'static str; 2] {
        match (&*self.state, self.tasks, self.free_cpus) {
            _ if self.cpus == 0 => ["n/a", "n/a"],
            _ if !self.is_alive => ["down*", "down*"],
            ("draining", 0, _) => ["drain", "drained"],
            ("draining", ..) => ["drng", "draining"],
            (.., 0) => ["alloc", "allocated"],
            (.., free) if free < self.cpus => ["mix", "mixed"],
            _ => ["idle", "idle"],
        }
    }

    fn is_usable(&self) -> bool {
        self.is_alive && self.state == "ready"
    }
}

pub fn field(name: &str, partition: &Partition, nodes: &[&Node]) -> String {
    let none = Node::default();
    let (first, sum) = (
        nodes.first().copied().unwrap_or(&none),
        |of: fn(&Node) -> u64| nodes.iter().map(|own| of(own)).sum::<u64>(),
    );
    let (busy, idle) = (
        sum(|own| (own.free_cpus < own.cpus).into()),
        sum(|own| (own.states()[0] == "idle").into()),
    );
    let four =
        |busy: u64, idle: u64, all: u64| format!("{busy}/{idle}/{}/{all}", all - busy - idle);
    match name {
        "partition" if partition.pool == 0 => partition.name() + "*",
        "partition" | "partitionname" => partition.name(),
        "available" => "up".into(),
        "time" => "infinite".into(),
        "cluster" => "dbos".into(),
        "nodes" => nodes.len().to_string(),
        "nodelist" => hostlist::compress(&Vec::from_iter(nodes.iter().map(|own| &own.name))),
        "nodeai" => format!("{busy}/{idle}"),
        "nodeaiot" => four(busy, idle, nodes.len() as u64),
        "cpusstate" => four(
            sum(|own| own.cpus - own.free_cpus),
            sum(|own| own.free_cpus * u64::from(own.is_usable())),
            sum(|own| own.cpus),
        ),
        "statecompact" | "statelong" => first.states()[usize::from(name == "statelong")].into(),
        "nodehost" => first.name.clone(),
        "nodeaddr" => first.host.clone(),
        "cpus" => first.cpus.to_string(),
        "memory" => (first.memory >> 20).to_string(),
        "freemem" => (first.free_memory >> 20).to_string(),
        "allocmem" => ((first.memory - first.free_memory) >> 20).to_string(),
        "gres" => resources(&first.resources).unwrap_or("(null)".into()),
        "features" if !first.labels.is_empty() => first.labels.join(","),
        "reason" => first
            .drain_reason
            .as_deref()
            .unwrap_or(if first.is_alive {
                "none"
            } else {
                "Not responding"
            })
            .into(),
        _ => "(null)".into(),
    }
}

pub async fn run(options: &Options) -> Result<()> {
    let cluster = Cluster::connect().await?;
    let names = options
        .get("nodes")
        .map(super::nodes::workers)
        .transpose()?;
    let states = options
        .list("states")
        .map(|all| Vec::from_iter(all.iter().map(|own| own.to_lowercase())));
    let is_wanted = |node: &&Node| {
        names.as_ref().is_none_or(|all| all.contains(&node.name))
            && states.as_ref().is_none_or(|all| {
                all.iter().any(|own| {
                    own == "all" || node.states().iter().any(|state| state.starts_with(own))
                })
            })
            && (node.is_alive || !options.has("responding"))
            && !(node.is_usable() && options.has("list-reasons"))
    };
    let default = default_format(&cluster, options);
    let (columns, mut lines) = (
        FIELDS.columns("sinfo", options, &default),
        Vec::<(Vec<String>, _, Vec<&Node>)>::new(),
    );
    for partition in cluster.chosen(options) {
        let nodes = Vec::from_iter(cluster.nodes(partition.pool).into_iter().filter(is_wanted));
        if nodes.is_empty()
            && !options.has("Node")
            && columns.iter().any(|own| own.name.starts_with("partition"))
        {
            lines.push((Vec::new(), partition, Vec::new()));
        }
        for node in nodes {
            let look = Vec::from_iter(
                columns
                    .iter()
                    .filter(|own| !SUMS.contains(&own.name))
                    .map(|own| field(own.name, partition, &[node])),
            );
            match lines
                .iter_mut()
                .find(|line| !options.has("Node") && line.0 == look)
            {
                Some(line) => line.2.push(node),
                None => lines.push((look, partition, vec![node])),
            }
        }
    }
    print_header(&columns, options);
    for (_, partition, nodes) in lines {
        print_line(&columns, |column| field(column.name, partition, &nodes));
    }
    Ok(())
}

fn default_format(cluster: &Cluster, options: &Options) -> String {
    let p = cluster
        .partitions
        .iter()
        .map(|own| own.name().len() + 1)
        .fold(9, usize::max);
    let n = cluster
        .workers
        .iter()
        .map(|own| own.name.len())
        .fold(9, usize::max);
    match ["Node", "long", "summarize", "list-reasons"].map(|own| options.has(own)) {
        [.., true] => "%20E %N".into(),
        [true, true, ..] => format!("%{n}N %.6D %.{p}P %.11T %4c %.6m %.8f %20E"),
        [true, ..] => format!("%{n}N %.6D %.{p}P %6t"),
        [_, _, true, _] => format!("%{p}P %.5a %.10l %.16F %N"),
        [_, true, ..] => format!("%{p}P %.5a %.10l %.6D %.11T %N"),
        _ => format!("%{p}P %.5a %.10l %.6D %.6t %N"),
    }
}
