//! `dbos cluster recover`.

use clap::Args;
use cli_console::confirm;
use cli_console::exit::tell;
use dbos_cluster::recover::{Plan, Replicas, recover};
use dbos_operation::{Failure, Result};
use dbos_text::{escape, times};

use super::args::Name;

#[derive(Args)]
pub struct RecoverArgs {
    /// Accept the loss without a question; required when standard input is not a terminal
    #[arg(long)]
    pub yes: bool,
    /// Print one line of JSON: node, removed, partitions and originals
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub name: Name,
}

pub async fn run(args: &RecoverArgs, replicas: &dyn Replicas) -> Result<()> {
    let spec = args.name.cluster()?;
    let flag = spec.name_flag();
    let accept = |plan: &Plan| {
        print_losses(plan);
        if args.yes {
            return Ok(());
        }
        let node = plan.node;
        let action = format!("accept these losses, and go on with node {node} alone for good");
        confirm(&spec.target(), &action)
    };
    let plan = recover(&spec.name, replicas, accept).await?;
    if args.json {
        println!("{}", serde_json::to_string(&plan).map_err(Failure::new)?);
        return Ok(());
    }
    println!(
        "cluster {} runs on node {}, with one copy of the data",
        spec.name, plan.node
    );
    println!(
        "the original directories are in {}",
        escape::path(&plan.originals)
    );
    println!("`dbos cluster add{flag}` adds a node, and `dbos up{flag}` starts the services");
    Ok(())
}

fn print_losses(plan: &Plan) {
    for part in &plan.partitions {
        let name = part.partition.map_or("system group".into(), |number| {
            format!("partition {number}")
        });
        let (time, keys) = (times::shown_stamp(part.kept_until), part.undone_keys);
        tell(format!(
            "{name}: loses any commit after {time}; {keys} keys are undone"
        ));
    }
}
