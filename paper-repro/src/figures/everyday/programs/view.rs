//! The tables and the sentences about the mount and the commands.

use super::{
    ATOMIC, ATOMIC_ARRAY, BINDFS, COMMANDS, JOB_MS, LOCAL, LOG_ENTRIES, Load, MOOSEFS, MOUNT,
    PROCESS, SANDBOXED_ARRAY, Side, WRITE_BACK, numbered,
};
use crate::figures::data::{At, Data};
use crate::figures::everyday::view::range;
use crate::figures::view::{cell, times};
use crate::figures::{Table, ranged};
use crate::record::{Metric, Spread};

const PEERS: [Side; 3] = [LOCAL, BINDFS, MOOSEFS];
const MOUNTS: [(Side, &str); 3] = [
    (MOUNT, "default"),
    (WRITE_BACK, "write-back"),
    (ATOMIC, "in an atomic task"),
];

/// The peer's time divided by ours.
fn speed(data: &Data<'_>, (ours, x): At<'_>, peer: Side) -> Option<Spread> {
    data.ratio((peer.series, x), (ours, x))
}

fn speed_cell(speed: Option<Spread>) -> String {
    speed.map_or("–".into(), |speed| ranged(speed, "×"))
}

fn entries_cell(data: &Data<'_>, at: At<'_>) -> String {
    cell(data.get(at, Metric::Named(LOG_ENTRIES)))
}

fn files(data: &Data<'_>) -> Table {
    let mut rows = Vec::new();
    for (x, load) in numbered() {
        for (side, mount) in MOUNTS {
            let at = (side.series, x);
            let Some(ms) = data.value(at) else {
                continue;
            };
            let start = |mount: &str, ms| vec![load.label.into(), mount.into(), cell(Some(ms))];
            let job_ms = data.get(at, Metric::Named(JOB_MS));
            let mut row = start(mount, ms);
            // A job's entries cannot be divided between its command and its commit.
            row.push(job_ms.map_or_else(|| entries_cell(data, at), |_| cell(None)));
            row.extend(PEERS.map(|peer| speed_cell(speed(data, at, peer))));
            rows.push(row);
            if let Some(job_ms) = job_ms {
                let mut row = start("whole atomic job", job_ms);
                row.push(entries_cell(data, at));
                row.extend(PEERS.map(|_| cell(None)));
                rows.push(row);
            }
        }
    }
    let head = vec![
        "Operation",
        "Mount",
        "DBOS, ms",
        "Log entries",
        "Speed against ext4",
        "Against bindfs",
        "Against MooseFS",
    ];
    Table { head, rows }
}

fn commands(data: &Data<'_>) -> Table {
    let mut rows = Vec::new();
    for (x, load) in numbered() {
        let at = (COMMANDS.series, x);
        if let Some(ms) = data.value(at) {
            rows.push(vec![
                load.label.into(),
                cell(Some(ms)),
                entries_cell(data, at),
                cell(data.value((PROCESS.series, x))),
                speed_cell(speed(data, at, PROCESS)),
            ]);
        }
    }
    let head = vec![
        "Command",
        "DBOS, ms",
        "Log entries",
        "Local process, ms",
        "Speed",
    ];
    Table { head, rows }
}

/// The tables that have rows.
pub fn tables(data: &Data<'_>) -> Vec<Table> {
    let mut tables = vec![files(data), commands(data)];
    tables.retain(|table| !table.rows.is_empty());
    tables
}

/// The range of the default mount against one peer, and its worst load.
fn against(data: &Data<'_>, peer: Side, name: &str) -> Option<String> {
    let speed_of =
        |(x, load): (f64, &Load)| Some((speed(data, (MOUNT.series, x), peer)?, load.label));
    let all: Vec<(Spread, &str)> = numbered().filter_map(speed_of).collect();
    range(&all, name)
}

fn arrays(data: &Data<'_>) -> Option<String> {
    let at = |array: &Load| {
        let (x, _) = numbered().find(|(_, load)| load.name == array.name)?;
        Some((COMMANDS.series, x))
    };
    let speed = times(data.ratio(at(&SANDBOXED_ARRAY)?, at(&ATOMIC_ARRAY)?))?;
    Some(format!(
        "An array of empty atomic tasks runs at {speed} the speed of sandboxed ones."
    ))
}

pub fn sentences(data: &Data<'_>) -> Option<String> {
    let peers = PEERS.into_iter().zip(["ext4", "bindfs", "MooseFS"]);
    let ranges: Vec<String> = peers
        .filter_map(|(peer, name)| against(data, peer, name))
        .collect();
    let mount = (!ranges.is_empty()).then(|| {
        format!(
            "Programs on the default mount run at {}.",
            ranges.join(", ")
        )
    });
    let sentences = [mount, arrays(data)].into_iter().flatten();
    sentences.reduce(|first, second| format!("{first} {second}"))
}

#[cfg(test)]
mod tests {
    use super::super::FIRST_X;
    use super::*;
    use crate::record::tests::{record, results};

    #[test]
    fn a_speed_is_the_peers_time_divided_by_ours_and_a_job_has_its_own_row() {
        let runs = [
            (MOUNT, 0, 2.0),
            (ATOMIC, 0, 1.0),
            (BINDFS, 0, 0.5),
            (MOUNT, 4, 0.01),
            (BINDFS, 4, 0.02),
            (COMMANDS, 10, 4.0),
            (COMMANDS, 11, 10.0),
        ];
        let mut records =
            runs.map(|(side, load, ms)| record(side.series, (FIRST_X + load) as f64, 1, ms, 1));
        records[0].rows[0].measures = vec![(LOG_ENTRIES.into(), 5.0)];
        records[1].rows[0].measures = vec![(LOG_ENTRIES.into(), 3.0), (JOB_MS.into(), 7.0)];
        let results = &results(records.into());
        let data = Data { results, cores: 2 };
        assert_eq!(
            sentences(&data).unwrap(),
            "Programs on the default mount run at 0.25 to 2 × the speed of bindfs (worst: “tar x”). \
             An array of empty atomic tasks runs at 0.40 × the speed of sandboxed ones."
        );
        let rows = files(&data).rows;
        assert_eq!(rows[0], ["tar x", "default", "2", "5", "–", "0.25 ×", "–"]);
        assert_eq!(
            rows[1][1..6],
            ["in an atomic task", "1", "–", "–", "0.50 ×"]
        );
        assert_eq!(rows[2][1..4], ["whole atomic job", "7", "3"]);
    }
}
