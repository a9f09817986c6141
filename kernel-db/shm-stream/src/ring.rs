//! Two single-producer, single-consumer byte rings in one shared mapping.
//!
//! Each side counts the bytes that it has written and read, and publishes both counts. A side that
//! cannot go on sets a flag and then tries again. A side that has moved bytes publishes its count
//! and then clears the peer's flag. All four steps are sequentially consistent, so either the retry
//! sees the count, or the other side sees the flag and sends a signal.

#![allow(unsafe_code, reason = "the memory is shared with another process")]

use std::cell::Cell;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::ptr::{self, NonNull};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU32, AtomicU64};

use tokio::io::ReadBuf;

use crate::sys;

/// Bytes of one direction.
const CAPACITY: usize = 128 << 10;

#[derive(Clone, Copy)]
pub enum Side {
    Server,
    Client,
}

/// One end of a ring, on a cache line of its own. Every bit pattern is valid.
#[repr(C, align(64))]
struct End {
    bytes: AtomicU64,
    /// Not 0 if the other end waits for `bytes` to grow.
    is_awaited: AtomicU32,
}

#[repr(C)]
struct Ring {
    writer: End,
    reader: End,
    data: [u8; CAPACITY],
}

pub struct Rings {
    mapping: NonNull<[Ring; 2]>,
    outgoing: *mut Ring,
    incoming: *mut Ring,
    /// Private copies of this side's counts, which the peer cannot change.
    written: Cell<u64>,
    read: Cell<u64>,
}

// SAFETY: the value owns its mapping, which belongs to no thread.
unsafe impl Send for Rings {}

impl Rings {
    pub const BYTES: usize = size_of::<[Ring; 2]>();

    pub fn map(memory: &File, side: Side) -> io::Result<Self> {
        // An access beyond the end of the file would kill the process.
        if !sys::cannot_shrink(memory)? || memory.metadata()?.len() != Self::BYTES as u64 {
            return Err(damaged());
        }
        let (access, file) = (libc::PROT_READ | libc::PROT_WRITE, memory.as_raw_fd());
        // SAFETY: the kernel chooses the address, so no other memory is affected.
        let start = unsafe {
            libc::mmap(
                ptr::null_mut(),
                Self::BYTES,
                access,
                libc::MAP_SHARED,
                file,
                0,
            )
        };
        let mapping = NonNull::new(start.cast()).filter(|_| start != libc::MAP_FAILED);
        let ring = |index| start.cast::<Ring>().wrapping_add(index);
        Ok(Self {
            mapping: mapping.ok_or_else(io::Error::last_os_error)?,
            outgoing: ring(side as usize),
            incoming: ring(1 - side as usize),
            written: Cell::new(0),
            read: Cell::new(0),
        })
    }

    /// The writer's and the reader's end of one of the two rings.
    fn ends(&self, ring: *mut Ring) -> (&End, &End) {
        // SAFETY: the ring is in the mapping, and an end consists of atomics.
        unsafe { (&(*ring).writer, &(*ring).reader) }
    }

    pub fn await_data(&self) {
        self.ends(self.incoming).0.is_awaited.store(1, SeqCst);
    }

    pub fn await_room(&self) {
        self.ends(self.outgoing).1.is_awaited.store(1, SeqCst);
    }

    /// Returns the number of bytes written, and whether the peer needs a signal.
    pub fn write(&self, bytes: &[u8]) -> io::Result<(usize, bool)> {
        let (writer, reader) = self.ends(self.outgoing);
        let used = distance(reader.bytes.load(SeqCst), self.written.get())?;
        let length = bytes.len().min(CAPACITY - used);
        let mut rest = bytes;
        for (start, length) in spans(self.written.get(), length) {
            let (part, after) = rest.split_at(length);
            // SAFETY: the span is within `data`, and the reader has released it.
            unsafe { ptr::copy_nonoverlapping(part.as_ptr(), data(self.outgoing, start), length) };
            rest = after;
        }
        Ok((length, advance(writer, &self.written, length)))
    }

    /// Returns the number of bytes read, and whether the peer needs a signal.
    pub fn read(&self, buffer: &mut ReadBuf<'_>) -> io::Result<(usize, bool)> {
        let (writer, reader) = self.ends(self.incoming);
        let length = distance(self.read.get(), writer.bytes.load(SeqCst))?.min(buffer.remaining());
        for (start, length) in spans(self.read.get(), length) {
            // SAFETY: the span is within `data`, and `buffer` has room for it. The bytes are
            // copied before anybody looks at them, so the peer cannot change them afterwards.
            unsafe {
                let target = buffer.unfilled_mut().as_mut_ptr().cast();
                ptr::copy_nonoverlapping(data(self.incoming, start), target, length);
                buffer.assume_init(length);
            }
            buffer.advance(length);
        }
        Ok((length, advance(reader, &self.read, length)))
    }
}

impl Drop for Rings {
    fn drop(&mut self) {
        // SAFETY: this is the mapping of `map`, and no reference into it outlives `self`.
        unsafe { libc::munmap(self.mapping.as_ptr().cast(), Self::BYTES) };
    }
}

fn data(ring: *mut Ring, index: usize) -> *mut u8 {
    let offset = std::mem::offset_of!(Ring, data) + index;
    ring.cast::<u8>().wrapping_add(offset)
}

/// The bytes in a ring with these counts.
fn distance(read: u64, written: u64) -> io::Result<usize> {
    let bytes = usize::try_from(written.wrapping_sub(read)).ok();
    bytes.filter(|bytes| *bytes <= CAPACITY).ok_or_else(damaged)
}

/// The start and length of the two parts of `length` bytes from `count` on. `length` is at most
/// `CAPACITY`.
fn spans(count: u64, length: usize) -> [(usize, usize); 2] {
    let start = (count % CAPACITY as u64) as usize;
    let first = length.min(CAPACITY - start);
    [(start, first), (0, length - first)]
}

/// Publishes that `length` more bytes have passed this end. Returns true if the peer waits for it.
fn advance(end: &End, count: &Cell<u64>, length: usize) -> bool {
    if length == 0 {
        return false;
    }
    count.set(count.get() + length as u64);
    end.bytes.store(count.get(), SeqCst);
    end.is_awaited.load(SeqCst) != 0 && end.is_awaited.swap(0, SeqCst) != 0
}

fn damaged() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the shared memory is damaged")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_counts_and_a_wrong_size_are_errors() {
        let memory = sys::sealed_memory(Rings::BYTES).unwrap();
        let [server, client] =
            [Side::Server, Side::Client].map(|s| Rings::map(&memory, s).unwrap());
        let too_many = CAPACITY as u64 + 1;
        client.ends(client.outgoing).0.bytes.store(too_many, SeqCst);
        assert!(server.read(&mut ReadBuf::new(&mut [0; 8])).is_err());
        client.ends(client.incoming).1.bytes.store(1, SeqCst);
        assert!(server.write(b"x").is_err());
        assert!(memory.set_len(0).is_err());
        assert!(Rings::map(&sys::sealed_memory(4096).unwrap(), Side::Client).is_err());
    }
}
