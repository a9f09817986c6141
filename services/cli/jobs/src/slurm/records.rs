//! Reads jobs as Slurm lists them: one record for each task of an array, or for its unstarted tasks.

use std::collections::{BTreeMap, BTreeSet};

use dbos_client::Params;
use dbos_operation::{Failure, Result};
use scheduler::jobs::spec::Array;
use scheduler::jobs::spec::sbatch::{Options, hostlist, unix_user};
use scheduler::jobs::{Jobs, slurm};
use serde::Deserialize;
use serde_json::Value;

use super::cluster::{Cluster, Partition};
use super::{ids, nodes};

pub const STATES: &str = "PD:PENDING R:RUNNING CG:COMPLETING CD:COMPLETED CA:CANCELLED F:FAILED TO:TIMEOUT \
    NF:NODE_FAIL PR:PREEMPTED OOM:OUT_OF_MEMORY S:SUSPENDED CF:CONFIGURING BF:BOOT_FAIL DL:DEADLINE \
    RQ:REQUEUED RH:REQUEUE_HOLD RS:RESIZING RV:REVOKED SE:SPECIAL_EXIT ST:STOPPED \
    SI:SIGNALING SO:STAGE_OUT RD:RESV_DEL_HOLD RF:REQUEUE_FED";
pub const INVALID_ID: &str = "Invalid job id specified";
/// Jobs in one query, and tasks of each.
const PAGE: usize = 200;
/// The most tasks that a command lists one by one from a range.
const EXPANDED_MAX: usize = 100_000;

/// A row of `slurm::TASKS`.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub struct Record {
    pub pool: i32,
    pub job_id: i64,
    pub name: String,
    pub user_name: String,
    pub kind: String,
    pub state: String,
    pub priority: i64,
    pub throttle: Option<u64>,
    pub comment: Option<String>,
    pub held: Option<bool>,
    pub nodes: u64,
    first_index: u64,
    task_index: u64,
    stride: u64,
    pub attempts: u64,
    pub hold: Option<String>,
    pub is_dependent: bool,
    pub is_throttled: Option<bool>,
    pub is_over_quota: Option<bool>,
    pub is_stopping: bool,
    pub cwd: Option<String>,
    pub requeue: Option<bool>,
    pub slurm: Value,
    pub command: Option<String>,
    pub labels: Option<Vec<String>>,
    pub resources: Option<BTreeMap<String, u64>>,
    pub cpus: Option<u64>,
    pub memory: Option<u64>,
    pub time_limit_s: Option<f64>,
    pub cause: Option<String>,
    pub exit_code: Option<i32>,
    pub signal: Option<i32>,
    pub cpu_s: Option<f64>,
    pub peak_memory: Option<u64>,
    pub submitted_s: f64,
    pub queued_s: Option<f64>,
    pub started_s: Option<f64>,
    pub ended_s: Option<f64>,
    pub now_s: f64,
    pub dependency: Option<String>,
    task_dependency: Option<String>,
    /// The job that runs this task of an array of several nodes.
    gang_id: Option<i64>,
    workers: Option<Vec<i32>>,
    /// The rest is not from the query. These are the first, last and stride of an array's tasks.
    pub ranges: Vec<[u64; 3]>,
    pub partition: String,
    pub node_names: Vec<String>,
    pub stored_job_id: Option<i64>,
    pub stored_task_id: Option<i64>,
}

/// `7`, `7_3` or `7_[3-9]`.
pub struct Selector {
    pub pool: i32,
    pub job_id: i64,
    pub tasks: Option<Vec<[u64; 3]>>,
}

impl Selector {
    pub async fn all_of(cluster: &Cluster, lists: &[String]) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for text in lists.iter().flat_map(|list| hostlist::items(list)) {
            let invalid = || Failure::new(format!("Invalid job id: {text}"));
            let (number, tasks) = text.split_once('_').unzip();
            let number = number.unwrap_or(text).parse().ok().filter(|id| *id > 0);
            let (pool, job_id, index) = ids::resolve(cluster, number.ok_or_else(invalid)?).await?;
            let tasks = match tasks.filter(|tasks| *tasks != "*") {
                Some(tasks) => {
                    let array = tasks.trim_matches(['[', ']']).parse::<Array>();
                    Some(array.map_err(|_| invalid())?.ranges)
                }
                None => index.map(|index| vec![[index as u64, index as u64, 1]]),
            };
            all.push(Self {
                pool,
                job_id,
                tasks,
            });
        }
        Ok(all)
    }
}

/// Which records a command wants, beside its `--name`, `--user`, `--partition` and the like.
pub struct Query<'a> {
    pub options: &'a Options,
    /// Empty for all jobs.
    pub jobs: Vec<Selector>,
    /// Tasks that have ended count from this time on. None leaves them out.
    pub ended_since_s: Option<f64>,
}

