//! The protocol between nodes: length-prefixed prost frames over TCP or TLS (`proto/peer.proto`).
//!
//! Here are the messages, their framing and the translation of errors and values; sockets are `node`'s.

mod error;
mod framing;
mod value;
mod version_file;

#[allow(missing_docs)]
mod proto {
    include!(concat!(env!("OUT_DIR"), "/dbos.peer.rs"));
}

pub use error::{from_failure, to_failure};
pub use framing::{FRAME_BYTES_MAX, FrameReader, encode_frame, put_raft_head, write_frames};
pub use proto::*;
pub use value::{decode_values, encode_values};
pub use version_file::VersionFile;

/// The newest version that this program knows. The feature `next-version` makes the successor for
/// the test of live upgrades.
pub const PROTOCOL: u32 = 16 + cfg!(feature = "next-version") as u32;

/// The oldest version that this program can write. `kernel_base::format` lists the later formats.
pub const PROTOCOL_OLDEST: u32 = PROTOCOL - 1;

/// Number of the answer to a `Hello` that is refused; no call has it.
pub const REFUSAL_ID: u64 = u64::MAX;
