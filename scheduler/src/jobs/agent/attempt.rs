//! One attempt, from its order to its last event.

use std::future::pending;
use std::time::Duration;

use dbos_client::first_field;
use futures::FutureExt;
use serde::Serialize;
use tokio::sync::{OnceCell, mpsc, oneshot, watch};

use super::allocation::Allocation;
use super::atomic::Atomic;
use super::gang::Member;
use super::health::{Check, Probe};
use super::login::Logins;
use super::order::{AttemptId, Order};
use super::output::Log;
use super::owner::{Owner, harmless_variables};
use super::sandbox::{self, Access, Files, Identity, Sandboxes, Spares};
use super::{ReplicaDefaults, TaskUrl};
use crate::jobs::Jobs;
use crate::jobs::spec::MOUNTS;
use crate::processes::SandboxFiles;
use crate::runner::{Amendments, Cause, Deadline, Ended, Link, Output, Runners, Share, Start};
use crate::steps::pmi::Abort;
use crate::worker::may_pass;

const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Slows the attempts of a replica while other programs have all ports of its pool.
const TAKEN_PORT_PAUSE: Duration = Duration::from_millis(100);

/// The order to stop, which is the drop of its sender, and the changes of a running attempt.
type Steering = (oneshot::Receiver<()>, watch::Receiver<Amendments>);

/// What the attempts of one registration of a worker share.
pub struct Context {
    pub jobs: Jobs,
    pub runners: Runners,
    pub host: String,
    pub worker_name: String,
    pub replica_defaults: ReplicaDefaults,
    pub task_url: TaskUrl,
    pub logins: Logins,
    pub attempts: super::running::Attempts,
    pub sandboxes: Sandboxes,
    pub spare_mounts: Spares,
    pub has_provenance: OnceCell<bool>,
    pub lease: watch::Receiver<Deadline>,
    pub events: mpsc::UnboundedSender<Event>,
}

impl Context {
    /// True if the server knows `dbos.job`. A node that does not would refuse a task's psql.
    async fn has_provenance(&self) -> std::io::Result<bool> {
        let sql = "SELECT current_setting('dbos.job', true) IS NOT NULL";
        let read = || self.jobs.client().read_all(sql, &[]);
        let ask = || async { first_field::<bool>(&self.while_leased(read).await?) };
        let known = self.has_provenance.get_or_try_init(ask).await;
        known.copied().map_err(std::io::Error::other)
    }