/// The long names of the states that an option lists.
pub fn states(options: &Options, option: &str) -> Result<Option<Vec<&'static str>>> {
    let mut found = Vec::new();
    for given in options.list(option).into_iter().flatten() {
        let all = STATES.split(' ').filter_map(|pair| pair.split_once(':'));
        let matching = Vec::from_iter(
            all.filter(|(short, long)| [*short, *long, "ALL"].contains(&&*given.to_uppercase())),
        );
        if matching.is_empty() {
            return Err(Failure::new(format!(
                "Invalid job state specified: {given}"
            )));
        }
        found.extend(matching.iter().map(|own| own.1));
    }
    Ok(options.has(option).then_some(found))
}

fn indexes(ranges: &[[u64; 3]]) -> impl Iterator<Item = u64> {
    ranges
        .iter()
        .flat_map(|[first, last, stride]| (*first..=*last).step_by(*stride as usize))
}

impl Record {
    /// One record for each task.
    pub fn expanded(&self) -> Box<dyn Iterator<Item = Self> + '_> {
        if self.ranges.is_empty() {
            return Box::new([self.clone()].into_iter());
        }
        let bare = Self {
            ranges: Vec::new(),
            ..self.clone()
        };
        Box::new(indexes(&self.ranges).map(move |index| Self {
            ranges: vec![[index, index, 1]],
            ..bare.clone()
        }))
    }
}

