//! Bounds how far a join under LIMIT runs on after its store has guessed ([`Store::guesses`]).
//!
//! A guess that finds no row drops the row before it, so the LIMIT alone would not end the run. Such
//! a row therefore counts as a result here. A run without a guess is never ended.

use super::Store;

/// A few keys more cost less than a further round.
const ROWS_MIN: usize = 4;
/// For each row that is known to give no result, the run goes so many rows further. The rounds of a
/// selective join thus grow only with the logarithm of its rows.
const ROWS_PER_DROPPED: usize = 3;

/// The default value is that of a join which runs to its end.
#[derive(Default)]
pub struct LookAhead {
    /// The first step's rows that may yet give or guess a result. None without a LIMIT.
    rows_left: Option<usize>,
    /// The store's count after the first step's last row.
    guesses: usize,
    has_guessed: bool,
    /// The first step's present row has given a result.
    pub has_result: bool,
}

impl LookAhead {
    /// For a join whose reader stops after `wanted` results.
    pub fn new(wanted: usize, store: &dyn Store) -> Self {
        Self {
            rows_left: Some(wanted.max(ROWS_MIN)),
            guesses: store.guesses(),
            ..Self::default()
        }
    }

    /// Counts a row of the first step. True if the run has gone far enough.
    #[inline]
    pub fn ends_with_row(&mut self, store: &dyn Store) -> bool {
        let Some(left) = &mut self.rows_left else {
            return false;
        };
        let guesses = store.guesses();
        let is_guessed = std::mem::replace(&mut self.guesses, guesses) < guesses;
        self.has_guessed |= is_guessed;
        if std::mem::take(&mut self.has_result) || is_guessed {
            *left = left.saturating_sub(1);
        } else if !self.has_guessed {
            *left = left.saturating_add(ROWS_PER_DROPPED);
        }
        self.has_guessed && *left == 0
    }
}
