//! A short benchmark on the demo's cluster, and on a private PostgreSQL if one is installed.

use std::time::Duration;

use cli_console::output::spinner;
use cli_console::version::IS_QUICK_BUILD;
use dbos_cluster::ClusterSpec;

use crate::benchmark::of_cluster;

const DURATION: Duration = Duration::from_secs(3);

pub async fn run(spec: &ClusterSpec) {
    if IS_QUICK_BUILD {
        println!("This quick build is not optimised, so the demo does not compare its speed.");
        println!("For the comparison, run `make build` and then `target/release/dbos demo`.");
        return;
    }
    println!("The same stored procedure assigns tasks to workers, with 64 calls in flight.");
    measure("this cluster, 3 copies", Ok(of_cluster(spec))).await;
    if dbos_client::local_postgres::find_bin().is_err() {
        println!("PostgreSQL is not installed, so there is nothing to compare with");
        return;
    }
    measure("PostgreSQL, 1 copy", bench::Target::local_postgres()).await;
    println!("Three seconds give only a rough figure. `dbos bench` measures for longer.");
}

async fn measure(label: &str, target: anyhow::Result<bench::Target>) {
    let options = bench::Options {
        kind: bench::Kind::Sched(bench::sched::Spec::new(bench::sched::Policy::Fifo)),
        connections: 4,
        in_flight: Some(64),
        rate: None,
        duration: DURATION,
    };
    let bar = spinner(format!("measuring {label}"));
    let show = |line: String| bar.set_message(format!("{label}: {line}"));
    let report = match target {
        Ok(target) => bench::run(&target, &options, &show).await,
        Err(error) => Err(error),
    };
    bar.finish_and_clear();
    match report {
        Ok(report) => println!(
            "  {label:<24}{:>8.0} tasks/s, median {:.1} ms, {} errors",
            report.throughput_per_s,
            report.latency_us.p50 as f64 / 1e3,
            report.errors
        ),
        Err(error) => println!("  {label:<24}not measured: {error:#}"),
    }
}
