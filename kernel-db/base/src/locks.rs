//! Row lock modes and wait policies: SQL asks for them, and a partition's leader grants them.

/// Strength of a lock. PostgreSQL's row locks and their conflicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, prost::Enumeration)]
#[repr(i32)]
pub enum LockMode {
    KeyShare = 0,
    Share = 1,
    NoKeyUpdate = 2,
    Update = 3,
}

/// What to do about a lock that another transaction holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum WaitPolicy {
    /// Wait in the lock's queue.
    Wait = 0,
    /// 55P03 at once.
    NoWait = 1,
    /// Leave the row out.
    SkipLocked = 2,
    /// Wait briefly for implicit transactions, and fail with an internal error otherwise. An
    /// implicit transaction then reads a snapshot instead of locking what it reads.
    Yield = 3,
}

impl LockMode {
    /// PostgreSQL's table of row-level lock conflicts.
    pub fn conflicts(self, other: LockMode) -> bool {
        // KeyShare meets Update only; Share meets both kinds of update; updates meet each other.
        self as i32 + other as i32 >= LockMode::Update as i32
    }

    pub fn is_exclusive(self) -> bool {
        self >= LockMode::NoKeyUpdate
    }
}

/// The start of an advisory lock's key: in the key space of the counters, under the id 0.
pub const ADVISORY: &[u8] = b"\0\0\0\x01\0\0\0\0\0\0a";
/// The first key behind those of the advisory locks.
pub const ADVISORY_END: &[u8] = b"\0\0\0\x01\0\0\0\0\0\0b";