    /// Repeats a call whose error may pass, for as long as the worker's lease lasts.
    pub async fn while_leased<T, F>(&self, call: impl Fn() -> F) -> dbos_client::Result<T>
    where
        F: Future<Output = dbos_client::Result<T>>,
    {
        loop {
            match call().await {
                Err(error) if may_pass(&error) && !self.lease.borrow().left().is_zero() => {}
                result => return result,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// An element of the events that `sched.sync` takes.
#[derive(Debug, Serialize)]
pub struct Event {
    #[serde(flatten)]
    pub id: AttemptId,
    #[serde(flatten)]
    pub ended: Option<Ended>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pmi_port: Option<u16>,
}

impl Event {
    pub fn end(id: AttemptId, ended: Ended) -> Self {
        Self {
            id,
            ended: Some(ended),
            healthy: None,
            pmi_port: None,
        }
    }
}

/// Runs the attempt and stores its output. Its end is reported last, so that a job which has ended
/// has its whole output.
pub async fn run(
    context: &Context,
    mut order: Order,
    gpus: Option<Vec<String>>,
    steering: Steering,
) {
    let mut log = Log::new(context, order.id, order.is_service());
    // A reader of the output learns of this attempt even if it prints nothing.
    if order.id.attempt > 1 && !order.is_service() {
        log.notice(&format!("attempt {} starts", order.id.attempt));
    }
    let ended = execute(context, &mut order, gpus, steering, &mut log).await;
    let ended = ended.unwrap_or_else(|error| Ended::not_started(&error));
    if let (Cause::NotStarted, Some(detail)) = (ended.cause, &ended.detail) {
        log.notice(detail);
    }
    log.finish().await;
    let _ = context.events.send(Event::end(order.id, ended));
}

/// An attempt that is ready to start.
struct Prepared {
    owner: Option<Owner>,
    start: Start,
    check: Option<Check>,
    /// Dropping it ends the sandbox's database connections.
    access: Option<Access>,
    atomic: Option<Atomic>,
    member: Option<Member>,
    sandbox_files: Option<SandboxFiles>,
    _allocation: Allocation,
    _processors: Option<Share>,
}

async fn prepare(
    context: &Context,
    order: &mut Order,
    gpus: Option<Vec<String>>,
    log: &mut Log<'_>,
) -> std::io::Result<Prepared> {
    let launch = order.launch()?;
    let mut owner = None;
    if launch.owned {
        owner = Some(Owner::of(context, order.id.job_id, launch.pool_rule.is_some(), log).await?);
    }
    let wanted = sandbox::wanted(&launch, order, owner.as_ref())?;
    let mut defaults = context.replica_defaults.clone();
    if wanted.is_some() {
        order
            .environment
            .get_or_insert_with(|| harmless_variables().to_string());
        defaults = sandbox::relayed(defaults);
    }
    let (is_atomic, is_reviewed, branch) = (launch.atomic, launch.review, launch.branch.clone());
    let mut allocation = Allocation::of(context, order, &launch, wanted.is_some());
    let confinement = context
        .runners
        .processors
        .as_ref()
        .zip(order.named_cpus(&launch));
    let share = confinement.map(|(processors, count)| processors.take(count));
    let (mut start, check) = order.prepare(launch, gpus.as_deref(), &defaults, owner.as_ref())?;
    if let Some(share) = &share {
        start.processors.clone_from(&share.numbers);
    }
    super::discovery::rename_stored_variable(&mut start)?;
    if wanted.is_none() {
        start.variables.remove(MOUNTS);
        super::discovery::set_variables(&context.runners, owner.as_ref(), &mut start)?;
    }
    let member = allocation.enter(context, order, &mut start).await?;
    let (mut access, mut atomic) = (None, None);
    let mut sandbox_files = None;
    if let Some(mut wanted) = wanted {
        wanted.service = sandbox::service(order, &context.host, check.as_ref());
        sandbox::choose_account(&mut start);
        context.runners.start_ahead(start.account.as_ref(), &wanted);
        let identity = Identity {
            login: owner.as_ref().map(|owner| owner.login().clone()),
            owner: owner.as_ref().map(|owner| owner.role.clone()),
            job: Some(format!("{}/{}", context.jobs.pool(), order.id.job_id)),
            task_index: Some(order.id.task_index),
            branch,
            ..Identity::of(&context.runners)?
        };
        sandbox_files = identity.label().map(|label| SandboxFiles {
            user: label.user,
            is_in_branch: is_atomic || identity.branch.is_some(),
        });
        if is_atomic {
            let mut begun =
                Atomic::begin(context, order.id, identity, start.time_limit, is_reviewed).await?;
            begun.is_interactive = wanted.has_terminals;
            let files = Files::Private(Some(&context.spare_mounts));
            match Access::provide(&begun.identity, files, wanted, &mut start).await {
                Ok(provided) => (access, atomic) = (Some(provided), Some(begun)),
                Err(error) => {
                    begun.discard().await;
                    return Err(error);
                }
            }
        } else {
            let files = Files::Shared(&context.sandboxes);
            let provided = Access::provide(&identity, files, wanted, &mut start).await?;
            if let Some(reason) = access.insert(provided).missing_files() {
                log.notice(&format!("the task runs without $DBOS_FILES: {reason}"));
            }
        }
    } else if context.has_provenance().await? {
        order.attribute(&mut start, context.jobs.pool())?;
    }
    Ok(Prepared {
        owner,
        start,
        check,
        access,
        atomic,
        member,
        sandbox_files,
        _allocation: allocation,
        _processors: share,
    })
}

/// The port of a replica, if another program listens on it. That program would pass the replica's
/// health checks, and get its clients.
async fn taken_port(context: &Context, order: &Order) -> Option<u16> {
    let port = order.port.filter(|_| order.is_service())? as u16;
    let bound = dbos_client::listener::bind((&*context.host, port)).await;
    let is_taken = bound.is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse);
    is_taken.then_some(port)
}

async fn execute(
    context: &Context,
    order: &mut Order,
    gpus: Option<Vec<String>>,
    steering: Steering,
    log: &mut Log<'_>,
) -> std::io::Result<Ended> {
    if let Some(port) = taken_port(context, order).await {
        let detail = format!("another program uses the port {port}");
        log.notice(&detail);
        tokio::time::sleep(TAKEN_PORT_PAUSE).await;
        return Ok(Ended {
            detail: Some(detail),
            ..Ended::because(Cause::Returned)
        });
    }
    let mut prepared = match prepare(context, order, gpus, log).await {
        Err(_) if context.lease.borrow().left().is_zero() => {
            return Ok(Ended::because(Cause::WorkerLost));
        }
        prepared => prepared?,
    };
    let (access, atomic) = (prepared.access.take(), prepared.atomic.take());
    // The merge needs the owner's login too.
    let owner = prepared.owner.take();
    let renew_login = async {
        match &owner {
            Some(owner) => owner.renew_login(context, order.id.job_id).await,
            None => pending().await,
        }
    };
    let is_in_branch = prepared
        .start
        .sandbox
        .as_ref()
        .is_some_and(|sandbox| sandbox.is_in_branch);
    let work = async {
        let ended = supervise(context, order, prepared, steering, log).await?;
        Ok(match (atomic, access) {
            (Some(atomic), Some(access)) => atomic.end(context, access, ended, log).await,
            (None, Some(access)) => {
                if let Some(cause) = access.failed_files().await {
                    log.notice(&format!("the mount of $DBOS_FILES has failed: {cause}"));
                }
                if is_in_branch {
                    access.leave_branch(&context.sandboxes).await;
                }
                ended
            }
            (_, None) => ended,
        })
    };
    tokio::select! {
        ended = work => ended,
        never = renew_login => match never {},
    }
}

/// Returns the reason if MPI ends the gang.
async fn await_stop(stop: oneshot::Receiver<()>, member: Option<&Member>) -> Option<Abort> {
    tokio::select! {
        _ = stop => None,
        Some(abort) = async { Some(member?.pmi.aborted().await) } => Some(abort),
    }
}

/// Runs the task's processes. Rank 0 of a gang has the PMI server, so its attempt lasts until all
/// ranks have finalized, and fails if one never does.
async fn run_processes(
    context: &Context,
    link: &mut Link,
    start: Start,
    stop: oneshot::Receiver<()>,
    member: Option<&Member>,
) -> Ended {
    let stop = await_stop(stop, member).shared();
    let lease = context.lease.clone();
    let mut ended = link.run(start, lease, stop.clone().map(drop)).await;
    let mut abort = stop.peek().cloned().flatten();
    if let Some(Member { pmi, .. }) = member
        && ended.cause == Cause::Exit
        && ended.exit_code == Some(0)
    {
        abort = pmi.abort().or_else(|| pmi.unfinalized(Some(0)));
        if abort.is_none() {
            abort = tokio::select! {
                abort = stop => abort,
                () = pmi.all_finalized() => None,
            };
        }
    }
    let Some(abort) = abort else {
        return ended;
    };
    ended.detail = abort.reason.or(ended.detail);
    ended.or_aborted(Some(abort.code))
}

/// Runs the process, with its health checks.
async fn supervise(
    context: &Context,
    order: &Order,
    prepared: Prepared,
    steering: Steering,
    log: &mut Log<'_>,
) -> std::io::Result<Ended> {
    let Prepared {
        start,
        check,
        member,
        sandbox_files,
        ..
    } = prepared;
    let (stop, amendments) = steering;
    for (stream, file) in [("stdout", &start.stdout), ("stderr", &start.stderr)] {
        if let Some(file) = file {
            log.notice(&format!("{stream} goes to {}", file.display()));
        }
    }
    let probe = order.is_service().then(|| Probe {
        check,
        port: order.port.unwrap_or(0) as u16,
        replica: start.clone(),
    });
    let report = |healthy| {
        let _ = context.events.send(Event {
            id: order.id,
            ended: None,
            healthy: Some(healthy),
            pmi_port: None,
        });
    };
    let member_with_task = member.as_ref().map(|member| (member, start.clone()));
    let watch_health = async {
        match (&probe, member_with_task) {
            (Some(probe), _) => probe.watch(context, report).await,
            (_, Some((member, task))) => member.serve(context, task).await,
            _ => pending().await,
        }
    };
    let mut runner = context.runners.take(Output::Piped, &start)?;
    runner.link.amendments = Some(amendments);
    context
        .attempts
        .begin(order.id, runner.link.pid, sandbox_files);
    let (finished, has_finished) = oneshot::channel();
    let process = async {
        let ended = tokio::select! {
            ended = run_processes(context, &mut runner.link, start, stop, member.as_ref()) => ended,
            never = watch_health => match never {},
        };
        context.attempts.end(order.id);
        drop(finished);
        ended
    };
    let output = async {
        if let Some(pipes) = &mut runner.pipes {
            log.collect(pipes, has_finished).await;
        }
    };
    let (ended, ()) = tokio::join!(process, output);
    context.runners.put_back(runner);
    if let Some(text) = member.as_ref().and_then(Member::messages) {
        text.lines().for_each(|line| log.notice(line));
    }
    // Only MPI gives a reason for an exit code.
    if let (Cause::Exit, Some(reason)) = (ended.cause, &ended.detail) {
        log.notice(reason);
    }
    Ok(ended)
}
