//! What changed in a partition lately: for transactions that read at a timestamp, and must know at their end whether what
//! they read is still so.
//!
//! A proposed batch leaves its timestamp and its keys here. Bounded in bytes; whoever began before what is kept is told so.
//! A batch is sorted when it is first asked about, which most never are.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;

use super::overlay::Record;
use super::runs::Run;
use crate::txn::messages::Span;
use kernel_storage::{Op, Section};

/// Bytes of a kept key beside its own.
const KEY_OVERHEAD: usize = 32;

/// Answer to "did it change?"
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changed {
    No,
    Yes,
    /// The timestamp is before everything that is kept.
    TooOld,
}

/// One recorded change.
#[derive(Clone, Copy)]
pub enum Change<'a> {
    Key(&'a Bytes),
    /// All rows of the range were deleted.
    Range(&'a Span),
    /// A sorted run has written some keys of the range.
    Run(&'a Span),
}

/// Says whether a change matters to its caller.
type Matters<'m> = dyn FnMut(Change<'_>) -> bool + 'm;

#[derive(Default)]
struct Group {
    /// Of the entry, and of these changes: a settled transaction's is lower.
    entry_ts: u64,
    ts: u64,
    /// Copies of the keys, one behind the other, and where each ends; until somebody asks.
    copies: Vec<u8>,
    ends: Vec<usize>,
    /// The keys in order, from then on.
    keys: Vec<Bytes>,
    ranges: Vec<Span>,
    run: Option<Span>,
    bytes: usize,
}

/// See the module's description.
pub struct Changes {
    /// In order of entries.
    groups: VecDeque<Group>,
    bytes: usize,
    bytes_max: usize,
    /// Everything after it is known.
    floor: u64,
    /// Keys of the open batch as far as they were looked at: the first `seen` of its records.
    open: BTreeMap<Bytes, ()>,
    seen: usize,
}

/// The batch that is open.
pub struct Open<'a> {
    pub records: &'a [Record],
    pub ranges: &'a [(Bytes, Bytes)],
    /// Keys whose change has a timestamp of its own.
    pub stamped: &'a foldhash::HashMap<Bytes, u64>,
}

impl Changes {
    /// Nothing is known of the time up to `floor`.
    pub fn new(floor: u64, bytes_max: usize) -> Self {
        Self {
            groups: VecDeque::new(),
            bytes: 0,
            bytes_max,
            floor,
            open: BTreeMap::new(),
            seen: 0,
        }
    }

    /// With the memory of the batches, which the bound leaves out.
    pub fn bytes(&self) -> usize {
        self.bytes + self.groups.capacity() * size_of::<Group>()
    }

    /// The batch that is about to be closed leaves these keys as they were. They were updated all the same, some at a time of their own:
    /// the first updater wins.
    pub fn rewritten(&mut self, entry_ts: u64, keys: Vec<(Bytes, Option<u64>)>) {
        if keys.is_empty() {
            return;
        }
        let mut by_ts: BTreeMap<u64, Vec<Op>> = BTreeMap::new();
        for (key, ts) in keys {
            let ops = by_ts.entry(ts.unwrap_or(entry_ts)).or_default();
            ops.push(Op::Delete { key });
        }
        for (ts, ops) in by_ts {
            self.push(entry_ts, ts, &ops);
        }
    }

    /// The batch that is about to be closed commits these runs. Only their ranges are kept.
    pub fn runs(&mut self, entry_ts: u64, runs: &[Run]) {
        for run in runs {
            let bytes = run.span.from.len() + run.span.to.len() + KEY_OVERHEAD;
            self.bytes += bytes;
            self.groups.push_back(Group {
                entry_ts,
                ts: run.commit_ts,
                run: Some(run.span.clone()),
                bytes,
                ..Group::default()
            });
        }
    }

    /// The open batch was closed with these changes.
    pub fn closed(&mut self, entry_ts: u64, ops: &[Op], sections: &[Section]) {
        if self.seen > 0 {
            self.open.clear();
        }
        self.seen = 0;
        self.push(entry_ts, entry_ts, ops);
        for section in sections {
            self.push(entry_ts, section.ts, &section.ops);
        }
        while self.bytes > self.bytes_max {
            let Some(group) = self.groups.pop_front() else {
                break;
            };
            self.bytes -= group.bytes;
            self.floor = group.entry_ts;
        }
        // Groups of one entry go together.
        while self
            .groups
            .front()
            .is_some_and(|group| group.entry_ts <= self.floor)
        {
            let gone = self.groups.pop_front();
            self.bytes -= gone.map_or(0, |group| group.bytes);
        }
    }

