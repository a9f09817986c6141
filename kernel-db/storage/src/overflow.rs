//! Lets appends without a sync continue while the log waits for the disk.
//!
//! raft-engine holds the lock of its appends while it syncs a vote, begins a new file or rewrites
//! old ones. With memory durability a commit needs only write(2), and must not wait for that. Its
//! append then goes to the overflow file and to a queue in memory, from which the log writer moves
//! it to the log. Reads see the queue.
//!
//! * **Order.** Nothing enters the log ahead of the queue, so the log is a prefix of all appends.
//! * **A crash of the process** loses nothing: the next start appends the missing records. Records
//!   are numbered, and the log stores the number of the last one together with its writes.
//! * **A crash of the operating system** discards the file, because the log may have lost what
//!   preceded its records. Their checksums depend on the boot. A sync empties the queue first, so
//!   only unsynced appends are lost.
//!
//! ```text
//! record:  length (u64) | checksum (u64) | `Record`
//! ```

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prost::Message as _;
use protobuf::{Message as _, ProtobufResult};
use raft::eraftpb::{Entry, HardState};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::format::{io_error, storage_error};
use super::log::{Appended, LogStore, LogWrite};
use kernel_base::error::Result;

/// The default of `OverflowLog::bytes_max`.
const OVERFLOW_BYTES_MAX: u64 = 64 << 20;
/// No replica has this group. Its member id is the number of the last record in the log.
const RECORD_NUMBER_GROUP: u32 = u32::MAX;

/// One deferred append.
#[derive(prost::Message)]
struct Record {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(message, repeated, tag = "2")]
    writes: Vec<EncodedWrite>,
}

#[derive(prost::Message)]
struct EncodedWrite {
    #[prost(uint32, tag = "1")]
    group: u32,
    #[prost(bytes = "vec", repeated, tag = "2")]
    entries: Vec<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "3")]
    hard_state: Option<Vec<u8>>,
}

/// A log with an overflow file. See the module's description.
pub struct OverflowLog {
    log: Arc<dyn LogStore>,
    path: PathBuf,
    file: File,
    seed: u64,
    /// The bound of the file, and so of the queue. Beyond it, appends wait for the log.
    bytes_max: u64,
    /// Held while the queue moves to the log. It is locked before `queue`.
    moving: Mutex<()>,
    /// Never held during a sync.
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    /// The writes that are in the file, and perhaps not in the log.
    writes: VecDeque<LogWrite>,
    /// The number of the last record.
    number: u64,
    /// Where the next record goes. It returns to 0 when the queue is empty.
    offset: u64,
    /// The file is not empty.
    has_bytes: bool,
    /// Calls under way that may hold the log's lock during a sync.
    slow_calls: usize,
}

/// While it lives, `try_append` stays away from the log.
struct SlowCall<'a>(&'a OverflowLog);

impl Drop for SlowCall<'_> {
    fn drop(&mut self) {
        self.0.lock_queue().slow_calls -= 1;
    }
}

