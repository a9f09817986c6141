//! The problems of a database or a key that needs more than its one partition.
//!
//! A partition is *saturated* if its leader's event loop always has work while another leader's loop
//! has room. The statements that the gateways have sampled then name the cause. A partition is
//! *outgrown* if one database or table stores more there than the node has memory.

use std::collections::BTreeMap;

use super::{ClusterStatus, Rows, hot_keys, sizes};
use kernel_api::NodeProblem;
use kernel_host::monitor::ObjectName;
use kernel_host::problems::Problem;
use kernel_host::resources::memory;
use kernel_sql::Value;
use kernel_sql::catalog::{Catalog, Object, Table};
use kernel_sql::quote::qualified;

/// Shares of a loop's time.
const SATURATED_MIN: f64 = 0.9;
const ROOMY_MAX: f64 = 0.5;
/// The share of the cluster's statements that makes a database or a key the cause.
const CAUSE_MIN: f64 = 0.25;
const OTHER_KEY: &str =
    "give the table a primary key whose first column spreads the rows more evenly";

/// One event loop's row of `ClusterStatus::load_parts`.
struct Load {
    utilisation: f64,
    calls_per_s: f64,
    /// The partitions that it leads.
    partitions: Vec<i64>,
}

impl Load {
    fn of(row: &[Value]) -> Option<Self> {
        let [
            Value::Float8(utilisation),
            Value::Float8(calls_per_s),
            led @ ..,
        ] = row
        else {
            return None;
        };
        Some(Self {
            utilisation: *utilisation,
            calls_per_s: *calls_per_s,
            partitions: led.iter().filter_map(Value::as_int).collect(),
        })
    }
}

impl ClusterStatus {
    /// One row: this loop's utilisation, its rate of statements, and the partitions that it leads.
    pub(super) fn load_parts(&self) -> Rows {
        let usage = self.counter.usage.borrow();
        let numbers = [usage.utilisation.share(), usage.hot_keys.calls_per_s()];
        let groups = self.cluster.placement.partition_groups();
        let led = groups.filter(|group| self.cluster.event_loop.leads(*group));
        let partitions = led.map(|group| Value::Int4(group as i32 - 1));
        vec![
            numbers
                .map(Value::Float8)
                .into_iter()
                .chain(partitions)
                .collect(),
        ]
    }

    /// The outgrown partitions that this node leads.
    pub(super) async fn outgrown(&self) -> Vec<Problem> {
        let (limit, ..) = memory::usage();
        let event_loop = &self.cluster.event_loop;
        let is_large = |group: &u32| {
            event_loop.role(*group).is_some_and(|role| role.is_leader)
                && event_loop
                    .store(*group)
                    .is_some_and(|store| store.total_bytes() > limit)
        };
        let placement = &self.cluster.placement;
        let large: Vec<u32> = placement.partition_groups().filter(is_large).collect();
        if large.is_empty() || placement.partitions() == 1 {
            return Vec::new();
        }
        let catalog = self.schema.catalog();
        let sizes = sizes::by_partition(&self.table_size_parts().await);
        let mut problems = Vec::new();
        for partition in large.into_iter().map(|group| group as i32 - 1) {
            let bytes_in = |partition: &i32, table: &Table| {
                let bytes = sizes
                    .get(partition)
                    .and_then(|all| all.get(&table.id.into()));
                bytes.copied().unwrap_or(0)
            };
            let mut databases: BTreeMap<_, Vec<(u64, &Table)>> = BTreeMap::new();
            for table in catalog.all_tables() {
                let bytes = bytes_in(&partition, table);
                let all: u64 = sizes.keys().map(|other| bytes_in(other, table)).sum();
                if table.home.is_some() {
                    let database = catalog.database_of(&table.meta);
                    databases.entry(database).or_default().push((bytes, table));
                } else if bytes > limit && sizes.len() > 1 && bytes > all / 4 * 3 {
                    problems.extend(skewed_table(&catalog, table, partition, bytes));
                }
            }
            for tables in databases.values() {
                let bytes: u64 = tables.iter().map(|(bytes, _)| bytes).sum();
                let largest = tables.iter().max_by_key(|(bytes, _)| *bytes);
                if let Some((_, table)) = largest.filter(|_| bytes > limit) {
                    problems.extend(large_database(&catalog, table, partition, bytes));
                }
            }
        }
        problems
    }
}

