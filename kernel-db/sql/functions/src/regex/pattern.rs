//! Compiled patterns, and which of several possible matches they report.
//!
//! The `regex` crate prefers the first alternative that matches, as Perl does. PostgreSQL takes the
//! longest match that starts leftmost, or the shortest if the first quantifier is lazy. So a second
//! automaton finds the end of the match. Within the match, groups are assigned by Perl's rules.

use std::cell::{OnceCell, RefCell};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::rc::Rc;

use lru::LruCache;
use regex::{CaptureLocations, Regex, RegexBuilder};
use regex_automata::nfa::thompson::{self, pikevm};
use regex_automata::{Anchored, Input, MatchKind};

use super::syntax::{Options, Translated, invalid, translate};
use kernel_base::error::{Error, Result};

/// Memory one compiled expression may take, bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// The same for an expression with Unicode classes, of which fewer are cached.
const WIDE_BYTES_MAX: usize = 16 << 20;
const WIDE_CACHED: NonZeroUsize = NonZeroUsize::new(8).expect("positive");
/// A longer pattern is refused before it is translated.
const PATTERN_BYTES_MAX: usize = 64 << 10;
/// Compiled expressions cached per thread.
const CACHED: NonZeroUsize = NonZeroUsize::new(64).expect("positive");

type Cache = LruCache<(String, Options), Rc<Pattern>>;

thread_local! {
    static COMPILED: RefCell<Cache> = RefCell::new(LruCache::new(CACHED));
    static WIDE: RefCell<Cache> = RefCell::new(LruCache::new(WIDE_CACHED));
}

/// Byte ranges of the whole match and of each group. A group that took no part has none.
pub struct Match {
    pub whole: Range<usize>,
    pub groups: Vec<Option<Range<usize>>>,
}

pub struct Pattern {
    source: Translated,
    first: Regex,
    /// Finds the ends of all matches from one start. Built when positions are first asked for.
    ends: OnceCell<(pikevm::PikeVM, RefCell<pikevm::Cache>)>,
    /// Matches only up to the end of the text.
    to_end: OnceCell<Regex>,
}

fn too_complex() -> Error {
    invalid("regular expression is too complex")
}

fn build(pattern: &str) -> Result<Regex> {
    let built = RegexBuilder::new(pattern)
        .size_limit(if pattern.contains(r"\p") {
            WIDE_BYTES_MAX
        } else {
            COMPILED_BYTES_MAX
        })
        .build();
    built.map_err(|error| match error {
        regex::Error::Syntax(reason) => invalid(
            reason
                .lines()
                .last()
                .unwrap_or_default()
                .trim_start_matches("error: "),
        ),
        _ => too_complex(),
    })
}

fn group(locations: &CaptureLocations, number: usize) -> Option<Range<usize>> {
    locations.get(number).map(|(start, end)| start..end)
}

impl Pattern {
    pub fn compile(pattern: &str, options: Options) -> Result<Rc<Pattern>> {
        if pattern.len() > PATTERN_BYTES_MAX {
            return Err(too_complex());
        }
        let is_wide = options.is_unicode
            && ["[:", r"\w", r"\W"]
                .iter()
                .any(|class| pattern.contains(class));
        let cache = if is_wide { &WIDE } else { &COMPILED };
        cache.with_borrow_mut(|cache| {
            let compiled = cache.try_get_or_insert((pattern.to_string(), options), || {
                let source = translate(pattern, options)?;
                let first = build(&source.pattern)?;
                Ok(Rc::new(Pattern {
                    source,
                    first,
                    ends: OnceCell::new(),
                    to_end: OnceCell::new(),
                }))
            });
            compiled.cloned()
        })
    }

    pub fn is_match(&self, text: &str) -> bool {
        self.first.is_match(text)
    }

    /// Room for the groups of a match.
    pub fn locations(&self) -> CaptureLocations {
        self.first.capture_locations()
    }

