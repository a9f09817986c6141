//! A checkpoint from one real store to another, with crashes and damage on the way.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::files::directories;
use super::format::Identity;
use super::replaceable::ReplaceableState;
use super::rocks::RocksShared;
use super::transfer::{Incoming, Manifest, incoming_dir, read_piece};
use super::{AppliedEntry, Checkpoint, Op, SessionRecord, StateSnapshot, StateStore};

const IDENTITY: Identity = Identity {
    cluster: 42,
    number: 1,
};

fn open(dir: &Path) -> kernel_base::error::Result<ReplaceableState> {
    ReplaceableState::open(dir, &RocksShared::new(8 << 20, 8 << 20), IDENTITY)
}

/// Entries `from..=to`, each with a row and a session. The last row is so large that it goes
/// to a segment, and the last response goes to a blob file.
fn fill(store: &ReplaceableState, from: u64, to: u64) {
    for index in from..=to {
        let put = Op::Put {
            key: Bytes::from(format!("key {index:04}")),
            value: Bytes::from(vec![index as u8; if index == to { 5000 } else { 500 }]),
            fresh: true,
        };
        let entry = AppliedEntry {
            index,
            term: 3,
            ts: index * 10,
            ceiling: index * 10 + 5,
            ops: vec![put],
            sessions: vec![SessionRecord {
                session: 9,
                number: index,
                reply: if index == to {
                    vec![7; 5000].into()
                } else {
                    Bytes::from_static(b"done")
                },
            }],
            ..AppliedEntry::default()
        };
        store.apply(&[entry]).unwrap();
    }
}

fn rows(store: &dyn StateSnapshot) -> usize {
    let mut rows = Vec::new();
    store
        .scan(b"key ", b"key z", false, 100_000, &mut rows)
        .unwrap();
    rows.len()
}

fn bring(from: &Path, to: &Path, checkpoint: &Checkpoint) -> kernel_base::error::Result<PathBuf> {
    let manifest = Manifest::decode_checked(&checkpoint.data)?;
    let mut incoming = Incoming::open(to, manifest.clone())?;
    while let Some(piece) = incoming.missing()? {
        let name = &manifest.files[piece.file].name;
        let bytes = read_piece(from, manifest.id(), name, piece.offset, 4096)?;
        incoming.write(piece, &bytes)?;
    }
    incoming.sync()?;
    Ok(incoming_dir(to, &manifest))
}

fn databases(dir: &Path) -> usize {
    let is_database = |path: &PathBuf| {
        path.file_name()
            .unwrap()
            .to_string_lossy()
            .starts_with("rocksdb")
    };
    directories(dir)
        .unwrap()
        .iter()
        .filter(|path| is_database(path))
        .count()
}

#[test]
fn a_checkpoint_takes_the_place_of_a_state_and_stays_there() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (source, target) = (open(from.path()).unwrap(), open(to.path()).unwrap());
    fill(&source, 1, 300);
    fill(&target, 1, 5);
    let members = Bytes::from_static(b"members");
    let checkpoint = source.checkpoint(&members).unwrap();
    assert_eq!((checkpoint.index, checkpoint.term), (300, 3));
    assert_eq!(checkpoint.members, members);
    // What comes later is not in it, and does not disturb it.
    fill(&source, 301, 310);
    let arrived = bring(from.path(), to.path(), &checkpoint).unwrap();
    target.verify(&arrived).unwrap();
    target.install(&checkpoint).unwrap();
    let check = |store: &ReplaceableState| {
        assert_eq!(
            (store.meta().applied_index, store.durable_index()),
            (300, 300)
        );
        assert_eq!((rows(store), store.origin()), (300, (300, 3)));
        assert_eq!(store.meta().members, members);
        assert_eq!(store.replies().unwrap().len(), 300);
        assert_eq!(databases(to.path()), 1);
    };
    check(&target);
    drop(target);
    let target = open(to.path()).unwrap();
    check(&target);
    // And once more, over what began as a checkpoint.
    let later = source.checkpoint(&members).unwrap();
    bring(from.path(), to.path(), &later).unwrap();
    target.install(&later).unwrap();
    assert_eq!((target.meta().applied_index, rows(&target)), (310, 310));
    source.withdraw().unwrap();
    assert!(bring(from.path(), to.path(), &later).is_err());
}

#[test]
fn of_many_checkpoints_the_newest_two_are_offered() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let source = open(from.path()).unwrap();
    let made: Vec<Checkpoint> = (0..4)
        .map(|round| {
            fill(&source, round * 10 + 1, round * 10 + 10);
            source.checkpoint(&Bytes::new()).unwrap()
        })
        .collect();
    let offered = made
        .iter()
        .map(|checkpoint| bring(from.path(), to.path(), checkpoint).is_ok());
    assert_eq!(offered.collect::<Vec<_>>(), [false, false, true, true]);
}

