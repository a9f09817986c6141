//! Tables 1 and 2: creating and deleting files, and a query over their sizes.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bench::files::{Calls, Layout, Shape};

use super::code_size::lines_of_code;
use super::data::{Data, bars};
use super::view::Bound::AtLeast;
use super::view::{cell, times};
use super::{Check, Figure, Part, Plan, Table, View, papers, rounded, runs};
use crate::action::Action;
use crate::plan::Point;
use crate::plot::Panel;
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::Memory;
use crate::systems::System;

pub const DBOS: &str = "DBOS";
const ONE_USER: &str = "DBOS, one user";
const CALLS: &str = "ext4, system calls";
const ONE_DIRECTORY: &str = "ext4, system calls, one directory";
pub const PROCESSES: &str = "ext4, touch and rm";
pub const WALK: &str = "ext4, the paper's calls";
const RELATIVE_WALK: &str = "ext4, relative calls";
const THREADS: u32 = 40;
/// The paper's creations and deletions per second, and its rate of either on ext4.
const PAPER_RATES: [f64; 2] = [304_000.0, 302_000.0];
const PAPER_EXT4_RATE: f64 = 31_000.0;
const PAPER_CORES: f64 = 40.0;

pub const CREATE_DELETE: Figure = Figure {
    name: "table-1",
    part: Part::Paper("Table 1"),
    title: "Files, create and delete",
    claim: "About 10 × the rate of `touch` and `rm` on ext4, or 7,600 files/s per core.",
    papers: "Forty clients create or delete empty files. As in the paper's published code, ext4 is \
             driven by the commands `touch` and `rm`.",
    why: "`touch` and `rm` start a process for each file, so the ratio depends on how fast a \
          machine starts processes.",
    differ: "ext4's system calls are not in the paper, and have no check. The rate per core counts all cores, which also run the clients. Forty threads queue for \
             them, which raises every latency. In DBOS's favour, its procedures set no mode or \
             directory time, as the mount does.",
    unit: "files/s",
    profiled: None,
    optional: false,
    is_durable: false,
    plan: plan_names,
    view: view_names,
};

pub const AGGREGATE: Figure = Figure {
    name: "table-2",
    part: Part::Paper("Table 2"),
    title: "Analytics over files",
    claim: "SQL takes 0.65 ms and 2 lines; a C++ walk of the directories takes 15 × as long and 98 \
            lines.",
    papers: "A query sums the sizes of one user's files of at least 20 KB, among 4,000 files. It \
             competes with a program that walks the same directories on ext4.",
    why: "The walk makes the system calls of the paper's program, whose cost depends on the \
          machine and its Linux.",
    differ: "The walk is written in Rust, and runs inside the load generator on a warm page cache. \
             The lines of code and the walk with relative calls have no check.",
    unit: "queries/s",
    profiled: None,
    optional: false,
    is_durable: false,
    plan: plan_aggregate,
    view: view_aggregate,
};

/// One thread's files, each made or removed by a process. Returns how many it did in `duration`.
fn by_processes(folder: &Path, shape: Shape, duration: Duration) -> anyhow::Result<u64> {
    std::fs::create_dir_all(folder)?;
    let (start, mut done) = (Instant::now(), 0);
    while done == 0 || start.elapsed() < duration {
        let path = folder.join(done.to_string());
        let program = if shape == Shape::Create {
            "touch"
        } else {
            "rm"
        };
        if shape == Shape::Delete {
            // This system call takes a small part of the time that starting `rm` takes.
            std::fs::File::create(&path)?;
        }
        let status = Command::new(program).arg(&path).status();
        let status = status.with_context(|| format!("cannot start {program}"))?;
        ensure!(status.success(), "{program} {}: {status}", path.display());
        done += 1;
    }
    let left = std::fs::read_dir(folder)?.count() as u64;
    let expected = if shape == Shape::Create { done } else { 0 };
    ensure!(left == expected, "{left} files are there, not {expected}");
    Ok(done)
}

