//! What a plan or a compiled function has looked up in the catalogue.
//!
//! Every lookup notes a [`Key`]: the object that it read, or the name that it searched, whether
//! found or not. Each key has a stamp in each catalogue. A plan is valid in any catalogue in which
//! its keys have the same stamps, so a new object also invalidates the plans whose names it shadows.
//!
//! The keys are collected in a thread-local list, so that no lookup can bypass the recording.

use std::cell::RefCell;
use std::sync::atomic::{AtomicU64, Ordering};

use rpds::HashTrieMapSync;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Catalog;

/// An object or a name. The number is the same on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub u64);

impl Key {
    /// The whole catalogue: every change changes its stamp.
    pub const ALL: Self = Self(kernel_base::schema_version::EVERY_CHANGE);

    /// The version whose rights count, in a catalogue for the past.
    pub(super) const RIGHTS_VERSION: Self = Self(2 << 32);

    pub fn object(oid: u32) -> Self {
        Self(1 << 32 | u64::from(oid))
    }

    /// Two names with the same hash only cause needless replanning or waiting.
    pub(super) fn name(space: u8, parent: u32, name: &str) -> Self {
        let seed = u64::from(space) << 32 | u64::from(parent);
        Self(1 << 63 | xxh3_64_with_seed(name.as_bytes(), seed))
    }

    pub fn oid(self) -> Option<u32> {
        (self.0 >> 32 == 1).then_some(self.0 as u32)
    }
}

/// A property of a statement that it also inherits from the functions that it calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flag(u8);

impl Flag {
    /// It may run DDL, or SQL that is planned at run time.
    pub const DYNAMIC: Self = Self(1);
    /// It may change a setting, or ask for the id or the modes of its transaction.
    pub const SESSION: Self = Self(2);
    /// It may wait for a change.
    pub const WAITS: Self = Self(4);
    /// It calls a function that is too long to compile on an event loop.
    pub const LARGE: Self = Self(8);
    /// It has an expression that a stored definition may have typed otherwise: a regular expression
    /// on `char(n)`, or an IN, NULLIF or CASE over mixed types. Only [`super::upgrade`] reads it.
    pub const RETYPED: Self = Self(16);
    /// It has a regular expression for which stored data may hold another result. Only
    /// [`super::upgrade`] reads it.
    pub const REMATCHED: Self = Self(64);
    /// It may describe objects: it reads a relation of the catalogue, or calls one of its functions.
    pub const DESCRIBES: Self = Self(128);

    /// Marks the statement or function that is being planned on this thread.
    pub fn note(self) {
        with_recording(|recording| recording.flags |= self.0);
    }
}

/// The stamps of one catalogue. An absent key has the stamp 0.
#[derive(Clone, Debug, Default)]
pub(super) struct Stamps {
    keys: HashTrieMapSync<Key, u64>,
    /// Of [`Key::ALL`].
    all: u64,
}

impl Stamps {
    /// An object's stamp is unique in this process. A name's stamp depends only on the objects
    /// that have the name.
    pub fn add(&mut self, oid: u32, names: impl Iterator<Item = Key>) {
        self.keys.insert_mut(Key::object(oid), unique_stamp());
        self.adjust(names, weight(oid));
    }

    pub fn remove(&mut self, oid: u32, names: impl Iterator<Item = Key>) {
        self.keys.remove_mut(&Key::object(oid));
        self.adjust(names, weight(oid).wrapping_neg());
    }

    pub fn set(&mut self, key: Key, stamp: u64) {
        self.keys.insert_mut(key, stamp);
        self.all = unique_stamp();
    }

    fn adjust(&mut self, names: impl Iterator<Item = Key>, by: u64) {
        for name in names {
            match self.get(name).wrapping_add(by) {
                0 => drop(self.keys.remove_mut(&name)),
                stamp => self.keys.insert_mut(name, stamp),
            }
        }
        self.all = unique_stamp();
    }

    #[inline]
    pub fn get(&self, key: Key) -> u64 {
        match key {
            Key::ALL => self.all,
            key => self.keys.get(&key).copied().unwrap_or(0),
        }
    }
}

