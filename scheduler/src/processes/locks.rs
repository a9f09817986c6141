//! The locks that Linux holds or queues for local files, as `/proc/locks` and `fdinfo` list them.

use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Lock {
    /// The device and the inode.
    pub file: String,
    #[serde(skip)]
    pub pid: i32,
    is_flock: bool,
    is_exclusive: bool,
    pub is_waiting: bool,
    first_byte: i64,
    last_byte: i64,
}

impl Lock {
    /// Reads a line such as `1: -> POSIX ADVISORY WRITE 7 fe:00:13 0 EOF`. The crate procfs drops the arrow.
    pub fn parse(line: &str) -> Option<Self> {
        let words = Vec::from_iter(line.split_whitespace());
        let [.., kind, _, mode, pid, file, first, last] = words[..] else {
            return None;
        };
        ["FLOCK", "POSIX", "OFDLCK"]
            .contains(&kind)
            .then_some(Self {
                file: file.to_owned(),
                pid: pid.parse().ok()?,
                is_flock: kind == "FLOCK",
                is_exclusive: mode == "WRITE",
                is_waiting: words.contains(&"->"),
                first_byte: first.parse().ok()?,
                last_byte: last.parse().unwrap_or(i64::MAX),
            })
    }

    /// The requests of all processes that wait.
    pub fn waiting() -> Vec<Self> {
        let table = std::fs::read_to_string("/proc/locks").unwrap_or_default();
        let locks = table.lines().filter_map(Self::parse);
        locks.filter(|lock| lock.is_waiting).collect()
    }

    pub fn is_on(&self, inode: u64) -> bool {
        self.file.ends_with(&format!(":{inode}"))
    }
}
