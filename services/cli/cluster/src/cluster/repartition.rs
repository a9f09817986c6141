//! `dbos cluster repartition`.

use std::time::Instant;

use clap::Args;
use cli_console::TargetArgs;
use dbos_cluster::repartition::{Change, repartition};
use dbos_operation::Result;
use serde_json::json;

#[derive(Args)]
pub struct RepartitionArgs {
    /// The new number of partitions, up to 1024
    #[arg(required_unless_present = "cancel", value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub partitions: Option<u32>,
    /// Copy for this percentage of the time and pause for the rest; 100 is full speed [default: 20]
    ///
    /// It also changes the pace of a repartitioning that is under way.
    #[arg(long, value_name = "PERCENT",  value_parser = clap::value_parser!(u32).range(1..=100))]
    pub pace: Option<u32>,
    /// Stop the repartitioning that is under way, and delete its copies
    #[arg(long, conflicts_with_all = ["partitions", "pace"])]
    pub cancel: bool,
    /// Print one line of JSON: partitions, changed and seconds
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: TargetArgs,
}

pub async fn run(args: &RepartitionArgs) -> Result<()> {
    let (began, pace) = (Instant::now(), args.pace);
    let change = args
        .partitions
        .map_or(Change::Cancel, |partitions| Change::To { partitions, pace });
    let done = repartition(&args.target, change).await?;
    let (partitions, seconds) = (done.partitions, began.elapsed().as_secs_f64());
    if args.json {
        let result = json!({"partitions": partitions, "changed": done.changed, "seconds": seconds});
        println!("{result}");
    } else if done.changed {
        println!("the cluster has {partitions} partitions now, after {seconds:.1} s");
    } else if args.cancel && done.was_under_way {
        println!("cancelled; the cluster still has {partitions} partitions");
    } else {
        println!("the cluster has {partitions} partitions; nothing was changed");
    }
    Ok(())
}