impl OverflowLog {
    /// Appends to `log` what a killed process has left in the file at `path`. `boot` identifies this
    /// boot of the operating system.
    pub fn open(log: Arc<dyn LogStore>, path: &Path, boot: &str) -> Result<Self> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let mut file = options.open(path).map_err(|e| io_error("open", path, &e))?;
        let mut bytes = Vec::new();
        (file.read_to_end(&mut bytes)).map_err(|e| io_error("read", path, &e))?;
        let seed = xxh3_64(boot.as_bytes());
        let mut queue = Queue {
            number: log.member(RECORD_NUMBER_GROUP)?.unwrap_or(0),
            has_bytes: !bytes.is_empty(),
            ..Queue::default()
        };
        let mut rest = &bytes[..];
        while let Some(record) = take_record(&mut rest, seed) {
            if record.number == queue.number + 1 {
                queue.number = record.number;
                for write in record.writes {
                    queue.writes.push_back(write.into_write().map_err(|error| {
                        storage_error(&format!("corrupt log: {}: {error}", path.display()))
                    })?);
                }
            }
        }
        let opened = Self {
            log,
            path: path.to_owned(),
            file,
            seed,
            bytes_max: OVERFLOW_BYTES_MAX,
            moving: Mutex::default(),
            queue: Mutex::new(queue),
        };
        opened.erase_file()?;
        Ok(opened)
    }

    #[must_use]
    pub fn with_bound(mut self, bytes_max: u64) -> Self {
        self.bytes_max = bytes_max;
        self
    }

    /// The bytes that were queued since the queue was last empty.
    pub fn queued_bytes(&self) -> usize {
        self.lock_queue().offset as usize
    }

    fn lock_queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn begin_slow_call(&self) -> SlowCall<'_> {
        self.lock_queue().slow_calls += 1;
        SlowCall(self)
    }

    /// Writes a record. False if the caller must wait for the log instead.
    fn defer(&self, queue: &mut Queue, writes: &[LogWrite]) -> bool {
        let is_plain = |write: &LogWrite| !write.reset && write.member.is_none();
        if queue.offset >= self.bytes_max || !writes.iter().all(is_plain) {
            return false;
        }
        let Ok(writes) = writes.iter().map(EncodedWrite::of).collect() else {
            return false;
        };
        let number = queue.number + 1;
        let record = Record { number, writes }.encode_to_vec();
        let length = (record.len() as u64).to_be_bytes();
        let checksum = xxh3_64_with_seed(&record, self.seed).to_be_bytes();
        let bytes = [&length[..], &checksum[..], &record[..]].concat();
        queue.has_bytes = true;
        // A torn record fails its checksum. The log reports a broken disk itself.
        if self.file.write_all_at(&bytes, queue.offset).is_err() {
            return false;
        }
        queue.number = number;
        queue.offset += bytes.len() as u64;
        true
    }

    /// Call it before a read of the log, into which these writes may move at any time.
    fn queued(&self, group: u32) -> Vec<LogWrite> {
        let queue = self.lock_queue();
        let writes = queue.writes.iter().filter(|write| write.group == group);
        writes.cloned().collect()
    }

    /// Removes all records from the disk.
    fn erase_file(&self) -> Result<()> {
        let failed = |error: std::io::Error| io_error("truncate", &self.path, &error);
        loop {
            self.catch_up()?;
            let mut queue = self.lock_queue();
            if !queue.has_bytes {
                return Ok(());
            }
            if queue.writes.is_empty() {
                self.file.set_len(0).map_err(failed)?;
                queue.has_bytes = false;
                drop(queue);
                return self.file.sync_all().map_err(failed);
            }
        }
    }
}

impl LogStore for OverflowLog {
    fn append(&self, writes: Vec<LogWrite>, sync: bool) -> Result<()> {
        let _moving = self.moving.lock().unwrap_or_else(PoisonError::into_inner);
        let _slow = self.begin_slow_call();
        let queue = self.lock_queue();
        let (mut all, number) = (Vec::from(queue.writes.clone()), queue.number);
        drop(queue);
        let moved = all.len();
        if moved == 0 {
            return self.log.append(writes, sync);
        }
        all.push(LogWrite {
            group: RECORD_NUMBER_GROUP,
            member: Some(number),
            ..LogWrite::default()
        });
        all.extend(writes);
        self.log.append(all, sync)?;
        let mut queue = self.lock_queue();
        queue.writes.drain(..moved);
        if queue.writes.is_empty() {
            queue.offset = 0;
        }
        Ok(())
    }

    fn try_append(&self, writes: &mut Vec<LogWrite>) -> Result<Appended> {
        // Held during the append, so that no slow call begins meanwhile.
        let mut queue = self.lock_queue();
        let is_free = queue.slow_calls == 0 && queue.writes.is_empty();
        if writes.is_empty() || (is_free && self.log.try_append(writes)? == Appended::Done) {
            return Ok(Appended::Done);
        }
        if !self.defer(&mut queue, writes) {
            return Ok(Appended::Refused);
        }
        queue.writes.extend(writes.drain(..));
        Ok(Appended::Deferred)
    }

    fn catch_up(&self) -> Result<()> {
        if self.lock_queue().writes.is_empty() {
            return Ok(());
        }
        self.append(Vec::new(), false)
    }

