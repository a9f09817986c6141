//! Automata for the parts of a pattern. Each finds all positions at which its part can end, or,
//! backwards, begin.
//!
//! A lazy DFA reads the text. It cannot decide a Unicode word boundary beside a character beyond
//! ASCII, so the NFA is simulated there.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ops::{ControlFlow, Range};

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, State, WhichCaptures};
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input, MatchKind};

use super::syntax::{Translated, too_complex};
use kernel_base::error::{Error, Result};

/// The automata of one pattern are dropped when they exceed this multiple of its size limit.
const RETAINED_FACTOR: usize = 4;
/// The `regex` crate has accepted 250 levels, and a [`Piece`] adds two.
const NESTING_MAX: u32 = 252;
/// The work that every call may do.
const WORK_MIN: usize = 64 << 20;
/// Further work for each pair of a byte of the text and a byte of the pattern.
const WORK_PER_PAIR: usize = 16;
/// The work of simulating the NFA for one byte.
const SIMULATION_WORK: usize = 8;
/// The work of parsing one byte of the translated pattern.
const PARSING_WORK: usize = 16;

/// What one call of a function may still do, in bytes that automata read or occupy. Only a search
/// that reads the same text again for each match or repetition uses it up.
pub struct Work(usize);

impl Work {
    pub const UNLIMITED: Self = Self(usize::MAX);

    pub fn allowed(text_bytes: usize, pattern_bytes: usize) -> Self {
        Self(WORK_MIN + WORK_PER_PAIR * text_bytes * (pattern_bytes + 1))
    }

    fn spend(&mut self, amount: usize) -> Result<()> {
        self.0 = self.0.checked_sub(amount).ok_or_else(|| {
            Error::unsupported("a regular expression that reads its text this often").hint(
                "Bound the repetitions that can run far ahead, such as .*, or split the text.",
            )
        })?;
        Ok(())
    }
}

/// Between `min` and `max` repetitions of some bytes of the translated pattern.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Piece {
    pub span: Range<usize>,
    pub min: u32,
    pub max: Option<u32>,
}

impl Piece {
    pub fn once(span: &Range<usize>) -> Self {
        Self {
            span: span.clone(),
            min: 1,
            max: Some(1),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Direction {
    Forward,
    Backward,
}

/// The automata that a pattern has needed so far.
#[derive(Default)]
pub struct Automata {
    built: HashMap<(Piece, Direction), Automaton>,
    bytes: usize,
}

/// Runs the automata of one pattern over one text.
pub struct Scanner<'a> {
    pub source: &'a Translated,
    pub automata: &'a mut Automata,
    pub text: &'a str,
    pub work: &'a mut Work,
}

impl Scanner<'_> {
    /// Matches `piece` from one end of `range`, and visits each position within it where a match is
    /// complete, the nearest first. The visits may start over once. Constraints see the whole text.
    pub fn scan(
        &mut self,
        piece: &Piece,
        direction: Direction,
        range: Range<usize>,
        visit: &mut dyn FnMut(usize) -> ControlFlow<()>,
    ) -> Result<()> {
        let automata = &mut *self.automata;
        if automata.bytes > RETAINED_FACTOR * self.source.bytes_max() {
            *automata = Automata::default();
        }
        let automaton = match automata.built.entry((piece.clone(), direction)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let automaton = Automaton::build(self.source, piece, direction)?;
                self.work
                    .spend(automaton.bytes() + piece.span.len() * PARSING_WORK)?;
                automata.bytes += automaton.bytes();
                entry.insert(automaton)
            }
        };
        let bytes_before = automaton.bytes();
        let walk = Walk {
            text: self.text.as_bytes(),
            range,
            direction,
        };
        let work = match automaton.run(&walk, visit) {
            Some(reached) => reached.abs_diff(walk.first()),
            None => automaton.simulate(&walk, visit).abs_diff(walk.first()) * SIMULATION_WORK,
        };
        automata.bytes = automata.bytes + automaton.bytes() - bytes_before;
        let grown = automaton.bytes().saturating_sub(bytes_before);
        self.work.spend(work + grown)
    }

    /// The end of the longest or the shortest match of `piece` from the start of `range`, among the
    /// positions that `accepts` admits.
    pub fn end(
        &mut self,
        piece: &Piece,
        range: Range<usize>,
        is_shortest: bool,
        accepts: impl Fn(usize) -> bool,
    ) -> Result<Option<usize>> {
        let mut end = None;
        self.scan(piece, Direction::Forward, range, &mut |position| {
            if accepts(position) {
                end = Some(position);
                if is_shortest {
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        })?;
        Ok(end)
    }
}

/// The positions of a range of a text, in one direction.
struct Walk<'t> {
    text: &'t [u8],
    range: Range<usize>,
    direction: Direction,
}

impl Walk<'_> {
    fn first(&self) -> usize {
        match self.direction {
            Direction::Forward => self.range.start,
            Direction::Backward => self.range.end,
        }
    }