#[test]
fn a_crash_before_the_last_rename_leaves_the_old_state() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (source, target) = (open(from.path()).unwrap(), open(to.path()).unwrap());
    fill(&source, 1, 50);
    fill(&target, 1, 5);
    target.flush().unwrap();
    drop(target);
    let checkpoint = source.checkpoint(&Bytes::new()).unwrap();
    let arrived = bring(from.path(), to.path(), &checkpoint).unwrap();
    // The new database has its name, and CURRENT does not say so yet; a CURRENT was begun beside.
    fs::rename(arrived, to.path().join("rocksdb-0123")).unwrap();
    fs::write(to.path().join("CURRENT.new"), "rocksdb-0123 50").unwrap();
    let target = open(to.path()).unwrap();
    assert_eq!((rows(&target), target.origin()), (5, (0, 0)));
    assert_eq!(databases(to.path()), 1);
}

#[test]
fn temporary_files_of_a_crash_block_neither_the_start_nor_an_install() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::write(to.path().join("FORMAT.new"), "dbos-st").unwrap();
    drop(open(to.path()).unwrap());
    let removed = ["rocksdb.spill", "rocksdb-0123.spill"];
    for name in removed.iter().chain(&["FORMAT.new", "CURRENT.new"]) {
        fs::write(to.path().join(name), "torn ".repeat(100)).unwrap();
    }
    fs::create_dir_all(to.path().join("checkpoints/making.tmp")).unwrap();
    let (source, target) = (open(from.path()).unwrap(), open(to.path()).unwrap());
    for name in removed.iter().chain(&["checkpoints"]) {
        assert!(!to.path().join(name).exists(), "{name}");
    }
    fill(&source, 1, 50);
    let checkpoint = source.checkpoint(&Bytes::new()).unwrap();
    bring(from.path(), to.path(), &checkpoint).unwrap();
    target.install(&checkpoint).unwrap();
    drop(target);
    assert_eq!(rows(&open(to.path()).unwrap()), 50);
}

#[test]
fn damage_is_refused_and_never_served() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (source, target) = (open(from.path()).unwrap(), open(to.path()).unwrap());
    fill(&source, 1, 300);
    let checkpoint = source.checkpoint(&Bytes::new()).unwrap();
    let arrived = bring(from.path(), to.path(), &checkpoint).unwrap();
    // Damaged at the receiver: the file's checksum tells. Damaged at the sender before it made the list: the blocks' do.
    for extension in ["sst", "blob"] {
        let file = fs::read_dir(&arrived)
            .unwrap()
            .map(|file| file.unwrap().path())
            .find(|path| path.extension().is_some_and(|e| e == extension))
            .unwrap();
        let whole = fs::read(&file).unwrap();
        let mut damaged = whole.clone();
        damaged[1000] ^= 0x10;
        fs::write(&file, damaged).unwrap();
        assert_ne!(
            Manifest::of(&arrived).unwrap(),
            Manifest::decode_checked(&checkpoint.data).unwrap()
        );
        let error = target.verify(&arrived).unwrap_err();
        assert!(error.message().contains("mismatch"), "{error}");
        assert_eq!(error.sqlstate(), "XX001");
        fs::write(&file, whole).unwrap();
    }
    target.verify(&arrived).unwrap();
    // A checkpoint that is not what it says is not installed, and the old state stays.
    let arrived = bring(from.path(), to.path(), &checkpoint).unwrap();
    let lying = Checkpoint {
        index: 299,
        ..checkpoint
    };
    assert_eq!(target.install(&lying).unwrap_err().sqlstate(), "XX001");
    assert!(!arrived.exists());
    assert_eq!((rows(&target), target.origin()), (0, (0, 0)));
    drop(target);
    assert_eq!(rows(&open(to.path()).unwrap()), 0);
    fs::write(to.path().join("CURRENT"), "rocksdb-0123 x 3").unwrap();
    let error = open(to.path()).err().unwrap();
    assert_eq!(error.sqlstate(), "XX001", "{error}");
    assert_eq!(
        error.get_hint(),
        Some(kernel_base::error::REPLACE_NODE_HINT)
    );
}

#[test]
fn a_damaged_state_is_not_offered() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).unwrap();
    fill(&store, 1, 300);
    store.flush().unwrap();
    drop(store);
    // Its first block has rows, which nobody reads at a start.
    let file = fs::read_dir(dir.path().join("rocksdb"))
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|e| e == "sst"))
        .max_by_key(|path| fs::metadata(path).unwrap().len())
        .unwrap();
    let mut damaged = fs::read(&file).unwrap();
    damaged[1000] ^= 0x10;
    fs::write(&file, damaged).unwrap();
    let store = open(dir.path()).unwrap();
    assert_eq!(store.damage(), None);
    let error = store.checkpoint(&Bytes::new()).unwrap_err();
    assert_eq!(error.sqlstate(), "XX001", "{error}");
    assert!(store.damage().is_some());
}
