//! Large values on real files: from the log into the state store, and out of both again.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use raft::eraftpb::Entry;

use super::files::DiskSegments;
use super::log::{SegmentLog, SegmentLogOptions};
use crate::fake_tests::{IDENTITY, copy_dir, files};
use crate::memory::MemLog;
use crate::rocks::{RocksShared, RocksState};
use crate::{AppliedEntry, LogStore, LogWrite, Op, PURGE_KEY, Patch, StateSnapshot, StateStore};

const BLOCK: usize = 64 << 10;

struct Node {
    dir: tempfile::TempDir,
    shared: RocksShared,
    log: SegmentLog<MemLog, DiskSegments>,
    state: RocksState,
    index: u64,
}

fn key(number: u64) -> Bytes {
    format!("0000block {number:08}").into()
}

fn block(number: u64) -> Vec<u8> {
    format!("\x01value {number:09}")
        .into_bytes()
        .repeat(BLOCK / 16)
}

fn segments(dir: &Path) -> Vec<(PathBuf, u64)> {
    let mut all = files(dir);
    all.retain(|(path, _)| path.extension().is_some_and(|e| e == "seg"));
    all
}

fn holds(dir: &Path, number: u64) -> bool {
    let text = format!("value {number:09}").into_bytes();
    let has = |bytes: Vec<u8>| bytes.windows(text.len()).any(|window| window == text);
    files(dir)
        .iter()
        .any(|f| std::fs::read(&f.0).is_ok_and(has))
}

impl Node {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let shared = RocksShared::new(8 << 20, 4 << 20);
        let options = SegmentLogOptions {
            placed: shared.placed(),
            // An append without a sync stands for an entry that stays whole in the log.
            unsynced_entry_bytes_min: usize::MAX,
            find_cuts: |data| (BLOCK as u32..data.len() as u32).step_by(BLOCK).collect(),
            ..SegmentLogOptions::default()
        };
        std::fs::create_dir(dir.path().join("log")).unwrap();
        let segments = Arc::new(DiskSegments::open(&dir.path().join("log")).unwrap());
        Self {
            log: SegmentLog::open(Arc::new(MemLog::new()), segments, options).unwrap(),
            state: RocksState::open(&dir.path().join("state"), &shared, IDENTITY).unwrap(),
            dir,
            shared,
            index: 0,
        }
    }

    fn apply(&mut self, data: Bytes, sync: bool, fill: impl FnOnce(&mut AppliedEntry)) {
        self.index += 1;
        let mut entry = Entry::default();
        (entry.index, entry.term, entry.data) = (self.index, 1, data);
        let write = LogWrite {
            group: 1,
            entries: vec![entry],
            ..LogWrite::default()
        };
        self.log.append(vec![write], sync).unwrap();
        let mut applied = AppliedEntry {
            index: self.index,
            ts: self.index,
            ..AppliedEntry::default()
        };
        fill(&mut applied);
        self.state.apply(&[applied]).unwrap();
    }

    /// One entry with these blocks, whose values are slices of it.
    fn write(&mut self, numbers: std::ops::Range<u64>, sync: bool) {
        let data = Bytes::from(numbers.clone().flat_map(block).collect::<Vec<_>>());
        let put = |(number, value): (u64, &[u8])| Op::Put {
            key: key(number),
            value: data.slice_ref(value),
            fresh: true,
        };
        let ops = numbers.zip(data.chunks(BLOCK)).map(put).collect();
        self.apply(data.clone(), sync, |entry| entry.ops = ops);
    }

    fn delete(&mut self, numbers: std::ops::Range<u64>) {
        let ops = numbers.map(|n| Op::Delete { key: key(n) }).collect();
        self.apply(Bytes::new(), true, |entry| entry.ops = ops);
    }

    fn state_bytes(&self) -> u64 {
        self.state.flush().unwrap();
        let all = files(&self.dir.path().join("state"));
        all.iter().map(|file| file.1).sum()
    }

    fn value(&self, number: u64) -> Bytes {
        self.state.get(&key(number)).unwrap().unwrap().value
    }
}

