//! `dbos cluster restart`.

use clap::Args;
use cli_console::TargetArgs;
use dbos_cluster::restart::{Restarted, restart};
use dbos_operation::Result;
use serde_json::json;

#[derive(Args)]
pub struct RestartArgs {
    /// Node id
    #[arg(required_unless_present = "rolling", conflicts_with = "rolling")]
    node: Option<u16>,
    /// Restart all nodes, one at a time; each catches up before the next one stops
    #[arg(long)]
    rolling: bool,
    /// Print one line of JSON for each restarted node: node and seconds
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

pub async fn run(args: RestartArgs) -> Result<()> {
    let print = |restarted: Restarted| {
        let (node, seconds) = (restarted.node, restarted.duration.as_millis() as f64 / 1e3);
        if args.json {
            println!("{}", json!({"node": node, "seconds": seconds}));
        } else if let Some(url) = restarted.url {
            println!("node {node} is running: {url}");
        } else {
            println!("node {node} restarted in {seconds:.1} s");
        }
    };
    restart(&args.target, args.node, &print).await
}
