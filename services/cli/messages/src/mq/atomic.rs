//! `dbos queue consume --atomic`: each run of the command has a branch, which one transaction merges
//! together with the acknowledgement. That fails if the lease has ended, so no effect appears twice.

use std::cell::Cell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::time::Duration;

use branches::{CONFLICTS_MAX, PrivateBranch, Refusal, Session};
use cli_console::TargetArgs;
use dbos_client::{Login, Params};
use dbos_operation::{Failure, Result, Servers, db, service};
use futures::future::Either;
use ipc::mq::{Broker, Delivery, PAYLOAD_BYTES_MAX};
use scheduler::jobs::agent::{Finished, LocalSandbox};
use scheduler::jobs::spec::{Grants, IsolationLevel, JobSpec, Submission};
use tokio::sync::RwLock;
use tokio::time::Instant;

use super::args::ConsumeArgs;
use super::handler;

const LIFETIME: Duration = Duration::from_secs(7 * 86_400);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// After so many conflicts, the command runs while no other one of this consumer does.
const CONFLICTS_BEFORE_TURN: u32 = 2;
const COMMIT: &str = "SELECT dbos_merge_branch($1), mq.ack($2), \
    CASE WHEN $3::text IS NULL THEN false ELSE mq.reply($3, $4) END";
/// The merge then compares the reads if `$2`, or if the command has taken a lock.
const GUARD: &str = "SELECT dbos_guard_branch($1, $2)";
const DROP_EARLIER: &str =
    "SELECT dbos_drop_branch(name) FROM dbos.branches WHERE starts_with(name, $1)";

pub struct Atomic {
    sandbox: LocalSandbox,
    logins: Vec<Login>,
    is_serializable: bool,
    /// A command that runs alone has the lock for writing.
    turns: RwLock<()>,
}

pub enum Outcome {
    Committed {
        has_replied: bool,
    },
    /// Nothing is committed, and the message still has its lease.
    Ended(Finished),
    NotMerged(Refusal),
}

impl Atomic {
    /// None without `--atomic`.
    pub async fn of(
        args: &ConsumeArgs,
        broker: &Broker,
        target: &TargetArgs,
    ) -> Result<Option<Self>> {
        let grants = args.grants.with_root(None)?;
        let level = args.isolation.level();
        if !args.atomic && grants != Grants::default() {
            return Err(Failure::usage("the --allow options need --atomic"));
        } else if !args.atomic && level.is_some() {
            return Err(Failure::usage(
                "--isolation and --serializable need --atomic",
            ));
        } else if !args.atomic {
            return Ok(None);
        }
        if !branches::require_kernel(&db::connect_to(target).await?).await?
            && !branches::install(broker.client()).await?
        {
            return Err(Failure::new(service::NOT_INSTALLED));
        }
        let words = handler::words_of(&args.command)
            .into_iter()
            .map(|word| word.into_string().ok());
        let words: Option<Vec<String>> = words.collect();
        let mut options = JobSpec::new(
            words.ok_or_else(|| Failure::usage("with --atomic, the command must be UTF-8"))?,
        );
        options.task.sandbox = Some(grants);
        options.add_mounts(broker.client());
        let sandbox = LocalSandbox {
            runners: dbos_worker::local_runners(broker.client(), target)?,
            spec: Submission {
                options,
                ..Submission::default()
            }
            .read()?,
        };
        Ok(Some(Self {
            sandbox,
            logins: service::servers(&target.urls()?)?.logins().to_vec(),
            is_serializable: level != Some(IsolationLevel::Snapshot),
            turns: RwLock::default(),
        }))
    }

    /// Runs the command again after each conflict. The caller drops the future when the lease ends.
    /// `is_committing` tells it when the acknowledgement itself may be the reason.
    pub async fn handle(
        &self,
        queue: &str,
        delivery: &Delivery,
        is_committing: &Cell<bool>,
    ) -> io::Result<Outcome> {
        let mut hasher = DefaultHasher::new();
        delivery.receipt.split('@').next().hash(&mut hasher);
        let prefix = format!("message-{:016x}-{}-", hasher.finish(), delivery.id);
        let mut trunk = Session::new(self.logins.clone(), || true);
        if delivery.deliveries > 1 {
            // The branch of another role's consumer stays until it expires.
            let _ = trunk.run(DROP_EARLIER, &[&prefix]).await;
        }
        let mut conflicts = 0;
        loop {
            let turn = if conflicts < CONFLICTS_BEFORE_TURN {
                Either::Left(self.turns.read().await)
            } else {
                Either::Right(self.turns.write().await)
            };
            let began = Instant::now();
            let mut branch = PrivateBranch::create(trunk, &prefix, Some(LIFETIME)).await?;
            let outcome = self
                .run_in(&mut branch, queue, delivery, is_committing)
                .await;
            drop(turn);
            if !matches!(outcome, Ok(Outcome::Committed { .. })) {
                branch.discard().await;
            }
            is_committing.set(false);
            conflicts += 1;
            if conflicts == CONFLICTS_MAX
                || !matches!(&outcome, Ok(Outcome::NotMerged(why)) if why.is_conflict())
            {
                return outcome;
            }
            let longest = PAUSE_MAX.min(began.elapsed() * (1 << (conflicts - 1)));
            tokio::time::sleep(longest * u32::from(uuid::Uuid::new_v4().as_bytes()[0]) / 256).await;
            trunk = branch.trunk;
        }
    }

    async fn run_in(
        &self,
        branch: &mut PrivateBranch,
        queue: &str,
        delivery: &Delivery,
        is_committing: &Cell<bool>,
    ) -> io::Result<Outcome> {
        let (variables, token) = (handler::variables(queue, delivery)?, delivery.reply_to());
        let capture = token.map(|_| PAYLOAD_BYTES_MAX as u64 + 1);
        let finished = self
            .sandbox
            .run(&branch.name, variables, &delivery.payload, capture)
            .await?;
        if !finished.status.success() {
            return Ok(Outcome::Ended(finished));
        }
        let params: Params<'_> = &[&branch.name, &self.is_serializable];
        if let Err(refusal) = branch.trunk.run(GUARD, params).await {
            return Ok(Outcome::NotMerged(refusal));
        }
        is_committing.set(true);
        let committed = branch
            .trunk
            .merge(
                COMMIT,
                &[&branch.name, &delivery.receipt, &token, &finished.output],
            )
            .await;
        Ok(
            committed.map_or_else(Outcome::NotMerged, |rows| Outcome::Committed {
                has_replied: rows.iter().any(|row| row.get(2)),
            }),
        )
    }
}