impl Catalog {
    /// True if both have the same version and the very same objects. Their scopes may differ.
    #[inline]
    pub fn is_same(&self, other: &Self) -> bool {
        self.version == other.version && !self.differs(other, Key::ALL)
    }

    /// True if a lookup of `key` may give another result in `other`.
    #[inline]
    pub fn differs(&self, other: &Self, key: Key) -> bool {
        self.stamp(key) != other.stamp(key)
    }
}

fn unique_stamp() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

fn weight(oid: u32) -> u64 {
    xxh3_64_with_seed(&oid.to_be_bytes(), 0)
}

#[derive(Default)]
struct Recording {
    keys: Vec<Key>,
    flags: u8,
}

thread_local! {
    /// The recordings under way, innermost last.
    static RECORDINGS: RefCell<Vec<Recording>> = const { RefCell::new(Vec::new()) };
}

fn with_recording(edit: impl FnOnce(&mut Recording)) {
    RECORDINGS.with_borrow_mut(|all| all.last_mut().map(edit));
}

/// Notes a lookup, if this thread is recording.
pub(super) fn note(key: impl FnOnce() -> Key) {
    with_recording(|recording| recording.push(key()));
}

impl Recording {
    /// Removes duplicates before the list grows, because a long run repeats its lookups.
    fn push(&mut self, key: Key) {
        if self.keys.len() == self.keys.capacity() {
            self.compact();
            self.keys.reserve(self.keys.len());
        }
        self.keys.push(key);
    }

    fn compact(&mut self) {
        self.keys.sort_unstable();
        self.keys.dedup();
    }
}

/// Ends a recording, also after a panic.
struct Guard;

impl Drop for Guard {
    fn drop(&mut self) {
        RECORDINGS.with_borrow_mut(Vec::pop);
    }
}

/// Keys with the stamps that they had when they were looked up.
#[derive(Clone, Debug, Default)]
pub struct Dependencies {
    stamps: Box<[(Key, u64)]>,
    flags: u8,
}

impl Dependencies {
    /// Runs `work` and returns its lookups, stamped by `catalog`. An enclosing recording gets them
    /// too.
    pub fn record<T>(catalog: &Catalog, work: impl FnOnce() -> T) -> (T, Self) {
        RECORDINGS.with_borrow_mut(|all| all.push(Recording::default()));
        let guard = Guard;
        let result = work();
        let mut recording = Recording::default();
        with_recording(|own| recording = std::mem::take(own));
        drop(guard);
        recording.compact();
        let stamped = |&key: &Key| (key, catalog.stamp(key));
        let dependencies = Self {
            stamps: recording.keys.iter().map(stamped).collect(),
            flags: recording.flags,
        };
        dependencies.note();
        (result, dependencies)
    }

    /// Repeats the lookups for the recording under way, on behalf of a cached result.
    #[inline]
    pub fn note(&self) {
        with_recording(|recording| {
            self.keys().for_each(|key| recording.push(key));
            recording.flags |= self.flags;
        });
    }

    pub fn keys(&self) -> impl Iterator<Item = Key> + Clone {
        self.stamps.iter().map(|(key, _)| *key)
    }

    pub fn contains(&self, key: Key) -> bool {
        self.stamps
            .binary_search_by_key(&key, |(key, _)| *key)
            .is_ok()
    }

    pub fn has(&self, flag: Flag) -> bool {
        self.flags & flag.0 != 0
    }

    /// The keys whose lookup would give another result in `catalog`.
    pub fn changed_in(&self, catalog: &Catalog) -> impl Iterator<Item = Key> {
        let stamps = self.stamps.iter();
        let changed = stamps.filter(|(key, stamp)| catalog.stamp(*key) != *stamp);
        changed.map(|(key, _)| *key)
    }

    /// The same keys, as if they had been looked up in `catalog`.
    pub fn stamped_by(&self, catalog: &Catalog) -> Self {
        Self {
            stamps: self.keys().map(|key| (key, catalog.stamp(key))).collect(),
            flags: self.flags,
        }
    }

    pub fn hold_in(&self, catalog: &Catalog) -> bool {
        self.changed_in(catalog).next().is_none()
    }
}
