//! `dbos worker`: runs the jobs of one pool and the tasks of one key.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use dbos_client::{CREDENTIAL_VARIABLES, Client, Login, first_field};
use scheduler::jobs::Jobs;
use scheduler::jobs::agent::{self, Mode, Offer, ReplicaDefaults, TaskLogin, TaskUrl};
use scheduler::runner::{Delegation, Runners};
use scheduler::{Registration, Scheduler, worker};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::args::TargetArgs;
use crate::db;
use crate::exit::{Failure, Result, tell};
use crate::interrupts::Interrupts;
use crate::jobs::{sponsor::sponsor_tasks, task_login::TaskLogins, units};
use crate::machine;
use crate::provenance::alert;
use crate::service::{client_at, failure};
use crate::workflow::recovery;

/// How long a worker that is told to stop at once tries to return its work.
const FAREWELL: Duration = Duration::from_secs(2);
/// How long an unattended worker waits after an error before it registers again.
const RESTART_PAUSE: Duration = Duration::from_secs(5);
pub const SLOTS: i32 = 4;

#[derive(Args, Clone, Debug, Default)]
pub struct WorkerArgs {
    /// Processors to offer to jobs [default: --capacity, or else those of this machine]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub cpus: Option<i32>,
    /// Memory to offer to jobs, such as 16G [default: that of this machine]
    #[arg(long, value_name = "SIZE", value_parser = units::size)]
    pub memory: Option<u64>,
    /// Share one budget of processors and memory with the pool's other workers that give this name
    #[arg(long, value_name = "NAME")]
    pub share_machine: Option<String>,
    /// A counted resource to offer, such as gpu=2. May be repeated
    #[arg(long, value_name = "NAME=N", value_parser = units::resource)]
    pub resource: Vec<(String, u64)>,
    /// A label that --constraint can ask for, such as ssd or zone=a. May be repeated
    #[arg(long, value_delimiter = ',')]
    pub label: Vec<String>,
    /// The pool whose jobs this worker runs
    #[arg(long, default_value_t = 0)]
    pub pool: i32,
    /// The worker's name in `dbos job workers` [default: host name and process id]
    #[arg(long, value_name = "NAME")]
    pub worker_name: Option<String>,
    /// The address at which replicas and gang members on this worker are reached
    #[arg(long, value_name = "HOST", default_value = "127.0.0.1")]
    pub address: String,
    /// For the locality policy: be near the partitions that this node leads
    #[arg(long, value_name = "N")]
    pub node: Option<i32>,
    /// Enforce limits in groups below this cgroup v2 [default: the worker's own, if delegated]
    #[arg(long, value_name = "DIR")]
    pub cgroup: Option<PathBuf>,
    /// Run only the tasks of `dbos task`, and no jobs
    #[arg(long)]
    pub no_jobs: bool,
    /// For `dbos task`: the worker's id within its key [default: the lowest free one]
    #[arg(long, value_parser = clap::value_parser!(i32).range(0..))]
    pub id: Option<i32>,
    /// For `dbos task`: the partition key whose tasks this worker takes
    #[arg(long, default_value_t = 0)]
    pub key: i32,
    /// For `dbos task`: the number of tasks that may run at the same time [default: 4]
    #[arg(long, value_parser = clap::value_parser!(i32).range(1..))]
    pub capacity: Option<i32>,
    /// The data shard that this worker holds, for the locality policies
    #[arg(long, default_value_t = 0)]
    pub shard: i32,
    /// End with one line of JSON: the numbers of tasks finished and lost to another worker
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

/// Who runs a worker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// A user: an error ends the worker.
    Foreground,
    /// `dbos up`: errors are logged, and only a signal ends the worker.
    Background { takes_tasks: bool },
}

/// The default of `--cgroup`. It also reaches the workers of `dbos up`, which take no flags.
pub const CGROUP_VARIABLE: &str = "DBOS_CGROUP";

/// Runs until the first signal, and lets running tasks finish unless a second signal arrives.
pub async fn run(args: WorkerArgs, role: Role) -> Result<()> {
    run_as(db::urls(&args.target)?, args, role).await
}

