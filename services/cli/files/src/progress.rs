//! Counts what a command has done to a tree, and shows it on a terminal.

use std::sync::atomic::{AtomicU64, Ordering};

use cli_console::output::late_spinner;
use indicatif::{HumanBytes, ProgressBar};
use serde_json::json;

/// How many files of a tree a command works on at the same time.
pub const AT_ONCE: usize = 16;

pub struct Progress {
    verb: &'static str,
    bar: ProgressBar,
    entries: AtomicU64,
    bytes: AtomicU64,
}

impl Progress {
    pub fn new(verb: &'static str) -> Self {
        Self {
            verb,
            bar: late_spinner(verb),
            entries: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
        }
    }

    pub fn add(&self, entries: u64, bytes: u64) {
        let entries = self.entries.fetch_add(entries, Ordering::Relaxed) + entries;
        let bytes = self.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        self.bar.set_message(match (entries, bytes) {
            (_, 0) => format!("{entries} entries {}", self.verb),
            (0, _) => format!("{} {}", HumanBytes(bytes), self.verb),
            _ => format!("{entries} entries and {} {}", HumanBytes(bytes), self.verb),
        });
    }

    pub fn finish(self, as_json: bool) {
        self.bar.finish_and_clear();
        Self::print_totals(self.entries.into_inner(), self.bytes.into_inner(), as_json);
    }

    /// Like `cp`, a copy prints nothing unless it is asked to.
    pub fn print_totals(entries: u64, bytes: u64, as_json: bool) {
        if as_json {
            println!("{}", json!({"entries": entries, "bytes": bytes}));
        }
    }
}