fn processes(x: f64, shape: Shape, duration: Duration) -> Action {
    Box::new(move |systems| {
        let (root, start) = (systems.folder().join("processes"), Instant::now());
        let done: anyhow::Result<u64> = std::thread::scope(|scope| {
            let spawn = |thread: u32| {
                let folder = root.join(thread.to_string());
                scope.spawn(move || by_processes(&folder, shape, duration))
            };
            let threads: Vec<_> = (0..THREADS).map(spawn).collect();
            let joined = threads.into_iter().map(|thread| thread.join().ok());
            joined.map(|done| done.context("a thread panicked")?).sum()
        });
        let seconds = start.elapsed().as_secs_f64();
        let removed = std::fs::remove_dir_all(&root);
        let done = done?;
        removed?;
        Ok(runs::outcome(done, [(x, done as f64 / seconds)], ""))
    })
}

fn plan_names(scale: Scale) -> Plan {
    let duration = runs::duration(scale, 500);
    // Long enough to include the node's flushes.
    let judged = runs::duration(scale, 5000);
    let mut points = Vec::new();
    let shapes = [
        (0.0, "create", Shape::Create),
        (1.0, "delete", Shape::Delete),
    ];
    for (x, label, shape) in shapes {
        let papers = Layout::of_papers(shape);
        let one_user = Layout { users: 1, ..papers };
        let mut sides = vec![
            (DBOS, System::one(Memory), papers),
            (CALLS, System::Ext4 { fsync: false }, papers),
        ];
        if scale != Scale::Default {
            sides.push((ONE_USER, System::one(Memory), one_user));
            sides.push((ONE_DIRECTORY, System::Ext4 { fsync: false }, one_user));
        }
        for (series, system, layout) in sides {
            let length = if series == DBOS { judged } else { duration };
            let load = runs::load(system, runs::files(shape, layout), THREADS, length);
            let point = runs::point(series, x, load, 200 + length.as_millis() as u64);
            points.push(point.labelled(label));
        }
        let point = Point::new(PROCESSES, x, processes(x, shape, duration));
        points.push(runs::planned(point, duration, 0).labelled(label));
    }
    let ours = format!(
        "{THREADS} clients create or delete empty files, each in a subdirectory of its own user. The \
         node has memory durability, and ext4 does not sync. The node's runs last {} s, so that \
         they include its flushes, and the others {} s. The mean latency is {THREADS} divided by \
         the rate.",
        judged.as_secs_f64(),
        duration.as_secs_f64()
    );
    Plan::new(ours, points, 2)
}

fn names_table(data: &Data<'_>) -> Table {
    let paper = [
        ["67 µs, 304,000/s", "657 µs, 31,000/s", "", "", ""],
        ["66 µs, 302,000/s", "654 µs, 31,000/s", "", "", ""],
    ];
    let mut rows = Vec::new();
    for ((x, operation), paper) in [(0.0, "create"), (1.0, "delete")].into_iter().zip(paper) {
        let all = [DBOS, PROCESSES, CALLS, ONE_USER, ONE_DIRECTORY];
        for (series, paper) in all.into_iter().zip(paper) {
            let Some(rate) = data.value((series, x)) else {
                continue;
            };
            let mean = Spread::exactly(f64::from(THREADS) * 1e6 / rate.median);
            rows.push(vec![
                operation.into(),
                series.into(),
                cell(Some(mean)),
                cell(Some(rate)),
                paper.into(),
            ]);
        }
    }
    Table {
        head: vec![
            "Operation",
            "System",
            "Mean latency, µs",
            "Operations/s",
            "Paper",
        ],
        rows,
    }
}

