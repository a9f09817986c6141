//! Keeps the readers of cached pages from seeing zeros while a file's size changes.
//!
//! Linux fills up the last page of a file with zeros, and changes the file's size and its pages in
//! separate steps. So for a file that has such **readers**, the mount keeps the replies apart that could
//! race. It relies on two facts. Each `read` begins with a request for attributes, unless Linux holds a
//! promise for them. And Linux applies a reply within [`APPLY`].
//!
//! * **The size changes.** Linux sets the size and then drops the pages, and a reader in between would
//!   copy the zeros. The reply with the new size therefore waits until running reads have ended, and no
//!   other reply follows before Linux has applied it. Linux ignores a reply that another one has overtaken,
//!   so this goes on until a request arrives that was sent after the change.
//! * **A read ends below the size that Linux has.** Linux takes the new size from such a short read, unless
//!   another reply overtakes it. If one may have, the mount holds all others back, and fails the read.
//!   Linux then repeats it, because it was only reading ahead. Of several short reads, the lowest goes first.
//! * **A program of this mount extends the file.** The mount drops the pages before it replies.
//!
//! A file that grows while no last page is cached delays nobody.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use dbfs::posix::Inode;
use fuser::INodeNo;
use fuser::asynchronous::Result;
use tokio::time::{sleep, sleep_until};

use crate::lock;
use crate::page_cache::APPLY;
use crate::state::State;

/// The files that have readers. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Sizes(Arc<Mutex<HashMap<INodeNo, Size>>>);

/// A read-only descriptor that uses the page cache.
pub(crate) struct Reader(Sizes, INodeNo);

/// Holds back the replies with a file's attributes, while it exists.
pub(crate) struct Resizing(Sizes, INodeNo);

/// What Linux knows of one file.
struct Size {
    /// The readers and the resizings.
    users: usize,
    resizings: usize,
    /// The size in the last reply.
    told: i64,
    /// Linux has no larger size.
    highest: i64,
    /// When a reply was sent that must make Linux drop its pages, unless it has certainly done so.
    changed: Option<Instant>,
    /// Since when that reply waits.
    noticed: Option<Instant>,
    /// When Linux last got a page that ends in zeros, unless it has dropped that.
    padded: Option<Instant>,
    /// The last reply or notification that makes Linux ignore the replies to earlier requests.
    replied: Instant,
    /// No reply has attributes before this time.
    closed_until: Instant,
    /// No write is answered before this time, so that a reply which waits gets its turn.
    writes_from: Instant,
    /// No short read is answered before this time. Linux is repeating some, or is applying one.
    short_reads_from: Instant,
    /// The lowest end that a waiting short read has found.
    lowest_end: i64,
}

/// What becomes of a short read.
#[derive(Debug, PartialEq, Eq)]
enum Turn {
    Answer,
    WaitUntil(Instant),
    /// Linux might keep a larger size.
    Refuse,
}

impl Size {
    fn new(size: i64, now: Instant) -> Self {
        Self {
            users: 0,
            resizings: 0,
            told: size,
            highest: size,
            changed: None,
            noticed: None,
            padded: Some(now),
            replied: now,
            closed_until: now,
            writes_from: now,
            short_reads_from: now,
            lowest_end: i64::MAX,
        }
    }

    /// Notes a reply with `size` to a request that came at `asked`, or returns when to try again.
    fn admit(&mut self, size: i64, asked: Instant, now: Instant) -> Option<Instant> {
        let is_harmless = size == self.told || size > self.told && self.padded.is_none();
        let mut ready = self.closed_until;
        if self.resizings > 0 {
            ready = now + APPLY / 5;
        } else if !is_harmless {
            // Readers under a promise were running until just before the change.
            let noticed = *self.noticed.get_or_insert(now);
            let last_use = noticed
                .max(self.replied)
                .max(self.padded.unwrap_or(noticed));
            ready = ready.max(last_use + APPLY);
        }
        if now < ready {
            self.writes_from = ready + APPLY;
            return Some(ready);
        }
        self.writes_from = now;
        if !is_harmless || self.changed.is_some() {
            self.closed_until = now + APPLY;
        }
        // Linux applies this reply, or has applied the one that changed the size.
        if let Some(changed) = self.changed.take_if(|changed| *changed < asked) {
            self.padded.take_if(|padded| *padded < changed);
            self.highest = self.told;
        }
        if !is_harmless {
            self.changed = Some(now);
        }
        self.tell(size, now);
        None
    }

