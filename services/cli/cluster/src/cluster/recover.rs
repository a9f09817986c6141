//! `dbos cluster recover`.

use std::io::IsTerminal;

use clap::{Args, ValueEnum};
use cli_console::exit::tell;
use cli_console::output::confirmed;
use dbos_cluster::recover::{Assumption, Plan, Replicas, recover};
use dbos_operation::{Failure, Result};
use dbos_text::{escape, times};

use super::args::Name;

#[derive(Args)]
pub struct RecoverArgs {
    /// Accept the loss without a question
    #[arg(long)]
    pub yes: bool,
    /// Why a partition has no recent writes, if the logs no longer show it
    #[arg(long, value_name = "CAUSE")]
    pub assume: Option<Cause>,
    /// Print one line of JSON: node, removed, partitions and originals
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub name: Name,
}

#[derive(Clone, Copy, ValueEnum)]
pub enum Cause {
    /// Nothing wrote to it. If that is wrong, a transaction may stay half applied
    Idle,
    /// Its replica missed writes. All partitions go back to its last one
    Behind,
}

pub async fn run(args: &RecoverArgs, replicas: &dyn Replicas) -> Result<()> {
    let flag = args.name.cluster()?.name_flag();
    let assumption = args.assume.map(|cause| match cause {
        Cause::Idle => Assumption::Idle,
        Cause::Behind => Assumption::Behind,
    });
    let confirm = |plan: &Plan| confirm(plan, args.yes);
    let Some(plan) = recover(&args.name.name, replicas, assumption, confirm).await? else {
        tell("nothing was changed");
        return Ok(());
    };
    if args.json {
        println!("{}", serde_json::to_string(&plan).map_err(Failure::new)?);
        return Ok(());
    }
    println!(
        "the cluster runs on node {}, with one copy of the data",
        plan.node
    );
    println!(
        "the original directories are in {}",
        escape::path(&plan.originals)
    );
    println!("`dbos cluster add{flag}` adds a node, and `dbos up{flag}` starts the services");
    Ok(())
}

fn confirm(plan: &Plan, yes: bool) -> Result<bool> {
    for part in &plan.partitions {
        let name = part.partition.map_or("system group".into(), |number| {
            format!("partition {number}")
        });
        let (time, keys) = (times::shown_stamp(part.kept_until), part.undone_keys);
        tell(format!(
            "{name}: loses any commit after {time}; {keys} keys are undone"
        ));
    }
    if yes {
        return Ok(true);
    }
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(
            "a recovery can lose acknowledged commits: pass --yes to confirm",
        ));
    }
    confirmed(&format!(
        "continue with node {} alone? The other nodes can never rejoin.",
        plan.node
    ))
}
