//! Chooses the tokens that a headline shows: one excerpt, or the best fragments.
//!
//! Both grow from covers, the stretches that satisfy the query. An excerpt prefers to end with a
//! hit or a long word.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use kernel_base::error::Result;
use kernel_base::transaction::Budget;

use super::{Item, Kind, Options, Role, charge_positions};

/// The indexes of a first and a last item.
pub(super) type Span = (usize, usize);

pub(super) struct Excerpts<'a> {
    items: &'a [Item<'a>],
    options: &'a Options,
    /// The numbers of words and of hits before each item, and before the end.
    totals: Vec<(i32, i32)>,
    shown: Vec<bool>,
}

impl<'a> Excerpts<'a> {
    pub fn new(items: &'a [Item<'a>], options: &'a Options) -> Self {
        let (mut totals, mut words, mut hits) = (vec![(0, 0)], 0, 0);
        for item in items {
            words += i32::from(!matches!(
                item.token.kind,
                Kind::Blank | Kind::Tag | Kind::Url | Kind::Hyphenated
            ));
            hits += i32::from(item.role == Role::Hit);
            totals.push((words, hits));
        }
        Self {
            items,
            options,
            totals,
            shown: vec![false; items.len()],
        }
    }

    /// Whether each item is shown. Without a cover, the headline is the start of the document.
    pub fn select(mut self, covers: &[Span], budget: &mut Budget) -> Result<Vec<bool>> {
        if self.options.max_fragments == 0 {
            self.show_best_excerpt(covers, budget)?;
        } else {
            self.show_fragments(covers, budget)?;
        }
        if !self.items.is_empty() && !self.shown.contains(&true) && self.options.min_words > 0 {
            let last = self.reach(0, self.options.min_words);
            self.shown[..=last].fill(true);
        }
        Ok(self.shown)
    }

    fn words(&self, first: usize, last: usize) -> i64 {
        (self.totals[last + 1].0 - self.totals[first].0).into()
    }

    fn hits(&self, first: usize, last: usize) -> i32 {
        self.totals[last + 1].1 - self.totals[first].1
    }

    /// The item with which a span from `first` has so many words, or else the last item.
    fn reach(&self, first: usize, words: i64) -> usize {
        let wanted = i64::from(self.totals[first].0) + words;
        let length = self.totals[first + 1..].partition_point(|own| i64::from(own.0) < wanted);
        (first + length).min(self.items.len() - 1)
    }

    fn is_hit(&self, at: usize) -> bool {
        self.items[at].role == Role::Hit
    }

    fn is_good_end(&self, at: usize) -> bool {
        let token = self.items[at].token;
        let is_word = matches!(
            token.kind,
            Kind::Word | Kind::Email | Kind::Host | Kind::Path
        );
        self.is_hit(at) || is_word && token.text.len() as i64 > self.options.short_word
    }

    fn show_best_excerpt(&mut self, covers: &[Span], budget: &mut Budget) -> Result<()> {
        let mut best = None;
        for cover in covers {
            let ((first, last), hits) = self.excerpt(*cover);
            charge_positions(last.max(cover.1) - first, budget)?;
            let score = (last >= cover.1, hits, self.is_good_end(last));
            if best.is_none_or(|(best, _, _)| score > best) {
                best = Some((score, first, last));
            }
        }
        if let Some((_, first, last)) = best {
            self.shown[first..=last].fill(true);
        }
        Ok(())
    }

    /// Cuts or extends a cover to the wanted length. Also returns the number of hits.
    fn excerpt(&self, (mut first, end): Span) -> (Span, i32) {
        let Options {
            min_words,
            max_words,
            ..
        } = *self.options;
        let mut last = self.reach(first, max_words);
        if self.words(first, end) >= max_words {
            let from = end.min(last + 1);
            let stays = |at: &usize| {
                self.is_good_end(*at) || max_words - self.words(at + 1, from) <= min_words
            };
            let hits = self.hits(first, last);
            let cut = (first..=from).rev().find(stays).filter(|at| *at < from);
            return ((first, cut.unwrap_or(last)), hits);
        }
        let suffices = |words, at| words >= max_words || words >= min_words && self.is_good_end(at);
        last = (end..last)
            .find(|at| suffices(self.words(first, *at), *at))
            .unwrap_or(last);
        if self.words(first, last) < min_words {
            first = (0..first)
                .rev()
                .find(|at| suffices(self.words(*at, last), *at))
                .unwrap_or(0);
        }
        ((first, last), self.hits(first, last))
    }

    /// Fragments with more hits come first, and then those with fewer words.
    fn show_fragments(&mut self, covers: &[Span], budget: &mut Budget) -> Result<()> {
        let (mut candidates, mut listed) = (Vec::new(), BTreeSet::new());
        for &(mut from, end) in covers {
            charge_positions(end - from, budget)?;
            while from <= end {
                let candidate = self.fragment(from, end);
                from = candidate.0.1 + 1;
                candidates.extend(listed.insert(candidate).then_some(candidate));
            }
        }
        candidates.sort_by_key(|(_, hits, words)| (Reverse(*hits), *words));
        let mut left = self.options.max_fragments;
        for ((first, last), _, words) in candidates {
            if left > 0 && !self.shown[first..=last].contains(&true) {
                let (first, last) =
                    self.with_context((first, last), self.options.max_words - words);
                self.shown[first..=last].fill(true);
                left -= 1;
            }
        }
        Ok(())
    }

    /// The next piece of a cover that has a hit at both ends, with its hits and words.
    fn fragment(&self, from: usize, end: usize) -> (Span, i32, i64) {
        let first = (from..end).find(|at| self.is_hit(*at)).unwrap_or(end);
        let counted = self.reach(first, self.options.max_words).min(end);
        let (mut last, mut words) = (end, self.words(first, counted));
        if counted + 1 < end {
            last = (first..=counted + 1)
                .rev()
                .find(|at| self.is_hit(*at))
                .unwrap_or(first);
            words -= self.words(last + 1, counted + 1);
        }
        ((first, last), self.hits(first, counted), words)
    }

    /// Adds at most `spare` words that are not shown yet, and at most half of them in front.
    fn with_context(&self, (first, last): Span, spare: i64) -> Span {
        let is_free = |at: usize| !self.shown[at] || self.items[at].role == Role::Copy;
        let added_before = |at| self.words(at, last) - self.words(first, last);
        let before = (0..first)
            .rev()
            .take_while(|at| is_free(*at) && added_before(at + 1) < spare / 2);
        let start = before
            .filter(|at| self.is_good_end(*at))
            .last()
            .unwrap_or(first);
        let spare = spare - added_before(start);
        let after = (last + 1..self.items.len())
            .take_while(|at| is_free(*at) && self.words(last + 1, at - 1) < spare);
        (
            start,
            after
                .filter(|at| self.is_good_end(*at))
                .last()
                .unwrap_or(last),
        )
    }
}