    fn tell(&mut self, size: i64, now: Instant) {
        self.told = size;
        self.highest = self.highest.max(size);
        self.noticed = None;
        self.replied = now;
    }

    /// For a read that came at `asked`, and that has found the end of the file at `end`.
    fn admit_short_read(&mut self, end: i64, asked: Instant, now: Instant) -> Turn {
        let shrinks = end < self.highest;
        // A lower read that waits will give Linux its size.
        let follows = end > self.lowest_end && now < self.closed_until;
        if shrinks && !follows && (self.resizings > 0 || asked < self.replied + APPLY) {
            return Turn::Refuse;
        } else if follows {
            return Turn::WaitUntil(self.short_reads_from.max(now + APPLY / 5));
        } else if now < self.short_reads_from {
            if shrinks {
                self.lowest_end = end;
                self.closed_until = self.closed_until.max(self.short_reads_from + APPLY);
            }
            return Turn::WaitUntil(self.short_reads_from);
        }
        if shrinks {
            self.highest = end;
            self.tell(end, now);
            self.closed_until = now + APPLY;
            self.short_reads_from = now + APPLY;
        }
        self.lowest_end = i64::MAX;
        self.padded = Some(now);
        Turn::Answer
    }
}

impl Sizes {
    fn with<T>(&self, ino: INodeNo, action: impl FnOnce(&mut Size, Instant) -> T) -> Option<T> {
        let mut sizes = lock(&self.0);
        sizes.get_mut(&ino).map(|size| action(size, Instant::now()))
    }

    fn remove_user(&self, ino: INodeNo) {
        let mut sizes = lock(&self.0);
        match sizes.get_mut(&ino) {
            Some(size) if size.users > 1 => size.users -= 1,
            _ => drop(sizes.remove(&ino)),
        }
    }

    pub fn add_reader(&self, ino: INodeNo, size: i64) -> Reader {
        let new = || Size::new(size, Instant::now());
        lock(&self.0).entry(ino).or_insert_with(new).users += 1;
        Reader(self.clone(), ino)
    }

    pub fn has_readers(&self, ino: INodeNo) -> bool {
        lock(&self.0).contains_key(&ino)
    }

    /// As [`Size::admit`].
    pub fn admit(&self, ino: INodeNo, size: i64, asked: Instant) -> Option<Instant> {
        self.with(ino, |known, now| known.admit(size, asked, now))?
    }

    /// Waits for the turn of a short read. False if Linux might keep a larger size than `end`.
    pub async fn admit_short_read(&self, ino: INodeNo, end: i64, asked: Instant) -> bool {
        loop {
            match self.with(ino, |size, now| size.admit_short_read(end, asked, now)) {
                None | Some(Turn::Answer) => return true,
                Some(Turn::Refuse) => return false,
                Some(Turn::WaitUntil(time)) => sleep_until(time.into()).await,
            }
        }
    }

    /// Returns when a read that Linux sends next cannot be overtaken.
    pub async fn make_way(&self, ino: INodeNo) {
        let close = |size: &mut Size, now: Instant| {
            let quiet = size.replied + APPLY;
            size.short_reads_from = quiet.max(now) + APPLY;
            size.closed_until = size.short_reads_from + APPLY;
            (now < quiet).then_some(quiet)
        };
        while let Some(quiet) = self.with(ino, close).flatten() {
            sleep_until(quiet.into()).await;
        }
    }

    /// Returns when a reply may overtake others.
    pub async fn until_open(&self, ino: INodeNo) {
        let closed = |size: &mut Size, now| {
            Some(size.closed_until.max(size.writes_from)).filter(|until| now < *until)
        };
        while let Some(until) = self.with(ino, closed).flatten() {
            sleep_until(until.into()).await;
        }
    }

    /// False while each `read` must ask for the attributes.
    pub fn may_promise(&self, ino: INodeNo) -> bool {
        let is_steady = |size: &mut Size, now| size.changed.is_none() && size.closed_until <= now;
        self.with(ino, is_steady) != Some(false)
    }

    /// For a reply that lets Linux extend the file up to `end`, with bytes that are zeros.
    pub fn note_extension(&self, ino: INodeNo, end: i64) {
        self.with(ino, |size, now| size.tell(end.max(size.told), now));
    }

    pub fn note_notification(&self, ino: INodeNo) {
        self.with(ino, |size, now| size.replied = now);
    }

    fn begin_resizing(&self, ino: INodeNo) -> Option<Resizing> {
        self.with(ino, |size, _| {
            size.users += 1;
            size.resizings += 1;
            Resizing(self.clone(), ino)
        })
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.0.remove_user(self.1);
    }
}

