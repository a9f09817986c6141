//! A bounded summary of the writes whose events a journal has removed.
//!
//! It never omits a write. To stay small it forgets details, the oldest first: a write's user, and
//! then its table.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use prost::Message;

const USERS_PER_TABLE_MAX: usize = 8;
const WRITERS_MAX: usize = 256;

/// The last removed write of one user to one table.
#[derive(Clone, PartialEq, Message)]
pub struct Writer {
    #[prost(uint32, tag = "1")]
    pub table: u32,
    /// Empty for any user.
    #[prost(string, tag = "2")]
    pub user: String,
    #[prost(uint64, tag = "3")]
    pub ts: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Writers {
    /// The newest first.
    #[prost(message, repeated, tag = "1")]
    pub known: Vec<Writer>,
    /// Up to this time, any user may have written to any table. 0 for never.
    #[prost(uint64, tag = "2")]
    pub unknown_ts: u64,
}

impl Writers {
    pub fn add(&mut self, writers: impl IntoIterator<Item = Writer>) {
        let mut all = std::mem::take(&mut self.known);
        all.extend(writers);
        all.sort_by_key(|writer| Reverse(writer.ts));
        let mut users: BTreeMap<u32, HashSet<String>> = BTreeMap::new();
        for mut writer in all {
            let named = users.entry(writer.table).or_default();
            // A later write of the same user, or of any user, covers this one.
            if named.contains(&writer.user) || named.contains("") {
                continue;
            }
            if named.len() >= USERS_PER_TABLE_MAX {
                writer.user.clear();
            }
            named.insert(writer.user.clone());
            if self.known.len() < WRITERS_MAX {
                self.known.push(writer);
            } else {
                self.unknown_ts = self.unknown_ts.max(writer.ts);
            }
        }
    }
}