fn view_names(data: &Data<'_>) -> View {
    let ratio = |x, peer| data.ratio((DBOS, x), (peer, x));
    let per_core = |x| Some(data.value((DBOS, x))?.times((data.cores as f64).recip()));
    let against_processes = |x: f64, quantity| {
        let statement = [
            "Create: 304,000/s against 31,000/s",
            "Delete: 302,000/s against 31,000/s",
        ];
        let bound = AtLeast(PAPER_RATES[x as usize] / PAPER_EXT4_RATE);
        Check::ratio(statement[x as usize], quantity, bound, ratio(x, PROCESSES))
    };
    let against_paper = |x: f64, statement| {
        let bound = AtLeast(PAPER_RATES[x as usize] / PAPER_CORES);
        Check::ratio(statement, "rate per core", bound, per_core(x)).unit("files/s")
    };
    let one_user = times(data.ratio((ONE_USER, 0.0), (DBOS, 0.0))).map(|ratio| {
        format!(" If all clients work for one user, it creates files at {ratio} its rate for 40.")
    });
    let summary = || {
        Some(format!(
            "DBOS creates files at {} the rate of `touch`, with {} files/s per core. It deletes \
             them at {} the rate of `rm`, with {} per core. Against direct system calls on ext4, \
             it reaches only {} and {}.{}",
            times(ratio(0.0, PROCESSES))?,
            rounded(per_core(0.0)?.median),
            times(ratio(1.0, PROCESSES))?,
            rounded(per_core(1.0)?.median),
            times(ratio(0.0, CALLS))?,
            times(ratio(1.0, CALLS))?,
            one_user.unwrap_or_default(),
        ))
    };
    View {
        summary: summary(),
        panels: vec![Panel {
            title: "Throughput of 40 clients",
            ..bars(&["create", "delete"], "files/s", data.values())
        }],
        checks: vec![
            against_processes(0.0, "rate ÷ that of touch"),
            against_paper(0.0, "Create: 304,000/s on 40 cores"),
            against_processes(1.0, "rate ÷ that of rm"),
            against_paper(1.0, "Delete: 302,000/s on 40 cores"),
        ],
        table: Some(names_table(data)),
        ..View::default()
    }
}

fn plan_aggregate(scale: Scale) -> Plan {
    let layout = Layout {
        files: if scale == Scale::Smoke { 10 } else { 400 },
        retained: true,
        ..Layout::of(Shape::Aggregate, None)
    };
    let systems = [
        (DBOS, System::one(Memory), Calls::Usual),
        (WALK, System::Ext4 { fsync: false }, Calls::Paper),
        (RELATIVE_WALK, System::Ext4 { fsync: false }, Calls::Usual),
    ];
    let point = |(series, system, calls)| {
        let kind = runs::files_by(calls, Shape::Aggregate, layout);
        runs::point(
            series,
            0.0,
            runs::load(system, kind, 1, runs::duration(scale, 500)),
            0,
        )
    };
    let ours = format!(
        "{} files in {} directories, of which half have at least 20 KB; one client. The \
         statement is bench/sql/aggregate.sql. As in the paper's artifact, the walk \
         (bench/src/peers/paper_walk.rs) calls `stat` and `opendir` on each entry's whole path. A \
         second walk makes one `stat` for each entry, relative to the open directory. Every \
         answer is checked.",
        rounded((layout.users * layout.files) as f64),
        layout.users
    );
    Plan::new(ours, systems.map(point).into(), 4)
}

fn view_aggregate(data: &Data<'_>) -> View {
    let sql = lines_of_code(bench::files::AGGREGATE, "--") as f64;
    let walk = lines_of_code(bench::files::PAPER_WALK, "//") as f64;
    let ms = |series| {
        data.get((series, 0.0), Metric::P50)
            .map(|us| us.times(1e-3))
    };
    let slower = data.ratio_of(Metric::P50, (WALK, 0.0), (DBOS, 0.0));
    let summary = || {
        let relative = data.ratio_of(Metric::P50, (RELATIVE_WALK, 0.0), (DBOS, 0.0));
        Some(format!(
            "SQL takes {} ms and {sql} lines. A walk with the paper's calls takes {} as long and \
             {walk} lines, and one with fewer calls {} as long. The check compares SQL's lead, \
             because the times themselves depend on the machine.",
            rounded(ms(DBOS)?.median),
            times(slower)?,
            times(relative)?,
        ))
    };
    View {
        summary: summary(),
        panels: vec![Panel {
            title: "Median time",
            ..bars(
                &["sum of file sizes"],
                "ms",
                data.all(Metric::P50, |_| 1e-3),
            )
        }],
        checks: vec![Check::ratio(
            "SQL takes 0.65 ms, and the walk 9.90 ms",
            "the walk's time ÷ SQL's",
            AtLeast(papers::AGGREGATE_US.1 / papers::AGGREGATE_US.0),
            slower,
        )],
        ..View::default()
    }
}
