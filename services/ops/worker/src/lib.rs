//! A worker: runs the jobs of one pool and the tasks of one key.
//!
//! The crate `scheduler` takes and supervises the work. This crate connects it to a cluster, and
//! adds the duties that every worker shares, so that no particular process has to survive:
//!
//! * `task_login` gives tasks their database URLs, and `sponsor` lets them connect.
//! * `recovery` recovers the workflows of replicas that will not run again.
//! * A background worker also evaluates the alerts of provenance, and runs `storage_quotas` and `usage`.
//! * `relay` connects sandboxed tasks to the database.

mod public_roots;
mod recovery;
mod relay;
mod sponsor;
mod storage_quotas;
mod task_login;
mod usage;
pub mod workflow;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dbos_client::{CREDENTIAL_VARIABLES, Client, Login, first_field};
use dbos_cluster::background::{self, KEY, POOL, SLOTS};
use dbos_cluster::{ClusterSpec, Target};
use dbos_operation::service;
use dbos_operation::{Failure, Interrupts, Result, Servers, machine, notify, program};
use futures::future::LocalBoxFuture;
use provenance::alerts;
use scheduler::jobs::Jobs;
use scheduler::jobs::agent::{self, Mode, Offer, ReplicaDefaults, TaskLogin, TaskUrl};
use scheduler::runner::{ClusterLocation, Delegation, Runners};
use scheduler::{Registration, Scheduler, worker};
use tokio::sync::watch;
use tokio::time::timeout;

pub use dbos_cluster::cgroups::CGROUP_VARIABLE;
use sponsor::sponsor_tasks;
use task_login::{TaskLogins, for_drivers};

/// How long a worker that is told to stop at once tries to return its work.
const FAREWELL: Duration = Duration::from_secs(2);
/// How long an unattended worker waits after an error before it registers again.
const RESTART_PAUSE: Duration = Duration::from_secs(5);

/// What a worker offers, and where.
#[derive(Clone, Debug)]
pub struct Options {
    pub target: Target,
    /// The pool whose jobs it runs.
    pub pool: i32,
    /// Its name in the pool. The default is the host's name and the process id.
    pub name: Option<String>,
    /// The address at which its replicas and gang members are reached.
    pub address: String,
    /// The default is `capacity`, or else the machine's processors.
    pub cpus: Option<i32>,
    /// Bytes. The default is the machine's memory.
    pub memory: Option<u64>,
    /// The pool's workers that give the same name share one budget of processors and memory.
    pub share_machine: Option<String>,
    pub resources: Vec<(String, u64)>,
    pub labels: Vec<String>,
    /// For the locality policies: the node whose partitions are near, and the shard that it holds.
    pub node: Option<i32>,
    pub shard: i32,
    /// The cgroup v2 below which it enforces limits. The default is its own, if that is delegated.
    pub cgroup: Option<PathBuf>,
    /// Confine each task whose job names its processors to that many.
    pub confine_cpus: bool,
    /// Run only the tasks of `dbos task`.
    pub no_jobs: bool,
    /// For `dbos task`: the partition key, the id within it, and the number of slots.
    pub key: i32,
    pub id: Option<i32>,
    pub capacity: Option<i32>,
    /// The program `dbos`, whose command `runner` supervises the tasks.
    pub runner: PathBuf,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            target: Target::default(),
            pool: 0,
            name: None,
            address: "127.0.0.1".into(),
            cpus: None,
            memory: None,
            share_machine: None,
            resources: Vec::new(),
            labels: Vec::new(),
            node: None,
            shard: 0,
            cgroup: None,
            confine_cpus: false,
            no_jobs: false,
            key: 0,
            id: None,
            capacity: None,
            // This path stays valid when the program's file is replaced.
            runner: program::RUNNING.into(),
        }
    }
}

/// The tasks of a worker that has ended.
#[derive(Clone, Copy, Debug)]
pub struct Totals {
    pub finished: u64,
    /// Those that another worker has taken over.
    pub lost: u64,
}

impl std::fmt::Display for Totals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { finished, lost } = self;
        write!(
            f,
            "{finished} tasks finished, {lost} lost to another worker"
        )
    }
}

/// Who runs a worker.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// A user: an error ends the worker.
    Foreground,
    /// `dbos up`: errors are logged, and only a signal ends the worker.
    Background { takes_tasks: bool },
}

/// Runs until the first signal, and lets running tasks finish unless a second signal arrives.
pub fn run(options: Options) -> LocalBoxFuture<'static, Result<Totals>> {
    Box::pin(async { run_as(options.target.urls()?, options, Role::Foreground).await })
}

