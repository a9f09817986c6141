//! The real stores against their in-memory fakes: the same random steps, the same answers, across
//! restarts and crashes.

mod state;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use proptest::prelude::*;
use raft::eraftpb::{Entry, HardState};

use super::engine::{EngineLog, EngineLogOptions};
use super::format::Identity;
use super::memory::MemLog;
use super::rocks::{RocksShared, RocksState};
use super::{LogStore, LogWrite};
pub(super) use state::{ended, sorted_run};

pub(super) const IDENTITY: Identity = Identity {
    cluster: 42,
    number: 1,
};

/// Copies a data directory as a killed process leaves it. RocksDB compacts in the background: copies until nothing changed
/// meanwhile.
pub(super) fn copy_dir(from: &Path, to: &Path) {
    loop {
        let before = files(from);
        let copied = before.iter().all(|(file, _)| {
            let target = to.join(file.strip_prefix(from).unwrap());
            std::fs::create_dir_all(target.parent().unwrap()).unwrap();
            std::fs::copy(file, target).is_ok()
        });
        if copied && files(from) == before {
            return;
        }
        std::fs::remove_dir_all(to).unwrap();
    }
}

/// All files below `dir` with their lengths.
pub(super) fn files(dir: &Path) -> Vec<(PathBuf, u64)> {
    let mut found = Vec::new();
    for file in std::fs::read_dir(dir).unwrap() {
        let path = file.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else if let Ok(metadata) = path.metadata() {
            found.push((path, metadata.len()));
        }
    }
    found.sort();
    found
}

#[derive(Clone, Debug)]
enum LogStep {
    Append {
        group: u32,
        back: u64,
        sizes: Vec<u16>,
        vote: Option<u64>,
        sync: bool,
    },
    Truncate(u32, u64),
    Restart,
}

fn log_step() -> impl Strategy<Value = LogStep> {
    let sizes = proptest::collection::vec(0..300u16, 0..6);
    let vote = proptest::option::of(1..4u64);
    prop_oneof![
        8 => (0..3u32, 0..3u64, sizes, vote, any::<bool>())
            .prop_map(|(group, back, sizes, vote, sync)| LogStep::Append { group, back, sizes, vote, sync }),
        2 => (0..3u32, 0..30u64).prop_map(|(group, index)| LogStep::Truncate(group, index)),
        1 => Just(LogStep::Restart),
    ]
}

pub(super) fn log_write(
    log: &dyn LogStore,
    group: u32,
    back: u64,
    sizes: &[u16],
    vote: Option<u64>,
) -> LogWrite {
    let (first, last, _) = log.load(group).unwrap();
    let start = (last + 1).saturating_sub(back).max(first);
    let entry = |(index, size): (u64, &u16)| Entry {
        index,
        term: 1 + back,
        data: vec![back as u8; usize::from(*size)].into(),
        ..Entry::default()
    };
    LogWrite {
        group,
        entries: (start..).zip(sizes).map(entry).collect(),
        hard_state: vote.map(|vote| HardState {
            term: vote + 1,
            vote,
            ..HardState::default()
        }),
        reset: false,
        member: vote.map(|vote| vote + 7),
    }
}

pub(super) fn compare_logs(real: &EngineLog, fake: &MemLog) {
    for group in 0..3 {
        let (first, last, hard_state) = fake.load(group).unwrap();
        assert_eq!(real.load(group).unwrap(), (first, last, hard_state));
        assert_eq!(real.member(group).unwrap(), fake.member(group).unwrap());
        for (low, high, max) in [
            (first, last + 1, u64::MAX),
            (first, last + 1, 300),
            (last.max(first), last + 1, 0),
        ] {
            assert_eq!(
                real.entries(group, low, high, max).unwrap(),
                fake.entries(group, low, high, max).unwrap()
            );
        }
        assert!(real.entries(group, last + 1, last + 2, 1).is_err());
        assert!(fake.entries(group, last + 1, last + 2, 1).is_err());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 30, ..ProptestConfig::default() })]

    #[test]
    fn log_store_and_fake_agree(steps in proptest::collection::vec(log_step(), 1..40)) {
        // raft-engine keeps the last block that a thread has read, and takes one of another log for it.
        let run = std::thread::spawn(move || compare_steps(&steps));
        if let Err(panic) = run.join() {
            std::panic::resume_unwind(panic);
        }
    }
}