/// As [`run`]. The worker takes its tasks through `urls`, which may name another role.
pub async fn run_as(urls: Vec<String>, args: WorkerArgs, role: Role) -> Result<()> {
    let inherited = std::env::var_os(CGROUP_VARIABLE).filter(|path| !path.is_empty());
    let cgroup = match &args.cgroup.clone().or(inherited.map(PathBuf::from)) {
        Some(path) => Some(Delegation::open(path)?),
        None => Delegation::detect(),
    };
    let client = client_at(&urls, &args.target).await?;
    let task_client = client_at(&urls, &args.target).await?;
    let logins = Arc::new(TaskLogins::new(&urls, &args.target, client.kind())?);
    let mut interrupts = Interrupts::listen()?;
    let (mode, receiver) = watch::channel(Mode::Run);
    let worker = Worker {
        // This path stays valid when the program's file is replaced.
        runners: Runners::new("/proc/self/exe".into(), vec!["runner".into()], cgroup)
            .hiding(hidden_variables(&urls))
            .with_open_files(crate::inherited::open_files()),
        logins,
        client,
        task_client,
        args,
        role,
        mode: receiver,
    };
    let signals = async {
        for next in [Mode::Drain, Mode::Abort] {
            interrupts.recv().await;
            mode.send_replace(next);
        }
        tokio::time::sleep(FAREWELL).await;
    };
    // An error in one half stops the other half's work in good order.
    let abort = |_: &Failure| mode.send_modify(|mode| *mode = Mode::Abort);
    let both = async {
        tokio::join!(
            async {
                worker
                    .keep(async || worker.run_tasks().await)
                    .await
                    .inspect_err(abort)
            },
            async {
                worker
                    .keep(async || worker.run_jobs().await)
                    .await
                    .inspect_err(abort)
            },
        )
    };
    let (tasks, jobs) = tokio::select! {
        ended = both => ended,
        never = sponsor_tasks(&worker.client) => match never {},
        () = signals => return Err(Failure::interrupted()),
        never = alert::watch(&worker.args.target), if role != Role::Foreground => match never {},
    };
    let (jobs, tasks) = (jobs?, tasks?);
    if *mode.borrow() == Mode::Abort {
        return Err(Failure::interrupted());
    }
    let (finished, lost) = (tasks.finished + jobs, tasks.lost);
    match worker.args.json {
        true => println!("{}", json!({"finished": finished, "lost": lost})),
        false => println!("{finished} tasks finished, {lost} lost to another worker"),
    }
    Ok(())
}

/// A worker that logs in keeps the variables with credentials from its tasks.
fn hidden_variables(urls: &[String]) -> &'static [&'static str] {
    let logs_in = |url: &String| Login::parse(url).is_ok_and(|login| login.has_credentials());
    match urls.iter().any(logs_in) {
        true => &CREDENTIAL_VARIABLES,
        false => &[],
    }
}

struct Worker {
    args: WorkerArgs,
    role: Role,
    client: Client,
    /// For `dbos task`. Its calls may wait for a lock, and must not hold up those of jobs.
    task_client: Client,
    runners: Runners,
    logins: Arc<TaskLogins>,
    mode: watch::Receiver<Mode>,
}

impl Worker {
    async fn reaches(&self, is_reached: impl Fn(&Mode) -> bool) {
        let _ = self.mode.clone().wait_for(is_reached).await;
    }

    /// In the background, starts `work` again after an error.
    async fn keep<T: Default>(&self, work: impl AsyncFn() -> Result<T>) -> Result<T> {
        loop {
            match work().await {
                Err(failure) if self.role != Role::Foreground => failure.print(),
                ended => return ended,
            }
            let stop = self.reaches(|mode| *mode != Mode::Run);
            if timeout(RESTART_PAUSE, stop).await.is_ok() {
                return Ok(T::default());
            }
        }
    }

