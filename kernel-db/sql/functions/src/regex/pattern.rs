//! Compiled patterns, and which of several possible matches they report.
//!
//! The `regex` crate prefers the first alternative that matches, as Perl does. That serves tests for
//! a match, and [deterministic](super::deterministic) patterns. For the others it only finds where
//! the leftmost match starts. As in PostgreSQL, the match is then the longest or the shortest from
//! there, by the [preference](super::tree) of the whole pattern, and [`mod@groups`] divides it.

use std::cell::{OnceCell, RefCell};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::rc::Rc;

use lru::LruCache;
use regex::{CaptureLocations, Regex, RegexBuilder};

use super::automata::{Automata, Piece, Scanner, Work};
use super::deterministic::is_deterministic;
use super::syntax::{Options, Translated, too_complex, translate};
use super::tree::{self, Node};
use super::{groups, released};
use kernel_base::error::Result;

/// Compiled expressions cached per thread.
const CACHED: NonZeroUsize = NonZeroUsize::new(64).expect("positive");
/// The same for expressions with Unicode classes, which are larger.
const WIDE_CACHED: NonZeroUsize = NonZeroUsize::new(8).expect("positive");

type Cache = LruCache<(String, Options), Rc<Pattern>>;

thread_local! {
    static COMPILED: RefCell<Cache> = RefCell::new(LruCache::new(CACHED));
    static WIDE: RefCell<Cache> = RefCell::new(LruCache::new(WIDE_CACHED));
}

/// Byte ranges of the whole match and of each group. A group that took no part has none.
pub struct Match {
    pub whole: Range<usize>,
    /// Empty unless the search asks for groups.
    pub groups: Vec<Option<Range<usize>>>,
}

pub struct Pattern {
    source: Translated,
    /// The length of the pattern as it was written.
    written_bytes: usize,
    /// Matches by Perl's rules.
    first: Regex,
    /// Built when positions are first asked for.
    chooser: OnceCell<Chooser>,
    released: released::Rules,
}

/// How a pattern chooses its match.
enum Chooser {
    /// `first` finds it, and has this room for its groups.
    First(RefCell<CaptureLocations>),
    Preferred {
        root: Node,
        /// Finds the start of a shortest match, which `first` would read far beyond.
        lazy: Option<Regex>,
        automata: RefCell<Automata>,
    },
}

/// `pattern` is `source`, or a variant of it.
pub(super) fn build(pattern: &str, source: &Translated) -> Result<Regex> {
    let built = RegexBuilder::new(pattern)
        .size_limit(source.bytes_max())
        .build();
    built.map_err(|_| too_complex())
}

pub(super) fn group(locations: &CaptureLocations, number: usize) -> Option<Range<usize>> {
    locations.get(number).map(|(start, end)| start..end)
}

impl Pattern {
    pub fn compile(pattern: &str, options: Options) -> Result<Rc<Pattern>> {
        let is_wide = options.is_unicode
            && ["[:", r"\w", r"\W"]
                .iter()
                .any(|class| pattern.contains(class));
        let cache = if is_wide { &WIDE } else { &COMPILED };
        cache.with_borrow_mut(|cache| {
            let compiled = cache.try_get_or_insert((pattern.to_string(), options), || {
                let source = translate(pattern, options)?;
                let first = build(&source.whole(), &source)?;
                Ok(Rc::new(Pattern {
                    source,
                    written_bytes: pattern.len(),
                    first,
                    chooser: OnceCell::new(),
                    released: released::Rules::default(),
                }))
            });
            compiled.cloned()
        })
    }

    pub fn is_match(&self, text: &str) -> bool {
        self.first.is_match(text)
    }

    fn groups(&self) -> usize {
        // The `regex` crate does not count the last groups if they stand under `{0}`.
        if self.source.options.has_former_rules {
            self.first.captures_len() - 1
        } else {
            self.source.groups
        }
    }

    fn chooser(&self) -> Result<&Chooser> {
        if let Some(chooser) = self.chooser.get() {
            return Ok(chooser);
        }
        let root = tree::parse(&self.source.tokens);
        let chooser = if is_deterministic(&self.source, &root) {
            Chooser::First(RefCell::new(self.first.capture_locations()))
        } else {
            let lazy = root.traits.prefers_shortest();
            let lazy = lazy.then(|| build(&self.source.all_lazy(), &self.source));
            Chooser::Preferred {
                root,
                lazy: lazy.transpose()?,
                automata: RefCell::default(),
            }
        };
        Ok(self.chooser.get_or_init(|| chooser))
    }

