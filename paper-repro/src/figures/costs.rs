//! What a feature costs: the same load with and without it, each side on a node of its own.
//!
//! A cost has no plot. Its title names the feature in the report's table of costs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::Value;

use super::{FURTHER, Figure, Part, Plan, chart, runs};
use crate::action::Outcome;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::{Cluster, System, Systems};

pub const WITHOUT: &str = "DBOS without the feature";
pub const WITH: &str = "DBOS with the feature";
const WRITES: &str = "DBOS, writes captured";
const CALLS: &str = "DBOS, reads and calls too";
const NEW: &str = "DBOS, new node";
const OLD: &str = "DBOS, after the load";
/// Rows of the ballast that one statement inserts.
const BALLAST_BATCH: u32 = 20_000;
/// The time in which a repartitioning must copy its first rows.
const MOVE_START_MAX: Duration = Duration::from_secs(120);
/// Unlike a worker, the benchmark checks the migrations, creates functions and deletes its tasks.
const BENCH_ROLE: &str = "CREATE USER bench IN ROLE dbos_worker; GRANT DELETE ON task TO bench; \
    GRANT SELECT ON service_migration TO bench; GRANT CREATE ON SCHEMA public TO bench; \
    CREATE POLICY bench ON task FOR DELETE TO bench USING (true)";

pub const COST: Figure = Figure {
    part: Part::Cost,
    view: |data| chart::cost(data, &[[WITH, WITHOUT]]),
    ..FURTHER
};

pub const PROVENANCE: Figure = Figure {
    name: "provenance-cost",
    title: "Capturing provenance",
    plan: plan_provenance,
    view: |data| chart::cost(data, &[[WRITES, WITHOUT], [CALLS, WITHOUT]]),
    ..COST
};

pub const SECURITY: Figure = Figure {
    name: "secure-cost",
    title: "TLS, a role and row-level security",
    plan: plan_security,
    ..COST
};

pub const BACKUP: Figure = Figure {
    name: "backup-cost",
    title: "Full backups, one after another",
    plan: plan_backup,
    ..COST
};

pub const REPARTITION: Figure = Figure {
    name: "repartition-cost",
    title: "Moving from 4 to 8 partitions",
    differ: "A run fails if the move ends before the benchmark does.",
    plan: plan_repartition,
    ..COST
};

pub const OLD_VERSIONS: Figure = Figure {
    name: "history-cost",
    title: "Keeping old row versions",
    unit: "operations/s",
    plan: plan_old_versions,
    ..COST
};

pub const COLUMN_CACHE: Figure = Figure {
    name: "analytics-cost",
    title: "Querying a busy table through the column cache",
    plan: plan_column_cache,
    ..COST
};

pub const IDLE_BRANCHES: Figure = Figure {
    name: "branch-cost",
    title: "1,000 idle branches",
    plan: plan_idle_branches,
    ..COST
};

pub const AGE: Figure = Figure {
    name: "aged",
    title: "Minutes of earlier load on the node",
    plan: plan_age,
    view: |data| chart::cost(data, &[[OLD, NEW]]),
    ..COST
};

/// A point that schedules tasks.
fn side(
    series: &str,
    scale: Scale,
    action: impl Fn(&mut Systems) -> anyhow::Result<Outcome> + 'static,
) -> Point {
    let point = Point::new(series, 0.0, Box::new(action)).labelled("FIFO scheduling");
    runs::planned(point, runs::command_duration(scale), 5000)
}

/// `dbos bench sched` with further `arguments`.
fn fifo(cluster: &Cluster, scale: Scale, arguments: &str) -> anyhow::Result<Outcome> {
    let arguments = format!("sched {arguments}");
    runs::bench(
        &mut cluster.bench(&arguments, runs::command_duration(scale)),
        0.0,
    )
}

/// Installs the scheduler and warms the caches.
pub fn warm_up(cluster: &Cluster) -> anyhow::Result<()> {
    fifo(cluster, Scale::Smoke, "").map(drop)
}

/// A warm node with a table of `rows` rows of about 200 bytes.
pub fn with_ballast(
    systems: &mut Systems,
    name: &'static str,
    rows: u32,
) -> anyhow::Result<Cluster> {
    systems.prepared(&System::own(name, 1), |_, cluster| {
        // A move copies the scheduler's tables first, so it must copy their changes too.
        warm_up(cluster)?;
        cluster.sql("CREATE TABLE ballast (k int PRIMARY KEY, v text)")?;
        for first in (0..rows).step_by(BALLAST_BATCH as usize) {
            let last = first + BALLAST_BATCH - 1;
            cluster.sql(&format!(
                "INSERT INTO ballast SELECT n, repeat(md5(n::text), 6) \
                 FROM generate_series({first}, {last}) n"
            ))?;
        }
        Ok(())
    })
}

