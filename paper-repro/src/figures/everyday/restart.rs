//! A start on existing data, after a clean stop: the time until the first commit.

use std::time::{Duration, Instant};

use super::{Side, default_up, sides};
use crate::everyday::loads::{INSERT, INSERT_SERIAL};
use crate::everyday::{Database, Layout, Size, Timed};
use crate::figures::runs;
use crate::plan::Point;
use crate::systems::Systems;

const COUNT: &str = "SELECT count(*) FROM event";

/// Both layouts share one cluster, so DBOS has one point.
pub fn points(x: f64, size: Size) -> Vec<Point> {
    let point = |side: Side| {
        let point = side.point(x, move |side, systems| run(side, systems, size));
        runs::planned(point.labelled("restart"), Duration::from_secs(1), 1000)
    };
    let sides = sides().into_iter();
    let sides = sides.filter(|side| side.layout == Layout::Default);
    sides.map(point).collect()
}

fn run(side: &Side, systems: &mut Systems, size: Size) -> anyhow::Result<Timed> {
    let database = INSERT_SERIAL.prepare(&side.start(systems)?, side.layout, size)?;
    let rows = database.number(COUNT)?;
    drop(database);
    stop(side, systems)?;
    let start = Instant::now();
    start_again(side, systems)?;
    let initial = Database::initial(systems, &side.system)?;
    let database = INSERT_SERIAL.open(&initial, side.layout)?;
    database.run(INSERT)?;
    let seconds = start.elapsed().as_secs_f64();
    database.expect_true(&format!("SELECT ({COUNT}) = {}", rows + 1))?;
    Ok(Timed {
        operations: 1,
        seconds,
    })
}

fn stop(side: &Side, systems: &mut Systems) -> anyhow::Result<()> {
    if side.system == default_up() {
        systems.cluster(&side.system)?.run(&["down"], &[])?;
    }
    for server in systems.target_mut(&side.system)?.private_servers() {
        server.shut_down();
    }
    Ok(())
}

/// A primary starts before its standbys, which would otherwise wait seconds to connect again.
fn start_again(side: &Side, systems: &mut Systems) -> anyhow::Result<()> {
    if side.system == default_up() {
        systems.cluster(&side.system)?.run(&["up"], &[])?;
    }
    for server in systems.target_mut(&side.system)?.private_servers() {
        server.start_again()?;
    }
    Ok(())
}