fn skewed_table(catalog: &Catalog, table: &Table, partition: i32, bytes: u64) -> Option<Problem> {
    let name = ObjectName::of(catalog, table.meta.oid)?;
    let subject = format!("table {} in {}", name.qualified, name.database);
    let cause = format!(
        "a few partition keys of {subject} hold most of its rows: {} MiB in partition {partition}, \
         which is more than a node's memory",
        bytes >> 20
    );
    let kind = NodeProblem::PartitionOutgrown.name();
    Some(Problem::new(kind, &subject, &cause, OTHER_KEY))
}

fn large_database(
    catalog: &Catalog,
    largest: &Table,
    partition: i32,
    bytes: u64,
) -> Option<Problem> {
    let database = ObjectName::of(catalog, largest.meta.oid)?.database;
    let subject = format!("database {database}");
    let cause = format!(
        "{subject} stores {} MiB in partition {partition}, which is more than a node's memory",
        bytes >> 20
    );
    let fix = format!("spread its largest table: {}", spread(&database, largest));
    let kind = NodeProblem::PartitionOutgrown.name();
    Some(Problem::new(kind, &subject, &cause, &fix))
}

/// The command that spreads a table, in backquotes.
fn spread(database: &str, table: &Table) -> String {
    let name = qualified(&table.schema, &table.name);
    let sql = format!("ALTER TABLE {name} SET (dbos.layout = spread)");
    // Users choose these names. A backquote in one must not end the command early.
    let word = |text: &str| {
        Some(shlex::try_quote(text).ok()?.into_owned()).filter(|_| !text.contains('`'))
    };
    match word(&format!("--database={database}")).zip(word(&sql)) {
        Some((database, sql)) => format!("`dbos sql {database} -c {sql}`"),
        None => "set its option dbos.layout to spread".to_string(),
    }
}

/// `loads` are the rows of `load_parts`, and `keys` those of `hot_key_parts`.
pub(super) fn saturated(catalog: &Catalog, loads: &Rows, keys: &Rows) -> Vec<Problem> {
    let loads: Vec<Load> = loads.iter().filter_map(|row| Load::of(row)).collect();
    let has_room = |load: &Load| load.utilisation < ROOMY_MAX && !load.partitions.is_empty();
    if !loads.iter().any(has_room) {
        return Vec::new();
    }
    let full = loads
        .iter()
        .filter(|load| load.utilisation >= SATURATED_MIN);
    let full: Vec<i64> = full.flat_map(|load| load.partitions.clone()).collect();
    let all_per_s: f64 = loads.iter().map(|load| load.calls_per_s).sum();
    // By partition, database and key: the rate, and the most used table or function.
    let keys = hot_keys::rows(keys);
    let mut causes = BTreeMap::new();
    for row in &keys {
        if let [partition, key, name, Value::Float8(rate), database] = &row[..]
            && let Some(partition) = partition.as_int().filter(|number| full.contains(number))
            && let Some((name, database)) = name.as_str().zip(database.as_str())
        {
            let cause = causes.entry((partition, database, key.as_str()));
            let (sum, names) = cause.or_insert((0.0, Vec::new()));
            *sum += rate;
            names.push(name);
        }
    }
    causes.retain(|_, (rate, _)| *rate >= CAUSE_MIN * all_per_s);
    let problem = |((partition, database, key), (rate, names)): (
        (i64, &str, Option<&str>),
        (f64, Vec<&str>),
    )| {
        let (subject, fix) = match key {
            Some(key) => (format!("key {key} in {database}"), OTHER_KEY.to_string()),
            None => (
                format!("database {database}"),
                spread_busiest(catalog, database, &names),
            ),
        };
        let cause = format!(
            "{subject} saturates partition {partition} with {rate:.0} statements a second, most of \
             them on {}, while another partition has room",
            names[0]
        );
        Problem::new(
            NodeProblem::PartitionSaturated.name(),
            &subject,
            &cause,
            &fix,
        )
    };
    causes.into_iter().map(problem).collect()
}

/// `names` are tables and functions of the database, the most used first.
fn spread_busiest(catalog: &Catalog, database: &str, names: &[&str]) -> String {
    let rank = |table: &Table| {
        let name = ObjectName::of(catalog, table.meta.oid)?;
        let rank = names.iter().position(|busy| *busy == name.qualified);
        rank.filter(|_| name.database == database && table.home.is_some())
    };
    let tables = catalog.objects().filter_map(Object::as_table);
    let ranked = tables.filter_map(|table| Some((rank(table)?, table)));
    match ranked.min_by_key(|(rank, _)| *rank) {
        Some((_, table)) => format!("spread its busiest table: {}", spread(database, table)),
        None => format!(
            "set the option dbos.layout of the tables that {} uses to spread",
            names[0]
        ),
    }
}
