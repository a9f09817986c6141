//! Finds the primary keys that may pass a filter, in ascending order.
//!
//! The entries of one term are ordered by primary key, so the search streams them in rounds. In a
//! conjunction, the part whose buffer reaches furthest is the rarest. It supplies the round's
//! candidates, and the other parts seek to them. The cost thus follows the rarest term, without
//! statistics.
//!
//! The entries of a prefix must be read completely and sorted. Before the rounds, the search reads
//! all terms at the same pace until the prefixes end, a rarer part makes them needless, or the
//! buffers are full. A prefix that has not ended by then excludes no row.

use bytes::Bytes;
use kernel_base::error::Result;

use super::Filter;
use super::postings::{END, Entries, FEW_ROWS, FIRST_READ, Postings};

/// A filter with more terms is not searched.
const TERMS_MAX: usize = 4096;
/// The entries of one read, and of one read of every term.
const READ_MAX: usize = 2048;
const ROUND_MAX: usize = 1 << 16;
/// The entries that are buffered in order to sort prefixes.
const BUFFERED_MAX: usize = 1 << 19;
/// A wider disjunction is not used to narrow the candidates of another part.
const NARROWING_PARTS_MAX: usize = 32;

pub enum Progress {
    /// The search is still reading prefixes.
    Preparing,
    /// The next candidates. There may be none in this round.
    Found(Vec<Bytes>),
    /// The index cannot exclude any row. No candidate has been returned.
    Useless,
}

pub struct Search {
    root: Option<Node>,
    /// The range of primary keys that is left.
    from: Vec<u8>,
    to: Vec<u8>,
}

impl Search {
    /// A search among the encoded primary keys from `from`, and below `to`.
    pub fn start(
        filter: &Filter,
        (from, to): (&[u8], Option<&[u8]>),
        entries: &mut dyn Entries,
    ) -> Result<Self> {
        let (terms, to) = (filter.term_count(), to.unwrap_or(END));
        let limit_max = (ROUND_MAX / terms.max(1)).clamp(FIRST_READ, READ_MAX);
        let is_useful = terms <= TERMS_MAX && *filter != Filter::EVERYTHING;
        let root = is_useful.then(|| Node::new(filter, (from, to), limit_max));
        let cursors = root.iter().flat_map(Node::cursors);
        entries.prefetch(&Vec::from_iter(cursors.map(Postings::unread)))?;
        let (from, to) = (from.to_vec(), to.to_vec());
        Ok(Self { root, from, to })
    }

    /// Does a bounded amount of work. The search must not be done.
    pub fn advance(&mut self, entries: &mut dyn Entries) -> Result<Progress> {
        if let Some(root) = self.root.as_mut().filter(|root| !root.is_ordered()) {
            root.gather(entries)?;
            let buffered: usize = root.cursors().into_iter().map(Postings::buffered).sum();
            if !root.is_ordered() && root.size().is_none() && buffered < BUFFERED_MAX {
                return Ok(Progress::Preparing);
            }
            self.root = self.root.take().and_then(Node::without_unordered);
        }
        let Some(root) = &mut self.root else {
            return Ok(Progress::Useless);
        };

        self.from = root.seek(&self.from, entries)?.min(self.to.clone());
        root.take(&self.from, entries).map(Progress::Found)
    }

    /// True once all candidates have been returned.
    pub fn is_done(&self) -> bool {
        self.from >= self.to
    }
}

enum Node {
    Cursor(Postings),
    /// At least one part. After a seek, the first is the rarest.
    All(Vec<Node>),
    AtLeast(usize, Vec<Node>),
}

impl Node {
    fn new(filter: &Filter, range: (&[u8], &[u8]), limit_max: usize) -> Self {
        let nodes = |parts: &[Filter]| {
            parts
                .iter()
                .map(|part| Self::new(part, range, limit_max))
                .collect()
        };
        match filter {
            Filter::Term(term) => Self::Cursor(Postings::of_term(term, range, limit_max)),
            Filter::Prefix(prefix) => Self::Cursor(Postings::of_prefix(prefix, limit_max)),
            Filter::All(parts) => Self::All(nodes(parts)),
            Filter::AtLeast(needed, parts) => Self::AtLeast(*needed, nodes(parts)),
        }
    }

    fn cursors(&self) -> Vec<&Postings> {
        match self {
            Self::Cursor(cursor) => vec![cursor],
            Self::All(parts) | Self::AtLeast(_, parts) => {
                parts.iter().flat_map(Self::cursors).collect()
            }
        }
    }

