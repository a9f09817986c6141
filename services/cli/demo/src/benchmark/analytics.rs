//! `dbos bench analytics`: times single queries, so it takes none of the options of a load.

use cli_console::output::spinner;
use dbos_operation::{Failure, Interrupts, Result};
use dbos_text::escape;

use super::args::BenchArgs;
use super::{failed, is_database, refuse_without_effect, target, without_effect};

const ROWS: u32 = 1_000_000;

pub async fn run(args: &BenchArgs) -> Result<()> {
    if let Some(other) = args.target.as_deref().filter(|name| !is_database(name)) {
        let other = dbos_client::without_password(other);
        let why = format!("--target {other:?}: analytics needs postgres://... or local-postgres");
        return Err(Failure::usage(why));
    }
    refuse_without_effect(args, None)?;
    let of_a_load = [
        ("connections", args.connections.is_some()),
        ("in-flight", args.in_flight.is_some()),
        ("rate", args.rate.is_some()),
    ];
    if let Some((flag, _)) = of_a_load.iter().find(|(_, given)| *given) {
        return Err(without_effect(flag));
    }
    // Listen first, so that an interrupt also stops a private server.
    let mut interrupts = Interrupts::listen()?;
    let progress = spinner("starting");
    let target = target(args)?;
    let show = |line: String| progress.set_message(line);
    let rows = args.rows.unwrap_or(ROWS);
    let result = tokio::select! {
        result = bench::analytics::run(&target, rows, args.duration, &show) => {
            result.map_err(|error| failed(args, &error))
        }
        () = interrupts.recv() => Err(Failure::interrupted()),
    };
    progress.finish_and_clear();
    let report = result?;
    match args.json {
        true => println!("{}", serde_json::to_string(&report).map_err(Failure::new)?),
        false => println!("{}", escape::lines(&report.to_string())),
    }
    Ok(())
}