    /// The first match that starts at byte `from` or later.
    pub fn find(&self, text: &str, from: usize) -> Result<Option<Match>> {
        let mut locations = self.locations();
        let Some(whole) = self.locate(text, from, &mut locations)? else {
            return Ok(None);
        };
        let groups = (1..locations.len()).map(|number| group(&locations, number));
        let groups = groups.collect();
        Ok(Some(Match { whole, groups }))
    }

    /// [`Match::part`] 1 of the first match.
    pub fn first_part(
        &self,
        text: &str,
        locations: &mut CaptureLocations,
    ) -> Result<Option<Range<usize>>> {
        Ok(match self.locate(text, 0, locations)? {
            Some(_) if locations.len() > 1 => group(locations, 1),
            whole => whole,
        })
    }

    /// Returns the first match from byte `from` on, and leaves its groups in `locations`.
    fn locate(
        &self,
        text: &str,
        from: usize,
        locations: &mut CaptureLocations,
    ) -> Result<Option<Range<usize>>> {
        let Some(found) = self.first.captures_read_at(locations, text, from) else {
            return Ok(None);
        };
        let found = found.range();
        let end = if found.end == text.len() && !self.source.prefers_shortest {
            // No match can be longer.
            found.end
        } else {
            self.preferred_end(text, found.start)?.unwrap_or(found.end)
        };
        if end != found.end {
            let to_end = match self.to_end.get() {
                Some(built) => built,
                None => {
                    let built = build(&format!(r"(?:{})\z", self.source.pattern))?;
                    self.to_end.get_or_init(|| built)
                }
            };
            let mut preferred = to_end.capture_locations();
            let again = to_end.captures_read_at(&mut preferred, &text[..end], found.start);
            if again.is_some() {
                // Both expressions have the same groups.
                *locations = preferred;
            }
        }
        Ok(Some(found.start..end))
    }

    fn preferred_end(&self, text: &str, start: usize) -> Result<Option<usize>> {
        let (automaton, cache) = match self.ends.get() {
            Some(built) => built,
            None => {
                let automaton = pikevm::PikeVM::builder()
                    .configure(pikevm::Config::new().match_kind(MatchKind::All))
                    .thompson(
                        thompson::Config::new().which_captures(thompson::WhichCaptures::Implicit),
                    )
                    .build(&self.source.pattern)
                    .map_err(|_| too_complex())?;
                let cache = RefCell::new(automaton.create_cache());
                self.ends.get_or_init(|| (automaton, cache))
            }
        };
        let input = Input::new(text).range(start..).anchored(Anchored::Yes);
        let found = automaton.find(
            &mut cache.borrow_mut(),
            input.earliest(self.source.prefers_shortest),
        );
        Ok(found.map(|found| found.end()))
    }

    /// The matches from byte `from` on. They do not overlap.
    pub fn matches<'a>(
        &'a self,
        text: &'a str,
        from: usize,
    ) -> impl Iterator<Item = Result<Match>> {
        let mut next = Some(from);
        std::iter::from_fn(move || {
            let found = self.find(text, next.take()?).transpose()?;
            next = found.as_ref().ok().and_then(|found| found.resume(text));
            Some(found)
        })
    }
}

impl Match {
    /// Where the search goes on. After an empty match that is one character further.
    pub fn resume(&self, text: &str) -> Option<usize> {
        match self.whole.is_empty() {
            true => text[self.whole.end..]
                .chars()
                .next()
                .map(|c| self.whole.end + c.len_utf8()),
            false => Some(self.whole.end),
        }
    }

    /// Group `number`, from 1. 0 is the whole match, and so is 1 in a pattern without groups.
    pub fn part(&self, number: usize) -> Option<Range<usize>> {
        match number {
            0 => Some(self.whole.clone()),
            1 if self.groups.is_empty() => Some(self.whole.clone()),
            _ => self.groups.get(number - 1)?.clone(),
        }
    }
}