    fn push(&mut self, entry_ts: u64, ts: u64, ops: &[Op]) {
        if ops.is_empty() {
            return;
        }
        let length = |op: &Op| match op {
            Op::Put { key, .. } | Op::Delete { key } => key.len(),
            Op::DeleteRange { .. } => 0,
        };
        // Copies that go together. Those of the batch would keep rows in memory that are gone, and counting each of them down, so much later,
        // takes as long as it takes to fetch it.
        let mut group = Group {
            entry_ts,
            ts,
            copies: Vec::with_capacity(ops.iter().map(length).sum()),
            ends: Vec::with_capacity(ops.len()),
            ..Group::default()
        };
        for op in ops {
            match op {
                Op::Put { key, .. } | Op::Delete { key } => {
                    group.bytes += key.len() + KEY_OVERHEAD;
                    group.copies.extend_from_slice(key);
                    group.ends.push(group.copies.len());
                }
                Op::DeleteRange { from, to } => {
                    group.bytes += from.len() + to.len() + KEY_OVERHEAD;
                    group.ranges.push(Span::range(from.clone(), to.clone()));
                }
            }
        }
        self.bytes += group.bytes;
        self.groups.push_back(group);
    }

    /// True if all changes after `since` are kept.
    pub fn reaches(&self, since: u64) -> bool {
        since >= self.floor
    }

    /// Whether anything in `span` may have changed after `since`. A run counts as its whole range.
    pub fn after(&mut self, span: &Span, since: u64, open: &Open<'_>) -> Changed {
        if !self.reaches(since) {
            Changed::TooOld
        } else if self.any(span, since, open, &mut |_| true) {
            Changed::Yes
        } else {
            Changed::No
        }
    }

    /// Visits the kept changes of `span` after `since`, with those of the open batch, until one
    /// matters.
    pub fn any(
        &mut self,
        span: &Span,
        since: u64,
        open: &Open<'_>,
        matters: &mut Matters<'_>,
    ) -> bool {
        if self.in_open(span, since, open, matters) {
            return true;
        }
        let newest = self.groups.iter_mut().rev();
        let mut later = newest.take_while(|group| group.entry_ts > since);
        later.any(|group| group.ts > since && group.any(span, matters))
    }

    /// False if no uncommitted entry decides what `span` holds. The writes of a resolved transaction
    /// do not count: its decision is committed elsewhere.
    pub fn is_uncommitted(&mut self, span: &Span, committed_ts: u64, open: &Open<'_>) -> bool {
        if committed_ts < self.floor || self.in_open(span, u64::MAX, open, &mut |_| true) {
            return true;
        }
        let newest = self.groups.iter_mut().rev();
        let mut in_flight = newest.take_while(|group| group.entry_ts > committed_ts);
        in_flight.any(|group| group.ts == group.entry_ts && group.any(span, &mut |_| true))
    }

    fn in_open(
        &mut self,
        span: &Span,
        since: u64,
        open: &Open<'_>,
        matters: &mut Matters<'_>,
    ) -> bool {
        let new = open.records.get(self.seen..).unwrap_or(&[]);
        self.open
            .extend(new.iter().map(|record| (record.key.clone(), ())));
        self.seen = open.records.len();
        let mut counts = |key: &Bytes| {
            open.stamped.get(key).is_none_or(|ts| *ts > since) && matters(Change::Key(key))
        };
        let hit = if span.is_key() {
            self.open.contains_key(&span.from) && counts(&span.from)
        } else if span.from < span.to {
            let bounds = (Included(&span.from[..]), Excluded(&span.to[..]));
            self.open
                .range::<[u8], _>(bounds)
                .any(|(key, ())| counts(key))
        } else {
            false
        };
        let dropped = |(from, to): &(Bytes, Bytes)| {
            let range = Span::range(from.clone(), to.clone());
            range.overlaps(span) && matters(Change::Range(&range))
        };
        hit || open.ranges.iter().any(dropped)
    }
}

impl Group {
    fn any(&mut self, span: &Span, matters: &mut Matters<'_>) -> bool {
        if !self.ends.is_empty() {
            let copies = Bytes::from(std::mem::take(&mut self.copies));
            let mut begin = 0;
            for end in std::mem::take(&mut self.ends) {
                self.keys.push(copies.slice(begin..end));
                begin = end;
            }
            self.keys.sort_unstable();
        }
        let place = self.keys.partition_point(|key| key < &span.from);
        let mut keys = self.keys[place..]
            .iter()
            .take_while(|key| span.contains(key));
        let mut ranges = self.ranges.iter().filter(|range| range.overlaps(span));
        let run = self.run.as_ref().filter(|run| run.overlaps(span));
        keys.any(|key| matters(Change::Key(key)))
            || ranges.any(|range| matters(Change::Range(range)))
            || run.is_some_and(|run| matters(Change::Run(run)))
    }
}