#[test]
fn an_idle_log_keeps_only_the_data_of_its_last_entries() {
    let mut node = Node::new();
    node.write(0..32, true);
    node.write(32..36, true);
    node.log.reload().unwrap();
    node.log.truncate(1, 2).unwrap();
    node.log.shrink(0).unwrap();
    let log = node.dir.path().join("log");
    assert_eq!([holds(&log, 31), holds(&log, 32)], [false, true]);
    let last = node.log.entries(1, 2, 3, u64::MAX).unwrap();
    assert!(last[0].data == Vec::from_iter((32..36).flat_map(block)));
    assert!(node.value(0) == block(0));
}

#[test]
fn a_value_is_written_once_and_deleting_it_moves_nothing() {
    let mut node = Node::new();
    node.write(0..32, true);
    let names = |dir: &str| {
        let all = segments(&node.dir.path().join(dir)).into_iter();
        Vec::from_iter(all.map(|(path, _)| path.file_name().unwrap().to_owned()))
    };
    assert_eq!((names("log").len(), names("state")), (1, names("log")));
    assert!(node.log.inner().size_bytes() < 1000);
    let entries = node.log.entries(1, 1, 2, 1).unwrap();
    assert_eq!(entries[0].data[BLOCK..2 * BLOCK], block(1));

    let written = node.state_bytes();
    node.delete(0..32);
    assert!(node.state_bytes() < written + BLOCK as u64);
    let past = node.state.get_at(&key(7), 1).unwrap().unwrap();
    assert_eq!(past.value, block(7));

    node.log.truncate(1, 2).unwrap();
    node.log.remove_unused().unwrap();
    node.state.drop_history(2).unwrap();
    assert!(node.state.reclaim().unwrap());
    assert_eq!(segments(node.dir.path()), []);
}

#[test]
fn a_sparse_segment_shrinks_and_a_copy_of_the_store_has_its_values() {
    let mut node = Node::new();
    node.write(0..16, true);
    node.write(16..32, false);
    node.delete(3..30);
    node.state.flush().unwrap();
    node.state.drop_history(3).unwrap();
    node.state.reclaim().unwrap();
    assert!(node.state_bytes() < 8 * BLOCK as u64);
    // The log still appends to the file that the store has replaced.
    node.write(40..44, true);

    let copy = node.dir.path().join("copy");
    node.state.copy_to(&copy).unwrap();
    RocksState::read_all(&copy).unwrap();
    let copy = RocksState::open_database(&copy, &node.shared).unwrap();
    for number in [0, 2, 30, 31, 43] {
        assert_eq!(node.value(number), block(number));
        assert_eq!(
            copy.get(&key(number)).unwrap().unwrap().value,
            block(number)
        );
    }
}

#[test]
fn a_damaged_value_is_never_returned() {
    let mut node = Node::new();
    node.write(0..4, true);
    let (path, _) = &segments(node.dir.path())[0];
    let mut bytes = std::fs::read(path).unwrap();
    bytes[BLOCK + 500] ^= 1;
    std::fs::write(path, bytes).unwrap();
    assert_eq!(node.value(0), block(0));
    assert_eq!(node.state.get(&key(1)).unwrap_err().sqlstate(), "XX001");
    let scanned = node
        .state
        .scan_batch(&key(1), &key(9), 9, 1, &mut Default::default());
    assert_eq!(scanned.unwrap_err().sqlstate(), "XX001");
    assert_eq!(
        node.log.entries(1, 1, 2, 1).unwrap_err().sqlstate(),
        "XX001"
    );
}