fn plan_provenance(scale: Scale) -> Plan {
    let sides = [
        (WITHOUT, "uncaptured", "--provenance off"),
        (WRITES, "writes", "--provenance write_data"),
        (CALLS, "calls", "--provenance reads --record-calls"),
    ];
    let points = sides.map(|(series, name, arguments)| {
        side(series, scale, move |systems| {
            let cluster = systems.prepared(&System::own(name, 1), |_, new| warm_up(new))?;
            fifo(&cluster, scale, arguments)
        })
    });
    let ours = "`dbos bench sched` without capture, at the level `write_data`, and at the level \
                `reads` with its calls recorded. Each side has its own durable node, so that none \
                pays for another's events.";
    Plan::new(ours, points.into(), 15)
}

fn secure(systems: &mut Systems, scale: Scale) -> anyhow::Result<Outcome> {
    let system = System::Own {
        name: "secure",
        nodes: 1,
        flags: &["--secure"],
    };
    let cluster = systems.prepared(&system, |_, cluster| {
        cluster.run(&["install"], &["--access-rules"])?;
        cluster.sql(BENCH_ROLE).map(drop)
    })?;
    let folder = systems.folder().join("bench-certificate");
    let _ = std::fs::remove_dir_all(&folder);
    let flags = ["--json", "--out", &folder.to_string_lossy()];
    let issued = cluster.run(&["cluster", "cert", "issue", "bench"], &flags)?;
    let issued: Value = serde_json::from_str(&issued)?;
    let url = issued["url"]
        .as_str()
        .context("the certificate has no URL")?;
    let mut command = systems.bench("sched --transport tcp", runs::command_duration(scale));
    runs::bench(command.args(["--target", url]), 0.0)
}

fn plan_security(scale: Scale) -> Plan {
    let plain = side(WITHOUT, scale, move |systems| {
        let cluster = systems.prepared(&System::own("plain", 1), |_, cluster| {
            cluster.run(&["install"], &[]).map(drop)
        })?;
        fifo(&cluster, scale, "--transport tcp")
    });
    let ours = "`dbos bench sched` over TCP on one durable node. On the secure node it logs in \
                with a certificate, has a worker's role, and is subject to the access rules.";
    let points = vec![
        plain,
        side(WITH, scale, move |systems| secure(systems, scale)),
    ];
    Plan::new(ours, points, 15)
}

/// Schedules tasks into empty tables, while another thread repeats `step`.
fn fifo_beside(
    cluster: &Cluster,
    scale: Scale,
    step: Option<impl Fn() -> anyhow::Result<()> + Sync>,
) -> anyhow::Result<Outcome> {
    // Unlike the benchmark's own cleanup, this leaves no deleted rows to the next run.
    cluster.sql("TRUNCATE task, worker")?;
    let over = AtomicBool::new(false);
    let repeat = || {
        while let Some(step) = step.as_ref().filter(|_| !over.load(Ordering::SeqCst)) {
            step()?;
        }
        anyhow::Ok(())
    };
    std::thread::scope(|scope| {
        let steps = scope.spawn(repeat);
        let outcome = fifo(cluster, scale, "--keep-rows");
        over.store(true, Ordering::SeqCst);
        steps.join().ok().context("the second load panicked")??;
        outcome
    })
}

fn plan_column_cache(scale: Scale) -> Plan {
    let points = [(WITHOUT, false), (WITH, true)].map(|(series, queries)| {
        side(series, scale, move |systems| {
            let cluster = systems.prepared(&System::own("cache", 1), |_, new| warm_up(new))?;
            let query = || {
                let start = Instant::now();
                cluster
                    .sql("SELECT state, count(*), max(submitted_at) FROM task GROUP BY state")?;
                std::thread::sleep(Duration::from_secs(1).saturating_sub(start.elapsed()));
                Ok(())
            };
            fifo_beside(&cluster, scale, queries.then_some(query))
        })
    });
    let ours = "`dbos bench sched` on one durable node, alone and while a client groups all tasks \
                by their state once a second. Each run starts with an empty table.";
    Plan::new(ours, points.into(), 10)
}

fn beside_backups(systems: &mut Systems, scale: Scale, backups: bool) -> anyhow::Result<Outcome> {
    let cluster = with_ballast(systems, "backup", scale.one_of(BALLAST_BATCH, 1_000_000))?;
    let folder = systems.folder().join("backup");
    let back_up = || {
        cluster.run(&["backup", "create"], &[&folder.to_string_lossy()])?;
        Ok(std::fs::remove_dir_all(&folder)?)
    };
    fifo_beside(&cluster, scale, backups.then_some(back_up))
}

fn plan_backup(scale: Scale) -> Plan {
    let points = [(WITHOUT, false), (WITH, true)].map(|(series, backups)| {
        side(series, scale, move |systems| {
            beside_backups(systems, scale, backups)
        })
    });
    let ours = "`dbos bench sched` on one durable node that also stores a million rows, alone and \
                beside a loop of full backups at the default pace.";
    Plan::new(ours, points.into(), 150)
}