    fn sync(&self) -> Result<()> {
        self.catch_up()?;
        self.log.sync()
    }

    fn load(&self, group: u32) -> Result<(u64, u64, HardState)> {
        let queued = self.queued(group);
        let (mut first, mut last, mut hard_state) = self.log.load(group)?;
        for write in queued {
            if let (Some(low), Some(high)) = (write.entries.first(), write.entries.last()) {
                (first, last) = (if last == 0 { low.index } else { first }, high.index);
            }
            hard_state = write.hard_state.unwrap_or(hard_state);
        }
        Ok((first, last, hard_state))
    }

    fn member(&self, group: u32) -> Result<Option<u64>> {
        self.log.member(group)
    }

    fn entries(&self, group: u32, low: u64, high: u64, max_bytes: u64) -> Result<Vec<Entry>> {
        let mut tail: Vec<Entry> = Vec::new();
        for write in self.queued(group) {
            if let Some(first) = write.entries.first() {
                tail.truncate(tail.partition_point(|entry| entry.index < first.index));
            }
            tail.extend(write.entries);
        }
        let logged_to = tail.first().map_or(high, |entry| entry.index.min(high));
        let mut entries = self.log.entries(group, low, logged_to, max_bytes)?;
        let size = |entry: &Entry| u64::from(entry.compute_size());
        let mut bytes: u64 = entries.iter().map(size).sum();
        tail.retain(|entry| (low..high).contains(&entry.index));
        for entry in tail {
            bytes += size(&entry);
            let follows = entry.index == low + entries.len() as u64;
            if !follows || (bytes > max_bytes && !entries.is_empty()) {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn truncate(&self, group: u32, index: u64) -> Result<()> {
        let slow = self.begin_slow_call();
        self.catch_up()?;
        self.log.truncate(group, index)?;
        drop(slow);
        self.log.remove_unused()
    }

    fn size_bytes(&self) -> u64 {
        self.log.size_bytes()
    }

    fn appended_bytes(&self) -> u64 {
        self.log.appended_bytes()
    }

    fn shrink(&self, live_bytes: u64) -> Result<()> {
        let slow = self.begin_slow_call();
        self.log.shrink(live_bytes)?;
        drop(slow);
        self.erase_file()
    }

    fn purge(&self, live_bytes: u64) -> Result<()> {
        let slow = self.begin_slow_call();
        self.catch_up()?;
        self.log.purge(live_bytes)?;
        drop(slow);
        self.erase_file()
    }

    fn remove_orphans(&self) -> Result<()> {
        self.log.remove_orphans()
    }
}

impl EncodedWrite {
    fn of(write: &LogWrite) -> ProtobufResult<Self> {
        let entries = write.entries.iter().map(Entry::write_to_bytes);
        let hard_state = write.hard_state.as_ref().map(HardState::write_to_bytes);
        Ok(Self {
            group: write.group,
            entries: entries.collect::<ProtobufResult<_>>()?,
            hard_state: hard_state.transpose()?,
        })
    }

    fn into_write(self) -> ProtobufResult<LogWrite> {
        let entries = self.entries.iter().map(|e| Entry::parse_from_bytes(e));
        let hard_state = self.hard_state.as_deref().map(HardState::parse_from_bytes);
        Ok(LogWrite {
            group: self.group,
            entries: entries.collect::<ProtobufResult<_>>()?,
            hard_state: hard_state.transpose()?,
            ..LogWrite::default()
        })
    }
}

/// Takes an intact record of this boot off the front of `rest`.
fn take_record(rest: &mut &[u8], seed: u64) -> Option<Record> {
    let (length, after) = rest.split_first_chunk()?;
    let (checksum, after) = after.split_first_chunk()?;
    let length = usize::try_from(u64::from_be_bytes(*length)).ok()?;
    let (record, after) = after.split_at_checked(length)?;
    if xxh3_64_with_seed(record, seed) != u64::from_be_bytes(*checksum) {
        return None;
    }
    *rest = after;
    Record::decode(record).ok()
}