#[test]
fn a_patched_value_shares_the_bytes_of_its_earlier_versions() {
    let mut node = Node::new();
    node.write(0..2, true);
    let (before, mut versions) = (node.state_bytes(), vec![Bytes::from(block(0))]);
    for round in 1..=100 {
        let old = &versions[round - 1];
        let mut value = old.to_vec();
        match round % 10 {
            0 => value[round * 500..][..4096].fill(round as u8),
            _ => value.extend([round as u8; 100]),
        }
        let (key, value) = (key(0), Bytes::from(value));
        node.apply(Bytes::new(), true, |entry| {
            let patch = Patch::between(old, &value).unwrap();
            entry.patches.insert(key.clone(), patch);
            let (value, fresh) = (value.clone(), false);
            entry.ops.push(Op::Put { key, value, fresh });
        });
        versions.push(value);
    }
    assert!(node.state_bytes() < before + 5 * BLOCK as u64);
    copy_dir(&node.dir.path().join("state"), &node.dir.path().join("b"));
    let again = RocksState::open(&node.dir.path().join("b"), &node.shared, IDENTITY).unwrap();
    for (ts, value) in (1..).zip(&versions) {
        assert_eq!(again.get_at(&key(0), ts).unwrap().unwrap().value, value);
    }
}

#[test]
fn a_purge_leaves_no_deleted_value_in_any_segment() {
    let mut node = Node::new();
    node.write(0..4, true);
    node.delete(1..2);
    node.apply(Bytes::new(), true, |entry| {
        entry.ops.push(Op::Put {
            key: Bytes::from_static(PURGE_KEY),
            value: 2_u64.to_be_bytes().to_vec().into(),
            fresh: true,
        });
    });
    node.write(4..8, true);
    assert!(holds(node.dir.path(), 1));
    node.state.purge().unwrap();
    node.log.truncate(1, 3).unwrap();
    // The log in memory has no files to purge, and says so last.
    node.log.purge(0).unwrap_err();
    assert!(!holds(node.dir.path(), 1));
    assert_eq!(node.value(2), block(2));
    let entries = node.log.entries(1, 4, 5, 1).unwrap();
    assert_eq!(entries[0].data[..BLOCK], block(4));
}

#[test]
fn the_values_of_a_released_store_move_into_segments() {
    let mut node = Node::new();
    node.write(0..40, false);
    node.state.rewrite_as_released();
    node.state.convert_released();
    assert_eq!(segments(node.dir.path()), []);
    node.delete(0..1);
    node.state.reclaim().unwrap();
    let moved: u64 = segments(node.dir.path()).iter().map(|file| file.1).sum();
    assert_eq!(moved / BLOCK as u64, 39);
    assert_eq!(node.value(39), block(39));
    let past = node.state.get_at(&key(0), 1).unwrap().unwrap();
    assert_eq!(past.value, block(0));
}

#[test]
fn expired_values_that_share_a_run_with_later_versions_go_when_that_run_does() {
    let mut node = Node::new();
    node.write(0..33, false);
    node.state.flush().unwrap();
    node.delete(0..32);
    node.state.flush().unwrap();
    // This spill merges the small run of the deletion with its own.
    let replace = |value: &'static [u8]| Op::Put {
        key: key(99),
        value: Bytes::from_static(value),
        fresh: false,
    };
    node.apply(Bytes::new(), false, |e| e.ops = vec![replace(b"\x01a")]);
    node.apply(Bytes::new(), false, |e| e.ops = vec![replace(b"\x01b")]);
    node.state.flush().unwrap();
    node.state.drop_history(2).unwrap();
    node.state.reclaim().unwrap();

    node.state.drop_history(4).unwrap();
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    while node.state_bytes() > 8 * BLOCK as u64 {
        assert!(std::time::Instant::now() < deadline, "no sweep was due");
        node.state.reclaim().unwrap();
    }
    assert_eq!(node.value(32), block(32));
}

#[test]
fn the_log_hashes_each_value_for_the_state_store() {
    let mut node = Node::new();
    let data = Bytes::from([block(1), block(2)].concat());
    node.apply(data.clone(), true, |_| {});
    let read = node.log.entries(1, 1, 2, u64::MAX).unwrap().remove(0).data;
    let placed = node.shared.placed();
    for entry in [data, read] {
        let expected = super::checksum(&block(2));
        assert_eq!(placed.checksum(&entry[BLOCK..]), Some(expected));
        assert_eq!(placed.checksum(&entry[BLOCK + 1..]), None);
    }
    assert_eq!(placed.checksum(&block(2)), None);
}