fn compare_steps(steps: &[LogStep]) {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions {
        file_bytes: 4096,
        purge_bytes: 8192,
        prefill_bytes: 0,
        fill_ahead: false,
    };
    let mut real = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    let fake = MemLog::new();
    for step in steps {
        match step {
            LogStep::Append {
                group,
                back,
                sizes,
                vote,
                sync,
            } => {
                let write = log_write(&fake, *group, *back, sizes, *vote);
                real.append(vec![write.clone()], *sync).unwrap();
                fake.append(vec![write], *sync).unwrap();
            }
            LogStep::Truncate(group, index) => {
                real.truncate(*group, *index).unwrap();
                fake.truncate(*group, *index).unwrap();
            }
            LogStep::Restart => {
                drop(real);
                real = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
            }
        }
        compare_logs(&real, &fake);
    }
}

#[test]
fn a_crash_keeps_what_was_synced_and_a_prefix_of_the_rest() {
    let mut kept = BTreeSet::new();
    for seed in 0..40 {
        let log = MemLog::new();
        log.append(vec![log_write(&log, 1, 0, &[1, 1], Some(2))], true)
            .unwrap();
        for _ in 0..3 {
            log.append(vec![log_write(&log, 1, 0, &[5], None)], false)
                .unwrap();
        }
        log.crash(seed);
        let (first, last, hard_state) = log.load(1).unwrap();
        assert_eq!((first, hard_state.vote), (1, 2));
        kept.insert(last);
    }
    assert_eq!(kept.into_iter().collect::<Vec<_>>(), vec![2, 3, 4, 5]);
}

#[test]
fn a_torn_end_of_the_log_is_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions::default();
    let log = EngineLog::open(&dir.path().join("a"), &options, IDENTITY).unwrap();
    for sync in [true, true, false] {
        log.append(vec![log_write(&log, 1, 0, &[100], Some(1))], sync)
            .unwrap();
    }
    copy_dir(&dir.path().join("a"), &dir.path().join("b"));
    let newest = std::fs::read_dir(dir.path().join("b/raft-engine"))
        .unwrap()
        .map(|file| file.unwrap().path());
    let newest = newest
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "raftlog")
        })
        .max()
        .unwrap();
    let mut bytes = std::fs::read(&newest).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    bytes[end - 20..].fill(0);
    std::fs::write(&newest, bytes).unwrap();
    let log = EngineLog::open(&dir.path().join("b"), &options, IDENTITY).unwrap();
    assert_eq!(log.load(1).unwrap().1, 2);
    log.append(vec![log_write(&log, 1, 0, &[7], None)], true)
        .unwrap();
    assert_eq!(log.load(1).unwrap().1, 3);
}

#[test]
fn holes_in_the_log_are_refused_by_both() {
    let dir = tempfile::tempdir().unwrap();
    let real = EngineLog::open(dir.path(), &EngineLogOptions::default(), IDENTITY).unwrap();
    let fake = MemLog::new();
    for log in [&real as &dyn LogStore, &fake] {
        log.append(vec![log_write(log, 1, 0, &[1, 1], None)], false)
            .unwrap();
        let mut hole = log_write(log, 1, 0, &[1], None);
        hole.entries[0].index += 1;
        assert_eq!(
            log.append(vec![hole], true).unwrap_err().sqlstate(),
            sqlstate::INTERNAL_ERROR
        );
        log.append(Vec::new(), true).unwrap();
        assert_eq!(log.load(1).unwrap().1, 2);
    }
}

#[test]
fn the_log_gives_space_back() {
    let dir = tempfile::tempdir().unwrap();
    let options = EngineLogOptions {
        file_bytes: 64 << 10,
        purge_bytes: 256 << 10,
        prefill_bytes: 0,
        fill_ahead: false,
    };
    let log = EngineLog::open(dir.path(), &options, IDENTITY).unwrap();
    for _ in 0..400 {
        log.append(vec![log_write(&log, 1, 0, &[10_000], None)], false)
            .unwrap();
        let last = log.load(1).unwrap().1;
        log.truncate(1, last.saturating_sub(3)).unwrap();
    }
    assert!(log.size_bytes() < 1 << 20, "{} bytes", log.size_bytes());
}

#[test]
fn a_store_open_elsewhere_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let shared = RocksShared::new(1 << 20, 1 << 20);
    let _open = RocksState::open(dir.path(), &shared, IDENTITY).unwrap();
    let Err(error) = RocksState::open(dir.path(), &shared, IDENTITY) else {
        panic!("opened twice");
    };
    assert_eq!(error.sqlstate(), sqlstate::OBJECT_IN_USE, "{error}");
    let other = Identity {
        cluster: 43,
        number: 1,
    };
    assert_eq!(
        RocksState::open(dir.path(), &shared, other)
            .err()
            .unwrap()
            .sqlstate(),
        sqlstate::CONFIG_FILE_ERROR
    );
}
