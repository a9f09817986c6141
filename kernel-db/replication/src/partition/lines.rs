//! Lines of interchangeable waiters (`wait_in_line`).
//!
//! Only the first waiter of a line watches keys. It stays first while it runs and parks again. When
//! it leaves for any reason, the next one becomes first and runs. So a change that lets `n` waiters
//! finish costs `n + 1` runs, however long the line is, and no wake-up is lost.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;

#[derive(Default)]
struct Line {
    /// The request id of the first waiter.
    first: Option<u64>,
    first_is_parked: bool,
    /// The request ids of the others, by arrival. All of them are parked.
    followers: BTreeMap<u64, u64>,
}

#[derive(Default)]
pub struct Lines {
    lines: HashMap<Bytes, Line>,
    /// The line of each request that is in one.
    members: HashMap<u64, Bytes>,
    /// Lines whose first waiter has left.
    vacant: Vec<Bytes>,
}

impl Lines {
    /// Parks a request in a line. Returns true if it is the first.
    pub fn join(&mut self, name: &Bytes, id: u64, arrival: u64) -> bool {
        if self.members.get(&id).is_some_and(|old| old != name) {
            self.leave_unless_parked(id);
        }
        self.members.insert(id, name.clone());
        let line = self.lines.entry(name.clone()).or_insert_with(|| Line {
            first: Some(id),
            ..Line::default()
        });
        let is_first = line.first == Some(id);
        match is_first {
            true => line.first_is_parked = true,
            false => drop(line.followers.insert(arrival, id)),
        }
        is_first
    }

    /// A request is no longer parked. A follower loses its place.
    pub fn unpark(&mut self, id: u64, arrival: u64) {
        let Some(line) = self.line_of(id) else {
            return;
        };
        if line.first == Some(id) {
            line.first_is_parked = false;
        } else {
            line.followers.remove(&arrival);
            self.members.remove(&id);
        }
    }

    /// Takes a request out of its line, if it is the first and has not parked again.
    pub fn leave_unless_parked(&mut self, id: u64) {
        if let Some(line) = self.line_of(id)
            && line.first == Some(id)
            && !line.first_is_parked
        {
            line.first = None;
            self.vacant.extend(self.members.remove(&id));
        }
    }

    /// Makes a follower the first of a line that has none, and returns its arrival.
    pub fn promote(&mut self) -> Option<u64> {
        while let Some(name) = self.vacant.pop() {
            if let Some(line) = self.lines.get_mut(&name)
                && let Some((arrival, id)) = line.followers.pop_first()
            {
                line.first = Some(id);
                return Some(arrival);
            }
            self.lines.remove(&name);
        }
        None
    }

    pub fn name_of(&self, id: u64) -> Option<&Bytes> {
        self.members.get(&id)
    }

    fn line_of(&mut self, id: u64) -> Option<&mut Line> {
        self.lines.get_mut(self.members.get(&id)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: Bytes = Bytes::from_static(b"line");

    /// Request `n` has the arrival `n`.
    fn line_of(count: u64) -> Lines {
        let mut lines = Lines::default();
        for n in 1..=count {
            assert_eq!(lines.join(&NAME, n, n), n == 1);
        }
        lines
    }

    #[test]
    fn a_first_waiter_that_parks_again_wakes_nobody() {
        let mut lines = line_of(3);
        lines.unpark(1, 1);
        assert!(lines.join(&NAME, 1, 4));
        lines.leave_unless_parked(1);
        assert_eq!(lines.promote(), None);
    }

    #[test]
    fn each_departure_promotes_one_follower_and_the_last_frees_the_line() {
        let mut lines = line_of(4);
        lines.unpark(2, 2);
        for (leaving, next) in [(1, Some(3)), (3, Some(4)), (4, None)] {
            lines.unpark(leaving, leaving);
            lines.leave_unless_parked(leaving);
            assert_eq!((lines.promote(), lines.promote()), (next, None));
        }
        assert!(lines.lines.is_empty() && lines.members.is_empty());
    }

    #[test]
    fn a_first_waiter_that_changes_lines_promotes_the_next() {
        let mut lines = line_of(2);
        lines.unpark(1, 1);
        assert!(lines.join(&Bytes::from_static(b"other"), 1, 3));
        assert_eq!(lines.promote(), Some(2));
    }
}
