//! An aggregate over file metadata: P1 table 2.

use bench::files::Shape;

use super::files::load;
use super::{Axis, AxisKind, Chart, Experiment, Finding, Point, papers, show};
use crate::record::{Metric, Results};
use crate::scale::Scale;
use crate::systems::Durability::Memory;
use crate::systems::System;

const SQL: f64 = 0.0;
const WALK: f64 = 1.0;

pub fn experiment(scale: Scale) -> Experiment {
    let systems = [
        (System::one(Memory), SQL, "SQL"),
        (System::Postgres, SQL, "SQL"),
        (System::Ext4 { fsync: false }, WALK, "compiled walk"),
    ];
    let point = |(system, x, label): (System, f64, &str)| {
        let name = system.name();
        let load = load(scale, system, Shape::Aggregate, None, 1);
        Point::load(name, x, load).labelled(label)
    };
    Experiment {
        name: "fs-aggregate",
        title: "Sum of the sizes of a user's larger files",
        claim: "2 lines of SQL take 0.65 ms, and 98 lines of C++ take 9.90 ms (PVLDB, Table 2).",
        papers: "The total size of one user's files of at least 20 KB, among 4,000 files. A C++ \
                 program walks the tree with stat.",
        ours: "1,000 files in ten directories, one client. The statement is \
               bench/sql/aggregate.sql. The walk is bench/src/peers/tree_walk.rs, on a warm page \
               cache."
            .into(),
        differ: "There are fewer files. The walk is compiled Rust and runs inside the load \
                 generator, so no process is started.",
        unit: "queries/s",
        x: Axis {
            label: "",
            kind: AxisKind::Category,
        },
        charts: vec![
            Chart::log(Metric::P50)
                .with(papers::at(
                    "papers: SQL 0.65 ms",
                    SQL,
                    papers::AGGREGATE_US.0,
                ))
                .with(papers::at(
                    "papers: C++ 9.90 ms",
                    WALK,
                    papers::AGGREGATE_US.1,
                )),
        ],
        points: systems.into_iter().map(point).collect(),
        conclude,
    }
}

fn conclude(results: &Results) -> Vec<Finding> {
    let sql = results.at(&System::one(Memory).name(), SQL, Metric::P50);
    let postgres = results.at(&System::Postgres.name(), SQL, Metric::P50);
    let postgres = postgres.map_or("not measured".into(), |p50| format!("{} µs", show(p50)));
    let walk = results.at(&System::Ext4 { fsync: false }.name(), WALK, Metric::P50);
    let measured = sql.zip(walk).map(|(sql, walk)| {
        format!(
            "SQL {} µs, walk {} µs; the same SQL in PostgreSQL {postgres}",
            show(sql),
            show(walk)
        )
    });
    vec![
        Finding::new(
            "Median time to sum the sizes of 1,000 files, SQL vs a compiled walk over ext4",
            "SQL 0.65 ms, walk 9.90 ms, over 4,000 files",
            measured,
        )
        .of(&System::one(Memory).name(), Some(SQL)),
    ]
}