#[cfg(test)]
mod tests {
    use foldhash::HashMap;

    use super::*;
    use crate::partition::overlay::table::Base;

    fn put(key: &'static str) -> Op {
        Op::Put {
            key: Bytes::from_static(key.as_bytes()),
            value: Bytes::new(),
            fresh: false,
        }
    }

    fn key(name: &'static str) -> Span {
        Span::key(Bytes::from_static(name.as_bytes()))
    }

    fn ask(changes: &mut Changes, span: &Span, since: u64) -> Changed {
        let open = Open {
            records: &[],
            ranges: &[],
            stamped: &HashMap::default(),
        };
        changes.after(span, since, &open)
    }

    #[test]
    fn a_key_changed_after_what_was_read_and_not_before() {
        let mut changes = Changes::new(5, 1 << 20);
        changes.closed(10, &[put("b"), put("a")], &[]);
        changes.closed(
            20,
            &[Op::DeleteRange {
                from: "m".into(),
                to: "p".into(),
            }],
            &[],
        );
        assert_eq!(ask(&mut changes, &key("a"), 9), Changed::Yes);
        assert_eq!(ask(&mut changes, &key("a"), 10), Changed::No);
        assert_eq!(ask(&mut changes, &key("c"), 9), Changed::No);
        assert_eq!(ask(&mut changes, &key("n"), 10), Changed::Yes);
        assert_eq!(ask(&mut changes, &key("n"), 4), Changed::TooOld);
        let range = Span::range("aa".into(), "bb".into());
        assert_eq!(ask(&mut changes, &range, 9), Changed::Yes);
    }

    #[test]
    fn rows_are_not_kept_in_memory_for_their_keys() {
        let row = Bytes::from(vec![b'a'; 100]);
        let put = Op::Put {
            key: row.slice(..10),
            value: row.slice(10..),
            fresh: false,
        };
        let mut changes = Changes::new(0, 1 << 20);
        changes.closed(10, &[put], &[]);
        assert!(row.is_unique());
        assert_eq!(ask(&mut changes, &key("aaaaaaaaaa"), 9), Changed::Yes);
    }

    #[test]
    fn a_settled_change_counts_at_its_own_time() {
        let mut changes = Changes::new(0, 1 << 20);
        let section = Section {
            ts: 12,
            ops: vec![put("s")],
        };
        changes.closed(30, &[put("a")], &[section]);
        assert_eq!(ask(&mut changes, &key("s"), 11), Changed::Yes);
        assert_eq!(ask(&mut changes, &key("s"), 12), Changed::No);
        assert_eq!(ask(&mut changes, &key("a"), 12), Changed::Yes);
    }

    #[test]
    fn what_was_written_again_as_it_was_counts_too() {
        let mut changes = Changes::new(0, 1 << 20);
        changes.rewritten(30, vec![("a".into(), None), ("s".into(), Some(12))]);
        changes.closed(30, &[], &[]);
        assert_eq!(ask(&mut changes, &key("a"), 29), Changed::Yes);
        assert_eq!(ask(&mut changes, &key("a"), 30), Changed::No);
        assert_eq!(ask(&mut changes, &key("s"), 11), Changed::Yes);
        assert_eq!(ask(&mut changes, &key("s"), 12), Changed::No);
    }

    #[test]
    fn the_open_batch_counts_and_what_is_forgotten_is_told() {
        let record = |key: &'static str| Record {
            key: Bytes::from_static(key.as_bytes()),
            base: Base::Unknown,
            base_ts: 0,
            value: None,
        };
        let records = [record("a"), record("t")];
        let stamped = HashMap::from_iter([(Bytes::from_static(b"t"), 7)]);
        let mut changes = Changes::new(0, 100);
        for (count, span, since, expected) in [
            (1, key("a"), 9, Changed::Yes),
            (1, key("t"), 9, Changed::No),
            (2, key("t"), 6, Changed::Yes),
            (2, key("t"), 7, Changed::No),
        ] {
            let open = Open {
                records: &records[..count],
                ranges: &[],
                stamped: &stamped,
            };
            assert_eq!(
                changes.after(&span, since, &open),
                expected,
                "{span:?} {since}"
            );
        }
        for ts in 1..=10 {
            changes.closed(ts * 10, &[put("a")], &[]);
        }
        assert!(changes.bytes <= 100);
        assert_eq!(ask(&mut changes, &key("a"), 60), Changed::TooOld);
        assert_eq!(ask(&mut changes, &key("a"), 99), Changed::Yes);
    }
}