/// As [`run`], for a worker of `dbos up`. `data` tells it from the workers of other homes, and the
/// first worker has no `node`.
pub fn run_in_background<'a>(
    spec: &'a ClusterSpec,
    data: &'a Path,
    node: Option<u16>,
) -> LocalBoxFuture<'a, Result<Totals>> {
    Box::pin(async move {
        if spec.data != data {
            return Err(Failure::usage(format!(
                "the data of cluster {} is not in {}",
                spec.name,
                data.display()
            )));
        }
        let takes_tasks = node.is_none();
        let node = node.unwrap_or_else(|| spec.first_node());
        let now = humantime::format_rfc3339_seconds(std::time::SystemTime::now());
        notify(format!("the worker of node {node} started at {now}"));
        let options = Options {
            id: Some(background::id(spec)),
            key: KEY,
            pool: POOL,
            node: Some(node.into()),
            name: Some(format!("node-{node}")),
            address: spec.ip().to_string(),
            share_machine: Some(format!("{}@{}", spec.name, spec.ip())),
            target: spec.target(),
            ..Options::default()
        };
        run_as(
            spec.worker_urls(),
            options,
            Role::Background { takes_tasks },
        )
        .await
    })
}

/// The worker takes its tasks through `urls`, which may name another role than the target's.
async fn run_as(urls: Vec<String>, mut options: Options, role: Role) -> Result<Totals> {
    let name = options.name.get_or_insert_with(machine::process_name);
    // `os.connections` finds the worker by this name.
    let client_options = dbos_client::Options {
        application_name: format!("dbos worker {}/{name}", options.pool),
        ..service::options()
    };
    let servers = service::servers(&urls)?;
    let connect = || service::connect_to(&servers, &options.target, client_options.clone());
    let cgroup = delegation(&options)?;
    let processors = options
        .confine_cpus
        .then(scheduler::runner::Processors::own);
    let client = connect().await?;
    let task_client = if role == (Role::Background { takes_tasks: false }) {
        client.clone()
    } else {
        connect().await?
    };
    let logins = Arc::new(TaskLogins::new(&urls, &options.target, client.kind())?);
    let host = relay::SandboxHost::new(&client, &urls, &options.target)?;
    let is_first = role == Role::Background { takes_tasks: true };
    let mut interrupts = Interrupts::listen()?;
    let (mode, receiver) = watch::channel(Mode::Run);
    let worker = Worker {
        runners: Runners::new(options.runner.clone(), vec!["runner".into()], cgroup)
            .with_cluster(options.target.name.clone().filter(|name| name != "default"))
            .with_location(location(&options.target)?)
            .confining_to(processors.transpose()?)
            .with_sandbox_host(Arc::new(host))
            .hiding(hidden_variables(&urls))
            .with_open_files(dbos_operation::inherited::open_files()),
        logins,
        client,
        task_client,
        options,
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
        never = storage_quotas::watch(&worker.client, &worker.options.target), if is_first => match never {},
        never = sweep(&worker.task_client) => match never {},
        never = usage::watch(&worker.task_client, &worker.options), if role != Role::Foreground => match never {},
        () = signals => return Err(Failure::interrupted()),
        never = alerts::watch(&worker.client, &worker.options.target), if role != Role::Foreground => match never {},
    };
    let (jobs, tasks) = (jobs?, tasks?);
    if *mode.borrow() == Mode::Abort {
        return Err(Failure::interrupted());
    }
    Ok(Totals {
        finished: tasks.finished + jobs,
        lost: tasks.lost,
    })
}

/// Cleans up after branches, and after the writers of files that have died.
async fn sweep(client: &Client) -> std::convert::Infallible {
    const INTERVAL: Duration = Duration::from_secs(15);
    /// A claim on a file counts as idle after this time.
    const AFTERMATH: Duration = Duration::from_secs(30);
    let mut writes = client.writes(AFTERMATH);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let branches = branches::sweep(client).await;
        match branches.and(dbfs::posix::end_idle_claims(client).await) {
            Ok(()) => writes.wait().await,
            Err(error) if scheduler::jobs::is_not_installed(&error) => writes.wait().await,
            Err(error) => tracing::debug!(%error, "cannot clean up after branches and writers"),
        }
    }
}

/// Runners for a command that runs sandboxed programs itself, with its own login.
pub fn local_runners(client: &Client, target: &dbos_cluster::Target) -> Result<Runners> {
    let urls = target.urls()?;
    let host = relay::SandboxHost::new(client, &urls, target)?;
    let runners = Runners::new(
        dbos_operation::program::path()?.into(),
        vec!["runner".into()],
        None,
    );
    Ok(runners
        .with_sandbox_host(Arc::new(host))
        .hiding(hidden_variables(&urls))
        .with_open_files(dbos_operation::inherited::open_files()))
}