    /// Returns the first match from byte `from` on. `groups` is empty, or has a None for each group.
    fn locate(
        &self,
        text: &str,
        from: usize,
        groups: &mut [Option<Range<usize>>],
        work: &mut Work,
    ) -> Result<Option<Range<usize>>> {
        let (root, lazy, automata) = match self.chooser()? {
            Chooser::First(_) if groups.is_empty() => {
                return Ok(self.first.find_at(text, from).map(|found| found.range()));
            }
            Chooser::First(locations) => {
                let locations = &mut locations.borrow_mut();
                let found = self.first.captures_read_at(locations, text, from);
                for (index, range) in groups.iter_mut().enumerate() {
                    *range = group(locations, index + 1);
                }
                return Ok(found.map(|found| found.range()));
            }
            Chooser::Preferred {
                root,
                lazy,
                automata,
            } => (root, lazy, automata),
        };
        let Some(found) = lazy.as_ref().unwrap_or(&self.first).find_at(text, from) else {
            return Ok(None);
        };
        let has_former_rules = self.source.options.has_former_rules;
        let mut unlimited = Work::UNLIMITED;
        let mut scanner = Scanner {
            source: &self.source,
            automata: &mut automata.borrow_mut(),
            text,
            work: if has_former_rules {
                &mut unlimited
            } else {
                work
            },
        };
        let mut whole = found.range();
        let is_shortest = if has_former_rules {
            released::prefers_shortest(root)
        } else {
            root.traits.prefers_shortest()
        };
        if is_shortest || whole.end < text.len() {
            let piece = Piece::once(&root.span);
            let end = scanner.end(&piece, whole.start..text.len(), is_shortest, |_| true)?;
            whole.end = end.unwrap_or(whole.end);
        }
        if groups.is_empty() {
            return Ok(Some(whole));
        }
        if has_former_rules {
            self.released
                .assign(&self.source, &self.first, text, whole.clone(), groups)?;
        } else {
            groups::assign(&mut scanner, root, whole.clone(), groups)?;
        }
        Ok(Some(whole))
    }

    /// [`Match::part`] 1 of the first match.
    pub fn first_part(&self, text: &str) -> Result<Option<Range<usize>>> {
        let mut work = Work::allowed(text.len(), self.written_bytes);
        let mut few = [const { None }; 4];
        let mut many = Vec::new();
        let groups = few.get_mut(..self.groups()).unwrap_or_else(|| {
            many.resize(self.groups(), None);
            &mut many
        });
        let whole = self.locate(text, 0, groups, &mut work)?;
        Ok(groups.first().cloned().unwrap_or(whole))
    }

    /// The matches from byte `from` on. They do not overlap.
    pub fn matches<T: AsRef<str>>(
        self: Rc<Self>,
        text: T,
        from: usize,
        wants_groups: bool,
    ) -> impl Iterator<Item = Result<Match>> + use<T> {
        let mut work = Work::allowed(text.as_ref().len(), self.written_bytes);
        let mut next = Some(from);
        std::iter::from_fn(move || {
            let text = text.as_ref();
            let mut groups = vec![None; if wants_groups { self.groups() } else { 0 }];
            let whole = self.locate(text, next.take()?, &mut groups, &mut work);
            Some(whole.transpose()?.map(|whole| {
                next = resume(text, &whole);
                Match { whole, groups }
            }))
        })
    }
}

/// Where the search goes on. After an empty match that is one character further.
fn resume(text: &str, found: &Range<usize>) -> Option<usize> {
    if !found.is_empty() {
        return Some(found.end);
    }
    let skipped = text[found.end..].chars().next()?;
    Some(found.end + skipped.len_utf8())
}

impl Match {
    /// Group `number`, from 1. 0 is the whole match, and so is 1 in a pattern without groups.
    pub fn part(&self, number: usize) -> Option<Range<usize>> {
        match number {
            0 => Some(self.whole.clone()),
            1 if self.groups.is_empty() => Some(self.whole.clone()),
            _ => self.groups.get(number - 1)?.clone(),
        }
    }
}
