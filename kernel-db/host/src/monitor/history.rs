//! The events and samples that all threads of a node share, and their exchange with peers.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::events::{Event, EventLog};
use super::samples::{self, SampleLog};
use crate::clock::wall_us;
use crate::protocol::{HistoryCursor, HistoryPage, PullHistory};
use kernel_sql::Value;

pub struct History {
    pub vitals: super::vitals::Vitals,
    node: u64,
    /// Identifies this run of the process. Sequence numbers start again with each run.
    run: u64,
    events: Mutex<EventLog>,
    samples: Mutex<SampleLog>,
}

impl std::fmt::Debug for History {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "History of node {}", self.node)
    }
}

impl History {
    pub fn new(node: u64) -> Self {
        Self {
            node,
            run: rand::random(),
            vitals: Default::default(),
            events: Mutex::default(),
            samples: Mutex::default(),
        }
    }

    pub(super) fn events(&self) -> MutexGuard<'_, EventLog> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn samples(&self) -> MutexGuard<'_, SampleLog> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn own_space(&self) -> Option<crate::protocol::DiskSpace> {
        self.vitals.space(self.node)
    }

    pub fn is_short_of_space(&self, node: u64) -> bool {
        self.vitals.space(node).is_some_and(|space| space.is_short)
    }

    pub fn record(&self, event: Event) {
        self.events().add(event);
    }

    /// The rows of a table of the schema `dbos`, if it is one of the history's.
    pub fn rows(&self, table: &str) -> Option<Vec<Vec<Value>>> {
        // The rows are built from copies, so that no event loop waits for a lock meanwhile.
        let events = || self.events().clone();
        let shown = || self.samples().shown(wall_us());
        match table {
            "events" => Some(events().rows()),
            "samples" => Some(shown().iter().map(|s| samples::row(s)).collect()),
            "replica_samples" => Some(samples::replica_rows(&shown())),
            _ => None,
        }
    }

    /// The response to a peer's pull. After this node restarts, an old cursor gets everything.
    pub fn page(&self, pull: &PullHistory) -> HistoryPage {
        let after = pull.after.filter(|cursor| cursor.run == self.run);
        let all_nodes = pull.all_nodes || after.is_none();
        let after = after.unwrap_or_default();
        let (events, samples) = (self.events(), self.samples());
        let new = samples.after(after.samples);
        let wanted = new.filter(|sample| all_nodes || sample.node == self.node);
        HistoryPage {
            events: events.after(after.events),
            samples: wanted.cloned().collect(),
            space: self.own_space(),
            time_us: Some(wall_us()),
            next: Some(HistoryCursor {
                run: self.run,
                events: events.sequence,
                samples: samples.sequence,
            }),
        }
    }

    pub(super) fn merge(&self, page: HistoryPage) {
        let events = page.events.iter().filter_map(|line| Event::from_json(line));
        events.for_each(|event| self.record(event));
        let mut samples = self.samples();
        page.samples.into_iter().for_each(|s| samples.add(s));
    }
}