fn delegation(options: &Options) -> Result<Option<Delegation>> {
    let inherited = std::env::var_os(CGROUP_VARIABLE).filter(|path| !path.is_empty());
    Ok(
        match &options.cgroup.clone().or(inherited.map(PathBuf::from)) {
            Some(path) => Some(Delegation::open(path)?),
            None => Delegation::detect(),
        },
    )
}

/// `None` if the target is a URL with credentials, which no task may get.
fn location(target: &Target) -> Result<Option<ClusterLocation>> {
    if let Some(spec) = target.cluster()? {
        let urls: Vec<String> = spec.ids().into_iter().map(|node| spec.url(node)).collect();
        // No variable of a task names the administrator's certificate.
        let mut first = dbos_client::Parameters::parse(&spec.first_url())?;
        first.retain(|key, _| !["sslcert", "sslkey"].contains(&key));
        return Ok(Some(ClusterLocation {
            data_home: dbos_cluster::data_home()?.to_str().map(Into::into),
            urls: urls.join(","),
            task_url: for_drivers(&first.to_string()),
        }));
    }
    let servers = dbos_client::Target::parse(&target.urls()?.join(","))?;
    let urls = servers.urls().join(",");
    let logs_in = servers.logins().iter().any(Login::has_credentials);
    Ok((!logs_in).then_some(ClusterLocation {
        data_home: None,
        task_url: servers
            .urls()
            .first()
            .map(|url| for_drivers(url))
            .unwrap_or_default(),
        urls,
    }))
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
    options: Options,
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
                Err(failure) if self.role != Role::Foreground => failure.report(),
                ended => return ended,
            }
            let stop = self.reaches(|mode| *mode != Mode::Run);
            if timeout(RESTART_PAUSE, stop).await.is_ok() {
                return Ok(T::default());
            }
        }
    }

    async fn run_jobs(&self) -> Result<u64> {
        let options = &self.options;
        if options.no_jobs {
            return Ok(0);
        }
        let agent = agent::Options {
            offer: Offer {
                name: options.name.clone(),
                host: options.address.clone(),
                cpus: options
                    .cpus
                    .or(options.capacity)
                    .unwrap_or_else(machine::cpus),
                memory: options.memory.unwrap_or_else(machine::memory),
                resources: options.resources.iter().cloned().collect(),
                labels: options.labels.clone(),
                shards: vec![options.shard],
            },
            node: options.node,
            runners: self.runners.clone(),
            replica_defaults: self.replica_defaults(),
            task_url: self.task_url(),
            log: |line| notify(line),
        };
        let jobs = Jobs::new(self.client.clone(), options.pool);
        let shared = options.share_machine.as_deref();
        let work = agent::run_sharing(&jobs, &agent, shared, self.mode.clone());
        tokio::select! {
            finished = work => Ok(finished?),
            never = recovery::run(&jobs, &options.target) => match never {},
            never = self.logins.follow_rotations() => match never {},
        }
    }

    /// The database URLs and the executor id, from the nodes that are alive when a replica starts.
    fn replica_defaults(&self) -> ReplicaDefaults {
        let (logins, client, pool) = (self.logins.clone(), self.client.clone(), self.options.pool);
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
            let id = match self.options.id {
                Some(id) => id,
                None => self.free_id(tried).await?,
            };
            match self.run_tasks_as(id).await {
                Err(error)
                    if self.options.id.is_none() && error.sqlstate() == Some(worker::ID_TAKEN) =>
                {
                    tried = id;
                }
                report => return Ok(report?),
            }
        }
    }

    /// The lowest id above `above` that no worker with a recent heartbeat has.
    async fn free_id(&self, above: i32) -> Result<i32> {
        let sql = "SELECT array_agg(worker_id ORDER BY worker_id) FROM worker \
                   WHERE p_key = $1 AND worker_id > $2 AND last_seen > now() - interval '5 seconds'";
        let key = self.options.key;
        let rows = self.client.read(key, sql, &[&key, &above]).await?;
        let taken = first_field::<Option<Vec<i32>>>(&rows)?.unwrap_or_default();
        let in_a_row = taken
            .iter()
            .zip(above + 1..)
            .take_while(|(id, next)| *id == next);
        Ok(above + 1 + in_a_row.count() as i32)
    }

    async fn run_tasks_as(&self, worker_id: i32) -> dbos_client::Result<worker::Report> {
        let (key, slots) = (self.options.key, self.options.capacity.unwrap_or(SLOTS));
        notify(format!(
            "worker {worker_id} of key {key}: {slots} slots, until Ctrl-C"
        ));
        let options = worker::Options {
            on_silence: |error| {
                notify(format!(
                    "dbos: no answer from the database ({error}): this worker keeps trying until it is stopped"
                ));
            },
            ..worker::Options::new(Registration {
                key,
                worker_id,
                slots,
                shard: self.options.shard,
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
