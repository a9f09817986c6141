//! Row ids that a transaction has drawn ahead.

use std::ops::Range;

/// Numbers drawn at once at most.
const DRAWN_MAX: u64 = 1 << 16;

/// What was drawn from one counter. Each run of a statement begins with the first number that no earlier statement has taken.
#[derive(Debug, Default)]
pub struct Drawn {
    ranges: Vec<Range<u64>>,
    taken: u64,
    /// Drawn last.
    last: u64,
}

impl Drawn {
    pub fn take(&mut self) -> Option<u64> {
        let mut place = self.taken;
        for range in &self.ranges {
            let length = range.end - range.start;
            if place < length {
                self.taken += 1;
                return Some(range.start + place);
            }
            place -= length;
        }
        None
    }

    pub fn has_any(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// How many to draw next: few, for what is not taken until the transaction ends is lost.
    pub fn more(&self) -> u64 {
        (self.last * 4).clamp(1, DRAWN_MAX)
    }

    pub fn learn(&mut self, range: Range<u64>) {
        self.last = range.end - range.start;
        self.ranges.push(range);
    }

    /// The statement runs anew.
    pub fn begin_run(&mut self) {
        self.taken = 0;
    }

    /// What the statement took is taken, however it ended.
    pub fn begin_statement(&mut self) {
        let mut taken = std::mem::take(&mut self.taken);
        self.ranges.retain_mut(|range| {
            let some = taken.min(range.end - range.start);
            range.start += some;
            taken -= some;
            !range.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_repeats_its_numbers_and_a_statement_does_not() {
        let mut drawn = Drawn::default();
        assert_eq!((drawn.take(), drawn.more()), (None, 1));
        drawn.learn(5..6);
        assert_eq!(
            (drawn.take(), drawn.take(), drawn.more()),
            (Some(5), None, 4)
        );
        drawn.learn(9..11);
        drawn.begin_run();
        assert_eq!((drawn.take(), drawn.take()), (Some(5), Some(9)));
        drawn.begin_statement();
        assert_eq!((drawn.take(), drawn.take()), (Some(10), None));
        drawn.begin_statement();
        assert!(drawn.ranges.is_empty());
    }
}
