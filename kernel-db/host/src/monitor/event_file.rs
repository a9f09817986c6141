//! The file `EVENTS` of the data directory: one event per line, as JSON.
//!
//! New events are appended, and the file is replaced when it has twice the retained number. It is
//! never synced, because a sync would delay the Raft log. A line that cannot be read is skipped.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::events::{EVENTS_MAX, Event};
use super::history::History;

pub(super) struct EventFile {
    path: PathBuf,
    /// The sequence number of the last event that the node has tried to save.
    saved: u64,
    /// The number of lines. None if the file may end in a torn line.
    lines: Option<usize>,
}

impl EventFile {
    /// Adds the saved events to `history`. A missing file holds none.
    pub fn load(data_dir: &Path, history: &History) -> Self {
        let path = data_dir.join("EVENTS");
        let bytes = fs::read(&path).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        (text.lines().filter_map(Event::from_json)).for_each(|event| history.record(event));
        Self {
            path,
            saved: 0,
            lines: None,
        }
    }

    pub fn is_behind(&self, history: &History) -> bool {
        history.events().sequence > self.saved
    }

    /// Blocks. After a failure, the next save writes all events again.
    pub fn save(&mut self, history: &History) {
        let kept = self.lines.filter(|lines| *lines < 2 * EVENTS_MAX);
        let events = history.events().clone();
        let new = events.after(kept.map_or(0, |_| self.saved));
        self.saved = events.sequence;
        let text: String = new.iter().flat_map(|line| [line, "\n"]).collect();
        let written = match kept {
            Some(_) => self.append(&text),
            None => self.replace(&text),
        };
        if let Err(error) = &written {
            tracing::warn!("cannot save the events to {}: {error}", self.path.display());
        }
        self.lines = written.ok().map(|()| kept.unwrap_or(0) + new.len());
    }

    fn append(&self, text: &str) -> io::Result<()> {
        let mut file = OpenOptions::new().append(true).open(&self.path)?;
        file.write_all(text.as_bytes())
    }

    fn replace(&self, text: &str) -> io::Result<()> {
        let temporary = self.path.with_extension("new");
        fs::write(&temporary, text)?;
        fs::rename(&temporary, &self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::super::EventKind;
    use super::*;

    #[test]
    fn a_torn_end_loses_only_its_own_event() {
        let dir = tempfile::tempdir().unwrap();
        for start in 0..3 {
            let history = History::new(1);
            let mut file = EventFile::load(dir.path(), &history);
            assert_eq!(history.events().rows().len(), 2 * start);
            for number in 0..2 {
                let detail = format!("{start}\n{number}");
                history.record(Event::now(EventKind::Rollback, 1, &detail));
                file.save(&history);
            }
            file.append("{\"at_us\":12").unwrap();
        }
    }
}
