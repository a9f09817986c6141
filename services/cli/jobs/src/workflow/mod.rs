//! `dbos workflow`: the workflows of applications that use a DBOS Transact library.

pub mod args;
mod locate;
mod print;

use cli_console::exit::tell;
use cli_console::output::{report, waiting};
use dbos_operation::{Failure, Result, UNKNOWN};
use dbos_worker::workflow::failure;
use serde_json::json;
use workflows::{Filter, Fork, Placement, Workflows};

use args::{ForkArgs, ListArgs, PlacementArgs, WorkflowArgs, WorkflowCommand};

pub async fn run(args: WorkflowArgs) -> Result<()> {
    let workflows = &mut locate::open(&args).await?;
    match args.command {
        WorkflowCommand::List(list_args) => list(workflows, list_args, args.json).await,
        WorkflowCommand::Show { id } => {
            print::show(wait(workflows.show(&id)).await?, args.json);
            Ok(())
        }
        WorkflowCommand::Steps { id, from, limit } => {
            let mut steps = wait(workflows.steps(&id, from, i64::from(limit) + 1)).await?;
            let next = steps.split_off(steps.len().min(limit as usize));
            print::steps(steps, args.json)?;
            if let Some(next) = next.first() {
                tell(format!("more steps follow: use --from {}", next["step"]));
            }
            Ok(())
        }
        WorkflowCommand::Cancel { ids, children } => {
            let outcomes = wait(workflows.cancel(&ids, children, None)).await?;
            print::outcomes(&outcomes, "cancelled", args.json);
            Ok(())
        }
        WorkflowCommand::Resume {
            ids,
            executor,
            placement,
        } => {
            let ids = match &executor {
                Some(executor) => wait(workflows.pending(executor)).await?,
                None => ids,
            };
            if let Some(executor) = executor.filter(|_| ids.is_empty()) {
                tell(format!("the executor {executor} has no pending workflow"));
            }
            resume(workflows, &ids, placement, args.json).await
        }
        WorkflowCommand::Fork(fork_args) => fork(workflows, fork_args, args.json).await,
    }
}

async fn list(workflows: &Workflows, args: ListArgs, as_json: bool) -> Result<()> {
    let filter = Filter {
        statuses: args.status.iter().map(|s| s.to_uppercase()).collect(),
        name: args.workflow_name,
        queue: args.queue,
        executor: args.executor,
    };
    let found = wait(workflows.list(&filter, i64::from(args.limit) + 1)).await?;
    let shown = found.len().min(args.limit as usize);
    print::list(&found[..shown], as_json)?;
    if shown < found.len() {
        tell("older workflows match too: raise --limit to see them");
    }
    Ok(())
}

async fn resume(
    workflows: &mut Workflows,
    ids: &[String],
    args: PlacementArgs,
    as_json: bool,
) -> Result<()> {
    let placement = placement(workflows, args).await?;
    let outcomes = wait(workflows.resume(ids, &placement, None)).await?;
    print::outcomes(&outcomes, "resumed", as_json);
    if outcomes.iter().any(|outcome| !outcome.changed) {
        tell("hint: `dbos workflow fork ID --step N` runs an ended workflow again from step N");
    }
    Ok(())
}

async fn fork(workflows: &mut Workflows, args: ForkArgs, as_json: bool) -> Result<()> {
    let timeout_ms = args.timeout.map(|timeout| {
        let ms = i64::try_from(timeout.as_millis()).ok().filter(|ms| *ms > 0);
        ms.ok_or_else(|| Failure::usage("--timeout is out of range: the minimum is 1ms"))
    });
    let random_id = || uuid::Uuid::new_v4().to_string();
    let fork = Fork {
        original_id: args.id,
        new_id: args.new_id.unwrap_or_else(random_id),
        step: args.step,
        application_version: args.application_version,
        timeout_ms: timeout_ms.transpose()?,
        placement: placement(workflows, args.placement).await?,
    };
    let id = &fork.new_id;
    let copied = match wait(workflows.fork(&fork)).await {
        Err(failure) if failure.code == UNKNOWN => {
            return Err(failure.hint(format!(
                "repeat the command with --new-id {id}; it cannot create a second copy"
            )));
        }
        result => result?,
    };
    let json = json!({"id": id, "forked_from": fork.original_id, "steps_copied": copied});
    report(as_json, json, id);
    Ok(())
}

/// Warns of a queue that may be mistyped, because its workflows would wait for ever.
async fn placement(workflows: &Workflows, args: PlacementArgs) -> Result<Placement> {
    if let Some(queue) = &args.queue
        && !wait(workflows.has_queue(queue)).await?
    {
        tell(format!(
            "warning: no application has registered the queue {queue}"
        ));
    }
    Ok(Placement {
        queue: args.queue,
        partition_key: args.partition_key,
    })
}

/// Shows a spinner while a request is slow.
async fn wait<T>(request: impl Future<Output = workflows::Result<T>>) -> Result<T> {
    let result = waiting("waiting for the database", request).await;
    result.map_err(failure)
}
