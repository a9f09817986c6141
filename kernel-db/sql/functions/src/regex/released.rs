//! Release e5c75c87 and earlier divided a match among the groups by Perl's rules. They
//! also differed in the preference after `{0}`, in the white space of an expanded pattern, and in
//! the brackets of SIMILAR TO.
//!
//! An index that such a release has built keeps those rules until `REINDEX`. Otherwise a writer
//! would not find the entries of old rows, and the nodes of a rolling upgrade would disagree.

use std::cell::{Cell, OnceCell};
use std::ops::Range;

use regex::Regex;

use super::deterministic::is_deterministic;
use super::options;
use super::pattern::{build, group};
use super::syntax::{Preference, Translated, translate};
use super::tree::{self, Kind, Node};
use kernel_base::error::Result;

thread_local! {
    static ARE_IN_FORCE: Cell<bool> = const { Cell::new(false) };
}

/// Applies the released rules on this thread until it is dropped.
pub struct Scope {
    outer: bool,
}

impl Scope {
    pub fn enter() -> Self {
        Self {
            outer: ARE_IN_FORCE.replace(true),
        }
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        ARE_IN_FORCE.set(self.outer);
    }
}

pub(super) fn are_in_force() -> bool {
    ARE_IN_FORCE.get()
}

/// False if a call of the function `name` has the same result under both rules, for every text.
/// `texts` are its arguments of type text, from the marked pattern on, if they are constants.
pub fn may_differ(name: &str, texts: &[Option<&str>]) -> bool {
    let (pattern, flags) = match (name, texts) {
        // The pattern of SIMILAR TO, with its escape character.
        ("substring", [_, _]) => return true,
        ("regexp_replace", [pattern, _]) | (_, [pattern]) => (*pattern, Some("")),
        (_, [pattern, .., flags]) => (*pattern, *flags),
        (_, []) => return false,
    };
    let Some((pattern, flags)) = pattern.zip(flags) else {
        return true;
    };
    if flags.contains(['q', 'x']) {
        return true;
    }
    let is_test = name.contains('~') || name == "regexp_like";
    if is_test && !pattern.contains("(?") {
        return false;
    }
    let source = options(false, pattern, flags);
    let source = source.and_then(|(pattern, options)| translate(pattern, options));
    source.is_ok_and(|source| source.options.expanded || !is_test && may_choose_otherwise(&source))
}

fn may_choose_otherwise(source: &Translated) -> bool {
    source.has_lazy_quantifier()
        || source.groups > 0 && !is_deterministic(source, &tree::parse(&source.tokens))
}

pub(super) fn prefers_shortest(root: &Node) -> bool {
    preference(root) == Some(Preference::Shortest)
}

fn preference(node: &Node) -> Option<Preference> {
    match &node.kind {
        Kind::Class | Kind::Constraint => None,
        Kind::Sequence(parts) => parts.iter().find_map(preference),
        Kind::Alternatives(_) => Some(Preference::Longest),
        Kind::Group(_, inner) => preference(inner),
        Kind::Repeat(atom, quantifier) => quantifier.preference.or_else(|| preference(atom)),
    }
}

/// What a pattern needs for the released rules.
#[derive(Default)]
pub(super) struct Rules {
    /// Matches only up to the end of the text.
    to_end: OnceCell<Regex>,
}

impl Rules {
    /// Sets the groups of the match `whole`. `first` is `source`, compiled.
    pub fn assign(
        &self,
        source: &Translated,
        first: &Regex,
        text: &str,
        whole: Range<usize>,
        groups: &mut [Option<Range<usize>>],
    ) -> Result<()> {
        let mut locations = first.capture_locations();
        let found = first.captures_read_at(&mut locations, text, whole.start);
        if found.is_some_and(|found| found.end() != whole.end) {
            let to_end = match self.to_end.get() {
                Some(built) => built,
                None => {
                    let built = build(&format!(r"(?:{})\z", source.whole()), source)?;
                    self.to_end.get_or_init(|| built)
                }
            };
            let mut preferred = to_end.capture_locations();
            let again = to_end.captures_read_at(&mut preferred, &text[..whole.end], whole.start);
            if again.is_some() {
                locations = preferred;
            }
        }
        for (index, range) in groups.iter_mut().enumerate() {
            *range = group(&locations, index + 1);
        }
        Ok(())
    }
}