    /// The next position, unless the range ends here.
    fn after(&self, position: usize) -> Option<usize> {
        match self.direction {
            Direction::Forward => (position < self.range.end).then(|| position + 1),
            Direction::Backward => (position > self.range.start).then(|| position - 1),
        }
    }

    /// The next byte, even beyond the range.
    fn byte(&self, position: usize) -> Option<u8> {
        match self.direction {
            Direction::Forward => self.text.get(position).copied(),
            Direction::Backward => self.text.get(position.checked_sub(1)?).copied(),
        }
    }
}

struct Automaton {
    dfa: DFA,
    cache: Cache,
}

impl Automaton {
    fn build(source: &Translated, piece: &Piece, direction: Direction) -> Result<Self> {
        let part = source.part(piece.span.clone());
        let max = piece.max.map(|max| max.to_string()).unwrap_or_default();
        let nfa = thompson::Config::new()
            .which_captures(WhichCaptures::None)
            .reverse(direction == Direction::Backward);
        let config = DFA::config()
            .match_kind(MatchKind::All)
            .unicode_word_boundary(true)
            .skip_cache_capacity_check(true);
        // The whole pattern has passed the size limit, so this part needs no limit of its own.
        let dfa = DFA::builder()
            .configure(config)
            .syntax(syntax::Config::new().nest_limit(NESTING_MAX))
            .thompson(nfa)
            .build(&format!("(?:{part}){{{},{max}}}", piece.min))
            .map_err(|_| too_complex())?;
        let cache = dfa.create_cache();
        Ok(Self { dfa, cache })
    }

    fn bytes(&self) -> usize {
        self.dfa.get_nfa().memory_usage() + self.cache.memory_usage()
    }

    /// Returns the position that it has reached, or None if the DFA gives up.
    fn run(
        &mut self,
        walk: &Walk<'_>,
        visit: &mut dyn FnMut(usize) -> ControlFlow<()>,
    ) -> Option<usize> {
        let Self { dfa, cache } = self;
        let input = Input::new(walk.text)
            .range(walk.range.clone())
            .anchored(Anchored::Yes);
        let start = match walk.direction {
            Direction::Forward => dfa.start_state_forward(cache, &input),
            Direction::Backward => dfa.start_state_reverse(cache, &input),
        };
        let mut state = start.ok()?;
        let mut position = walk.first();
        loop {
            // The DFA reports a match only after the byte that follows it.
            state = match walk.byte(position) {
                Some(byte) => dfa.next_state(cache, state, byte).ok()?,
                None => dfa.next_eoi_state(cache, state).ok()?,
            };
            if state.is_quit() {
                return None;
            }
            if state.is_dead() || state.is_match() && visit(position).is_break() {
                return Some(position);
            }
            match walk.after(position) {
                Some(next) => position = next,
                None => return Some(position),
            }
        }
    }

    /// As [`Self::run`], with the set of the NFA's states.
    fn simulate(&self, walk: &Walk<'_>, visit: &mut dyn FnMut(usize) -> ControlFlow<()>) -> usize {
        let nfa = self.dfa.get_nfa();
        let mut seen_at = vec![usize::MAX; nfa.states().len()];
        let mut current = vec![nfa.start_anchored()];
        let mut following = Vec::new();
        let mut position = walk.first();
        loop {
            let byte = walk.byte(position);
            while let Some(id) = current.pop() {
                if std::mem::replace(&mut seen_at[id.as_usize()], position) == position {
                    continue;
                }
                match nfa.state(id) {
                    State::ByteRange { trans } => {
                        let is_taken = byte.is_some_and(|byte| trans.matches_byte(byte));
                        following.extend(is_taken.then_some(trans.next));
                    }
                    State::Sparse(all) => following.extend(byte.and_then(|b| all.matches_byte(b))),
                    State::Dense(all) => following.extend(byte.and_then(|b| all.matches_byte(b))),
                    State::Look { look, next } => {
                        // A reverse NFA has mirrored constraints.
                        let look = match walk.direction {
                            Direction::Forward => *look,
                            Direction::Backward => look.reversed(),
                        };
                        let holds = nfa.look_matcher().matches(look, walk.text, position);
                        current.extend(holds.then_some(*next));
                    }
                    State::Union { alternates } => current.extend_from_slice(alternates),
                    State::BinaryUnion { alt1, alt2 } => current.extend([*alt1, *alt2]),
                    State::Capture { next, .. } => current.push(*next),
                    State::Match { .. } if visit(position).is_break() => return position,
                    State::Match { .. } | State::Fail => {}
                }
            }
            match walk.after(position) {
                Some(next) if !following.is_empty() => position = next,
                _ => return position,
            }
            std::mem::swap(&mut current, &mut following);
        }
    }
}
