//! The reasons for which the kernel abandons a run and repeats it.
//!
//! A restart travels as an [`Error`](crate::error::Error) of class `Retry`, so that it unwinds the
//! executor and undoes the run's writes. A procedure can neither raise nor catch one.

const TOO_LONG: &str = "DB003";
const WAITS: &str = "DB005";
const OUT_OF_TURN: &str = "DB007";
const YIELDED: &str = "DB010";
const SESSION_LOCK: &str = "DB011";
const SCHEMA_LOCK: &str = "DB014";
const OTHER_PARTITIONS: &str = "DB015";

/// Why a run must be repeated. The run has had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// The work is too long for an event loop, or it must block. The gateway runs it on a thread.
    TooLong,
    /// The transaction waits for a change of what it has read.
    Waits,
    /// The request before this one in its pipeline has not run at the leader.
    OutOfTurn,
    /// A request with `WaitPolicy::Yield` would have to wait long for a lock.
    Yielded,
    /// The gateway must serve a call on a session's advisory lock.
    SessionLock,
    /// The gateway must provide the schema locks or the ids that a DDL statement has asked for.
    SchemaLock,
    /// The plan for an earlier time may read partitions that today's plan does not.
    OtherPartitions,
}

impl Restart {
    const ALL: [Self; 7] = [
        Self::TooLong,
        Self::Waits,
        Self::OutOfTurn,
        Self::Yielded,
        Self::SessionLock,
        Self::SchemaLock,
        Self::OtherPartitions,
    ];

    /// The SQLSTATE that stands for it in the peer protocol and in the log.
    pub fn code(self) -> &'static str {
        match self {
            Self::TooLong => TOO_LONG,
            Self::Waits => WAITS,
            Self::OutOfTurn => OUT_OF_TURN,
            Self::Yielded => YIELDED,
            Self::SessionLock => SESSION_LOCK,
            Self::SchemaLock => SCHEMA_LOCK,
            Self::OtherPartitions => OTHER_PARTITIONS,
        }
    }

    /// The reason behind another node's error of class `Retry`.
    pub fn from_code(code: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.code() == code)
    }
}