impl Query<'_> {
    /// In the order of their ids.
    pub async fn read(&self, cluster: &Cluster) -> Result<Vec<Record>> {
        let (options, mut all) = (self.options, Vec::<Record>::new());
        let mut users = options
            .list("user")
            .map(|names| Vec::from_iter(names.into_iter().map(|own| cluster.user(own))));
        if options.has("me") {
            users = Some(vec![cluster.user(&unix_user())]);
        }
        let nodes = options.get("nodelist").map(nodes::workers).transpose()?;
        let has = |option, value: Option<&str>| {
            options
                .list(option)
                .is_none_or(|all| value.is_some_and(|own| all.contains(&own)))
        };
        let is_wanted = |own: &Record| {
            has("name", Some(&own.name))
                && has("account", own.slurm["account"].as_str())
                && has("qos", own.slurm["qos"].as_str())
                && users
                    .as_ref()
                    .is_none_or(|all| all.contains(&own.user_name))
                && nodes
                    .as_ref()
                    .is_none_or(|all| own.node_names.iter().any(|name| all.contains(name)))
                && (own.is_active()
                    || self
                        .ended_since_s
                        .is_some_and(|since| own.ended_s.is_none_or(|end| end >= since)))
        };
        for partition in cluster.chosen(options) {
            for record in self
                .read_pool(cluster, partition, &users)
                .await?
                .into_iter()
                .filter(is_wanted)
            {
                let key = |own: &Record| {
                    (own.kind == "array" && own.attempts == 0)
                        .then(|| (own.pool, own.job_id, own.state.clone()))
                };
                match all
                    .last_mut()
                    .filter(|last| key(last).is_some() && key(last) == key(&record))
                {
                    Some(last) => last.ranges.extend(record.ranges),
                    None => all.push(record),
                }
            }
        }
        Ok(all)
    }

    /// The jobs of a pool, each with the chosen indexes unless all are.
    async fn select(
        &self,
        jobs: &Jobs,
        users: &Option<Vec<String>>,
    ) -> Result<BTreeMap<i64, Option<BTreeSet<u64>>>> {
        let mut chosen = BTreeMap::new();
        for own in self.jobs.iter().filter(|own| own.pool == jobs.pool()) {
            match (
                chosen.entry(own.job_id).or_insert(Some(BTreeSet::new())),
                &own.tasks,
            ) {
                (Some(_), Some(ranges)) if indexes(ranges).nth(EXPANDED_MAX).is_some() => {
                    return Err(Failure::new(format!(
                        "a job id names at most {EXPANDED_MAX} tasks"
                    )));
                }
                (Some(known), Some(ranges)) => known.extend(indexes(ranges)),
                (known, _) => *known = None,
            }
        }
        let (active, names) = (
            "state <> 'succeeded' AND state IN ('pending', 'running')",
            self.options.list("name"),
        );
        // Each condition follows an index.
        let conditions = match (&names, self.ended_since_s) {
            _ if !self.jobs.is_empty() => vec![],
            (_, None) => vec![active],
            (Some(_), _) => vec!["name = ANY ($3)"],
            (None, Some(_)) => vec![
                active,
                "finished_at IS NOT NULL AND finished_at >= to_timestamp($4)",
            ],
        };
        for condition in conditions {
            let sql = format!(
                "SELECT job_id FROM sched.job WHERE pool = $1 AND kind <> 'service' AND array_id IS NULL \
                 AND ($2::text[] IS NULL OR user_name = ANY ($2)) AND ($3::text[] IS NULL OR name = ANY ($3)) \
                 AND (finished_at < to_timestamp($4::float8)) IS NOT TRUE AND {condition}"
            );
            let params: Params<'_> = &[&jobs.pool(), users, &names, &self.ended_since_s];
            chosen.extend(
                jobs.client()
                    .read(jobs.pool(), &sql, params)
                    .await?
                    .iter()
                    .map(|row| (row.get::<_, i64>(0), None)),
            );
        }
        Ok(chosen)
    }

    async fn page(&self, jobs: &Jobs, ids: &[i64], from: u64) -> Result<Vec<Record>> {
        let params: Params<'_> = &[
            &ids,
            &(from as i64),
            &(PAGE as i64),
            &self.ended_since_s.is_none(),
        ];
        let mut page: Vec<Record> =
            serde_json::from_value(jobs.query(slurm::TASKS, params).await?.into())
                .map_err(Failure::new)?;
        page.sort_by_key(|own| (own.job_id, own.task_index));
        for record in &mut page {
            let both = record.dependency.take().into_iter();
            let both = both.chain(record.task_dependency.take());
            record.dependency = both.reduce(|jobs, tasks| jobs + "," + &tasks);
        }
        Ok(page)
    }

    /// Gives the started tasks of arrays of several nodes the nodes, times and results of their gangs.
    async fn add_gangs(&self, jobs: &Jobs, records: &mut [Record]) -> Result<()> {
        let gang_of = |task: &Record| {
            let is_started = !["waiting", "pending"].contains(&&*task.state);
            task.gang_id.filter(|_| is_started)
        };
        let ids = Vec::from_iter(records.iter().filter_map(gang_of));
        let mut gangs = BTreeMap::new();
        for ids in ids.chunks(PAGE) {
            let page = self.page(jobs, ids, 0).await?;
            gangs.extend(page.into_iter().map(|gang| (gang.job_id, gang)));
        }
        for task in records {
            let Some(gang) = gang_of(task).and_then(|id| gangs.remove(&id)) else {
                continue;
            };
            // A gang that is queued again shows as pending.
            let shown = if task.is_active() { &gang } else { &*task };
            *task = Record {
                state: shown.state.clone(),
                job_id: task.job_id,
                kind: task.kind.clone(),
                throttle: task.throttle,
                first_index: task.first_index,
                task_index: task.task_index,
                ..gang
            };
        }
        Ok(())
    }

    async fn read_pool(
        &self,
        cluster: &Cluster,
        partition: &Partition,
        users: &Option<Vec<String>>,
    ) -> Result<Vec<Record>> {
        let (jobs, mut all) = (cluster.jobs(partition.pool), Vec::new());
        let chosen = self.select(&jobs, users).await?;
        let ids = Vec::from_iter(chosen.keys().copied());
        let mut due = Vec::from_iter(ids.chunks(PAGE).map(|ids| (ids.to_vec(), 0)));
        while let Some((ids, from)) = due.pop() {
            let page = self.page(&jobs, &ids, from).await?;
            for last in page
                .chunk_by(|a, b| a.job_id == b.job_id)
                .filter_map(|own| own.get(PAGE - 1))
            {
                let next = last.task_index + 1;
                let next = chosen[&last.job_id]
                    .as_ref()
                    .map_or(Some(next), |wanted| wanted.range(next..).next().copied());
                due.extend(next.map(|next| (vec![last.job_id], next)));
            }
            all.extend(page);
        }
        self.add_gangs(&jobs, &mut all).await?;
        let workers = cluster
            .workers
            .iter()
            .filter(|own| own.pool == partition.pool);
        let names = BTreeMap::from_iter(workers.map(|own| (own.worker_id, &own.name)));
        all.retain_mut(|own| {
            own.partition = partition.name();
            own.node_names = own
                .workers
                .iter()
                .flatten()
                .map(|id| {
                    names
                        .get(id)
                        .map_or_else(|| format!("worker-{id}"), |name| (*name).clone())
                })
                .collect();
            own.node_names
                .sort_by_key(|name| (name.len(), name.clone()));
            let (range @ [first, last, stride], wanted) = (
                [own.first_index, own.task_index, own.stride],
                &chosen[&own.job_id],
            );
            own.ranges = match wanted {
                _ if !["array", "graph"].contains(&&*own.kind) => Vec::new(),
                None => vec![range],
                Some(wanted) => wanted
                    .range(first..=last)
                    .filter(|at| (*at - first) % stride == 0)
                    .map(|at| [*at, *at, 1])
                    .collect(),
            };
            wanted.is_none() || !own.ranges.is_empty()
        });
        all.sort_by_key(|own| (own.job_id, own.task_index));
        ids::add_stored(&jobs, &mut all).await?;
        Ok(all)
    }
}