impl Resizing {
    /// Before the reply that gives Linux the size, and makes it drop its pages.
    pub fn end(self, size: i64) {
        self.0.with(self.1, |known, now| {
            known.tell(size, now);
            known.changed = Some(now);
            known.closed_until = now + APPLY;
        });
    }
}

impl Drop for Resizing {
    fn drop(&mut self) {
        self.0.with(self.1, |size, _| size.resizings -= 1);
        self.0.remove_user(self.1);
    }
}

impl State {
    /// As [`State::current`], for a reply that follows at once.
    pub async fn reported(&self, number: i64) -> Result<Inode> {
        let asked = Instant::now();
        loop {
            let inode = self.current(number).await?;
            match self.sizes.admit(self.ino(number), inode.size, asked) {
                None => return Ok(inode),
                Some(ready) => sleep_until(ready.into()).await,
            }
        }
    }

    /// Before a truncation through this mount: waits until running reads have ended.
    pub async fn begin_resizing(&self, number: i64) -> Option<Resizing> {
        let ino = self.ino(number);
        self.sizes.until_open(ino).await;
        let resizing = self.sizes.begin_resizing(ino)?;
        self.promises.withdraw_attributes(ino);
        sleep(APPLY).await;
        Some(resizing)
    }

    /// Before the reply to a direct write, which lets Linux extend the file up to `end`.
    pub async fn prepare_growth(&self, number: i64, end: i64) {
        let ino = self.ino(number);
        let Some(_resizing) = self.sizes.begin_resizing(ino) else {
            return;
        };
        let extends = |size: &mut Size, now| {
            let is_padded = size.padded.take_if(|_| end > size.told).is_some();
            size.tell(end.max(size.told), now);
            is_padded
        };
        if self.sizes.with(ino, extends) == Some(true) {
            self.page_cache.drop_pages(ino).await;
            // A reader may have found the page just before.
            sleep(APPLY).await;
            self.sizes.note_notification(ino);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_size_is_told_apart_from_other_replies_until_linux_has_it() {
        let start = Instant::now();
        let at = |steps: u32| start + APPLY * steps;
        let mut size = Size::new(10, start);
        assert_eq!(size.admit(10, at(1), at(1)), None);
        assert_eq!(size.admit(20, at(2), at(2)), Some(at(3)));
        assert_eq!(size.admit(20, at(2), at(3)), None);
        // This request was sent before the change, so Linux may ignore its reply too.
        assert_eq!(size.admit(20, at(2), at(3)), Some(at(4)));
        assert_eq!(size.admit(20, at(2), at(4)), None);
        assert_eq!(size.admit(20, at(4), at(4)), Some(at(5)));
        assert_eq!(size.admit(20, at(4), at(5)), None);
        // No last page is cached now, so the file may grow freely.
        assert_eq!(size.admit(30, at(6), at(6)), None);
        assert_eq!(size.admit(40, at(6), at(6)), None);
        assert_eq!(size.admit_short_read(40, at(6), at(6)), Turn::Answer);
        assert_eq!(size.admit(50, at(6), at(6)), Some(at(7)));
    }

    #[test]
    fn a_short_read_is_refused_if_another_reply_may_have_overtaken_it() {
        let start = Instant::now();
        let mut size = Size::new(10, start);
        let later = start + APPLY;
        assert_eq!(size.admit_short_read(10, start, start), Turn::Answer);
        assert_eq!(size.admit_short_read(5, start, later), Turn::Refuse);
        assert_eq!(size.admit_short_read(5, later, later), Turn::Answer);
        assert_eq!(size.highest, 5);
    }

    #[test]
    fn of_the_reads_that_linux_repeats_the_lowest_goes_first() {
        let start = Instant::now();
        let at = |steps: u32| start + APPLY * steps;
        let mut size = Size::new(9000, start);
        size.short_reads_from = at(2);
        assert_eq!(
            size.admit_short_read(8192, at(1), at(1)),
            Turn::WaitUntil(at(2))
        );
        assert_eq!(
            size.admit_short_read(5, at(1), at(1)),
            Turn::WaitUntil(at(2))
        );
        assert_ne!(size.admit_short_read(8192, at(1), at(2)), Turn::Answer);
        assert_eq!(size.admit_short_read(5, at(1), at(2)), Turn::Answer);
        assert_eq!(
            size.admit_short_read(8192, at(1), at(2)),
            Turn::WaitUntil(at(3))
        );
        assert_eq!(size.admit_short_read(8192, at(1), at(3)), Turn::Answer);
    }
}