    fn is_ordered(&self) -> bool {
        match self {
            Self::Cursor(cursor) => cursor.is_ordered(),
            Self::All(parts) | Self::AtLeast(_, parts) => parts.iter().all(Self::is_ordered),
        }
    }

    /// A bound on the remaining candidates, if all of them are buffered.
    fn size(&self) -> Option<usize> {
        match self {
            Self::Cursor(cursor) => cursor.is_complete().then(|| cursor.buffered()),
            Self::All(parts) => parts.iter().filter_map(Self::size).min(),
            Self::AtLeast(_, parts) => parts.iter().map(Self::size).sum(),
        }
    }

    fn is_tiny(&self) -> bool {
        self.size().is_some_and(|size| size <= FEW_ROWS)
    }

    /// Buffers more entries of each term that still matters.
    fn gather(&mut self, entries: &mut dyn Entries) -> Result<()> {
        if self.size().is_some() {
            return Ok(());
        }
        match self {
            Self::Cursor(cursor) => cursor.read(entries).map(|()| cursor.grow()),
            Self::All(parts) | Self::AtLeast(_, parts) => {
                parts.iter_mut().try_for_each(|part| part.gather(entries))
            }
        }
    }

    /// Assumes that every row has the incomplete prefixes. None if every row passes then.
    fn without_unordered(self) -> Option<Self> {
        let ordered = |parts: Vec<Self>| {
            Vec::from_iter(parts.into_iter().filter_map(Self::without_unordered))
        };
        match self {
            Self::Cursor(_) => self.is_ordered().then_some(self),
            Self::All(parts) => {
                let parts = ordered(parts);
                (!parts.is_empty()).then_some(Self::All(parts))
            }
            Self::AtLeast(needed, parts) => {
                let (before, parts) = (parts.len(), ordered(parts));
                let needed = needed.saturating_sub(before - parts.len());
                (needed > 0).then_some(Self::AtLeast(needed, parts))
            }
        }
    }

    /// Skips the primary keys below `key`. Returns the key up to which `take` can go.
    fn seek(&mut self, key: &[u8], entries: &mut dyn Entries) -> Result<Vec<u8>> {
        match self {
            Self::Cursor(cursor) => cursor.seek(key, entries).map(<[u8]>::to_vec),
            Self::AtLeast(_, parts) => parts.iter_mut().try_fold(END.to_vec(), |least, part| {
                Ok(least.min(part.seek(key, entries)?))
            }),
            Self::All(parts) => {
                let mut furthest = Vec::new();
                for at in 0..parts.len() {
                    let horizon = parts[at].seek(key, entries)?;
                    if horizon > furthest
                        || horizon == furthest && parts[at].size() < parts[0].size()
                    {
                        furthest = horizon;
                        parts.swap(0, at);
                    }
                    if parts[0].is_tiny() {
                        break;
                    }
                }
                Ok(furthest)
            }
        }
    }

    /// The candidates between the last seek and `end`.
    fn take(&mut self, end: &[u8], entries: &mut dyn Entries) -> Result<Vec<Bytes>> {
        match self {
            Self::Cursor(cursor) => Ok(cursor.take(end)),
            Self::AtLeast(needed, parts) => in_at_least(
                *needed,
                parts.iter_mut().map(|part| part.take(end, entries)),
            ),
            Self::All(parts) => {
                let rarest = parts[0].take(end, entries)?;
                parts[1..]
                    .iter_mut()
                    .try_fold(rarest, |keys, part| part.narrow(&keys, entries))
            }
        }
    }

    /// As [`Postings::narrow`].
    fn narrow(&mut self, keys: &[Bytes], entries: &mut dyn Entries) -> Result<Vec<Bytes>> {
        match self {
            Self::Cursor(cursor) => cursor.narrow(keys, entries),
            Self::AtLeast(_, parts) if parts.len() > NARROWING_PARTS_MAX => Ok(keys.to_vec()),
            Self::AtLeast(needed, parts) => in_at_least(
                *needed,
                parts.iter_mut().map(|part| part.narrow(keys, entries)),
            ),
            Self::All(parts) => parts
                .iter_mut()
                .try_fold(keys.to_vec(), |keys, part| part.narrow(&keys, entries)),
        }
    }
}

/// The keys that are in `needed` or more of the lists, in order.
fn in_at_least(
    needed: usize,
    lists: impl Iterator<Item = Result<Vec<Bytes>>>,
) -> Result<Vec<Bytes>> {
    let mut all = Vec::new();
    for list in lists {
        all.append(&mut list?);
    }
    all.sort();
    let runs = all
        .chunk_by(|a, b| a == b)
        .filter(|run| run.len() >= needed);
    Ok(runs.map(|run| run[0].clone()).collect())
}
