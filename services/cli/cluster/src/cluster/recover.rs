//! `dbos cluster recover`.

use std::io::IsTerminal;

use clap::Args;
use cli_console::exit::tell;
use cli_console::output::confirmed;
use dbos_cluster::recover::{Plan, Replicas, recover};
use dbos_operation::{Failure, Result};
use dbos_text::{escape, times};

use super::args::Name;

#[derive(Args)]
pub struct RecoverArgs {
    /// Accept the loss without a question
    #[arg(long)]
    pub yes: bool,
    /// Print one line of JSON: node, removed, partitions and originals
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub name: Name,
}

pub async fn run(args: &RecoverArgs, replicas: &dyn Replicas) -> Result<()> {
    let flag = args.name.cluster()?.name_flag();

    let confirm = |plan: &Plan| confirm(plan, args.yes);
    let Some(plan) = recover(&args.name.name, replicas, confirm).await? else {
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