    async fn run_jobs(&self) -> Result<u64> {
        let args = &self.args;
        if args.no_jobs {
            return Ok(0);
        }
        let options = agent::Options {
            offer: Offer {
                name: Some(
                    args.worker_name
                        .clone()
                        .unwrap_or_else(machine::process_name),
                ),
                host: args.address.clone(),
                cpus: args.cpus.or(args.capacity).unwrap_or_else(machine::cpus),
                memory: args.memory.unwrap_or_else(machine::memory),
                resources: args.resource.iter().cloned().collect(),
                labels: args.label.clone(),
                shards: vec![args.shard],
            },
            node: args.node,
            runners: self.runners.clone(),
            replica_defaults: self.replica_defaults(),
            task_url: self.task_url(),
            log: |line| tell(line),
        };
        let jobs = Jobs::new(self.client.clone(), args.pool);
        let shared = args.share_machine.as_deref();
        let work = agent::run_sharing(&jobs, &options, shared, self.mode.clone());
        tokio::select! {
            finished = work => finished.map_err(failure),
            never = recovery::run(&jobs, &args.target) => match never {},
            never = self.logins.follow_rotations() => match never {},
        }
    }

    /// The database URLs and the executor id, from the nodes that are alive when a replica starts.
    fn replica_defaults(&self) -> ReplicaDefaults {
        let (logins, client, pool) = (self.logins.clone(), self.client.clone(), self.args.pool);
        Arc::new(move |instance: &str, login: Option<&TaskLogin>| {
            let deployment = logins.deployment(login, pool);
            deployment.variables(instance, &client.topology().nodes)
        })
    }

    fn task_url(&self) -> TaskUrl {
        let (logins, client) = (self.logins.clone(), self.client.clone());
        Arc::new(move |user: &str| logins.url(user, &client.topology().nodes))
    }

    async fn run_tasks(&self) -> Result<worker::Report> {
        if self.role == (Role::Background { takes_tasks: false }) {
            return Ok(worker::Report::default());
        }
        let mut tried = 0;
        loop {
            let id = match self.args.id {
                Some(id) => id,
                None => self.free_id(tried).await?,
            };
            match self.run_tasks_as(id).await {
                Err(error)
                    if self.args.id.is_none() && error.sqlstate() == Some(worker::ID_TAKEN) =>
                {
                    tried = id;
                }
                report => return report.map_err(failure),
            }
        }
    }

    /// The lowest id above `above` that no worker with a recent heartbeat has.
    async fn free_id(&self, above: i32) -> Result<i32> {
        let sql = "SELECT array_agg(worker_id ORDER BY worker_id) FROM worker \
                   WHERE p_key = $1 AND worker_id > $2 AND last_seen > now() - interval '5 seconds'";
        let key = self.args.key;
        let rows = self.client.read(key, sql, &[&key, &above]).await;
        let taken = rows.and_then(|rows| first_field::<Option<Vec<i32>>>(&rows));
        let taken = taken.map_err(failure)?.unwrap_or_default();
        let in_a_row = taken
            .iter()
            .zip(above + 1..)
            .take_while(|(id, next)| *id == next);
        Ok(above + 1 + in_a_row.count() as i32)
    }

    async fn run_tasks_as(&self, worker_id: i32) -> dbos_client::Result<worker::Report> {
        let (key, slots) = (self.args.key, self.args.capacity.unwrap_or(SLOTS));
        tell(format!(
            "worker {worker_id} of key {key}: {slots} slots, until Ctrl-C"
        ));
        let options = worker::Options {
            on_silence: |error| {
                tell(format!(
                    "dbos: no answer from the database ({error}): this worker keeps trying until it is stopped"
                ));
            },
            ..worker::Options::new(Registration {
                key,
                worker_id,
                slots,
                shard: self.args.shard,
                url: None,
            })
        };
        let scheduler = Scheduler::new(self.task_client.clone());
        let stop = self.reaches(|mode| *mode != Mode::Run);
        tokio::select! {
            report = worker::run_supervised(&scheduler, &options, self.runners.clone(), stop) => report,
            () = self.reaches(|mode| *mode == Mode::Abort) => {
                let _ = timeout(FAREWELL, scheduler.leave(key, worker_id)).await;
                Ok(worker::Report::default())
            }
        }
    }
}