fn during_move(cluster: &Cluster, scale: Scale) -> anyhow::Result<Outcome> {
    let pace = scale.one_of("1", "20");
    let _command = cluster.spawn(&["cluster", "repartition", "8", "--pace", pace])?;
    let start = Instant::now();
    loop {
        let status = cluster.sql("REPARTITION STATUS")?;
        if status["copied"].as_u64() > Some(0) || status["partitions"] == 8 {
            break;
        }
        ensure!(
            start.elapsed() < MOVE_START_MAX,
            "the move has not begun: {status}"
        );
        std::thread::sleep(Duration::from_millis(200));
    }
    let outcome = fifo(cluster, scale, "");
    let lasted = cluster.sql("REPARTITION STATUS")?["goal"] == 8;
    // Both sides of the next pair must have four partitions again.
    cluster.run(&["cluster", "repartition"], &["--cancel"])?;
    ensure!(lasted, "the move ended before the benchmark");
    outcome
}

fn plan_repartition(scale: Scale) -> Plan {
    let rows = scale.pick(&[100_000], &[2_000_000], &[4_000_000])[0];
    let node = move |systems: &mut Systems| with_ballast(systems, "move", rows);
    let points = vec![
        side(WITHOUT, scale, move |systems| {
            fifo(&node(systems)?, scale, "")
        }),
        side(WITH, scale, move |systems| {
            during_move(&node(systems)?, scale)
        }),
    ];
    let ours = format!(
        "`dbos bench sched` on one durable node that also stores {} rows, alone and during a move \
         from 4 to 8 partitions at the default pace. Each move is then cancelled.",
        super::number(rows.into())
    );
    Plan::new(ours, points, 120)
}

fn plan_old_versions(scale: Scale) -> Plan {
    let loads = [
        ("FIFO scheduling", "sched"),
        ("transfers", "txn"),
        ("file writes", "fs --shape write"),
    ];
    let (duration, mut points) = (runs::command_duration(scale), Vec::new());
    for (x, (label, arguments)) in (0..).map(f64::from).zip(loads) {
        for (series, name, window_s) in [(WITHOUT, "no-past", 0), (WITH, "past", 300)] {
            let action = move |systems: &mut Systems| {
                let cluster = systems.prepared(&System::own(name, 1), |_, cluster| {
                    cluster.set("history_window_s", window_s)?;
                    warm_up(cluster)
                })?;
                runs::bench(&mut cluster.bench(arguments, duration), x)
            };
            let point = Point::new(series, x, Box::new(action)).labelled(label);
            points.push(runs::planned(point, duration, 4000));
        }
    }
    let ours = "`dbos bench` on a durable node that keeps overwritten rows for five minutes, and \
                on one with `history_window_s = 0`.";
    Plan::new(ours, points, 10)
}

fn plan_idle_branches(scale: Scale) -> Plan {
    let sides = [
        (WITHOUT, "unbranched", 0),
        (WITH, "branched", scale.one_of(1, 10)),
    ];
    let points = sides.map(|(series, name, hundreds)| {
        side(series, scale, move |systems| {
            let cluster = systems.prepared(&System::own(name, 1), |_, new| {
                warm_up(new)?;
                let create = |n| format!("SELECT count(dbos_create_branch('b{n}-' || g)) FROM generate_series(1, 100) g");
                (0..hundreds).try_for_each(|n| new.sql(&create(n)).map(drop))
            })?;
            fifo(&cluster, scale, "")
        })
    });
    let ours = "`dbos bench sched` on the trunk of a durable node without branches, and of one with 1,000.";
    Plan::new(ours, points.into(), 30)
}

fn plan_age(scale: Scale) -> Plan {
    let age = Duration::from_secs(scale.one_of(1, 270));
    let run = |systems: &mut Systems, system: &System, duration| {
        let load = runs::load(system.clone(), runs::fifo(), 64, duration);
        runs::on_new_keys(&load).action(0.0)(systems)
    };
    let points = [(NEW, "new", age / 27), (OLD, "old", age)].map(|(series, name, age)| {
        side(series, scale, move |systems| {
            let system = System::own(name, 1);
            systems.prepared(&system, |systems, _| run(systems, &system, age).map(drop))?;
            let outcome = run(systems, &system, runs::command_duration(scale));
            if series == NEW {
                systems.stop(&system);
            }
            outcome
        })
    });
    let ours = format!(
        "FIFO on a durable node that has first scheduled tasks for {} s and kept them. Each run of \
         the other side gets a new node, and a short load that fills its log files.",
        age.as_secs()
    );
    Plan::new(ours, points.into(), age.as_secs() * 3 / 2)
}
