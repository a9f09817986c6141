//! Point reads at a named snapshot after many later writes, against reads of the present.

use std::time::{Duration, Instant};

use anyhow::ensure;

use super::{FURTHER, Figure, Plan, chart, number, runs};
use crate::action::block_on;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::{Cluster, System, Systems};

const PRESENT: &str = "DBOS, present";
const SNAPSHOT: &str = "DBOS, snapshot";
const ROWS: i32 = 1000;

pub const FIGURE: Figure = Figure {
    name: "snapshot-reads",
    title: "Point reads at a snapshot",
    unit: "reads/s",
    plan,
    view: |data| chart::cases(data, &[[SNAPSHOT, PRESENT]]),
    ..FURTHER
};

/// Every row has the value 0 in the snapshot, and `updates` in the present.
async fn write_history(cluster: &Cluster, updates: i32) -> anyhow::Result<()> {
    cluster.sql("CREATE TABLE counter (id int4 PRIMARY KEY, value int4 NOT NULL)")?;
    cluster.sql(&format!(
        "INSERT INTO counter SELECT n, 0 FROM generate_series(1, {ROWS}) AS n"
    ))?;
    cluster.run(&["snapshot", "create"], &["earlier"])?;
    let client = cluster.connect().await?;
    for _ in 0..updates {
        client
            .script("UPDATE counter SET value = value + 1")
            .await?;
    }
    Ok(())
}

/// Returns the number of reads, and their rate.
async fn read(
    cluster: &Cluster,
    (clause, expected): (&str, i32),
    duration: Duration,
) -> anyhow::Result<(u64, f64)> {
    let client = cluster.connect().await?;
    let sql = format!("SELECT value FROM counter {clause} WHERE id = $1");
    let mut result = (0, 0.0);
    // The first pass is the warm-up.
    for time in [duration / 5, duration] {
        let (start, mut count) = (Instant::now(), 0);
        while start.elapsed() < time {
            let id = (count * 7919 % ROWS as u64) as i32 + 1;
            let value: i32 = dbos_client::first_field(&client.read(id, &sql, &[&id]).await?)?;
            ensure!(value == expected, "row {id} has {value}, not {expected}");
            count += 1;
        }
        result = (count, count as f64 / start.elapsed().as_secs_f64());
    }
    Ok(result)
}

fn plan(scale: Scale) -> Plan {
    let (updates, duration) = (scale.one_of(3, 1000), runs::duration(scale, 1000));
    let sides = [
        (PRESENT, ("", updates)),
        (SNAPSHOT, ("AS OF SYSTEM TIME 'earlier'", 0)),
    ];
    let points = sides.map(|(series, moment)| {
        let action = move |systems: &mut Systems| {
            let cluster = systems.prepared(&System::own("snapshot", 1), |_, cluster| {
                block_on(write_history(cluster, updates))?
            })?;
            let (count, rate) = block_on(read(&cluster, moment, duration))??;
            Ok(runs::outcome(count, [(0.0, rate)], ""))
        };
        let point = Point::new(series, 0.0, Box::new(action)).labelled("one row by its key");
        runs::planned(point, duration, 200)
    });
    let ours = format!(
        "One client reads single rows of a table of {} on one node. After the snapshot, each row \
         was updated {} times. Every value is checked.",
        number(ROWS.into()),
        number(updates.into())
    );
    Plan::new(ours, points.into(), 15)
}
