//! Matches tokens against a grammar, which may be ambiguous but not left-recursive.
//!
//! A node yields every position at which it can end, so the order of alternatives does not matter.
//! The ends of each rule are cached for each start.

use std::collections::{BTreeSet, HashMap};

use super::notation::{Grammar, Node};
use super::tokens::Token;

/// The work that a text may cost, for each token and in addition.
const STEPS_PER_TOKEN: usize = 500;
const STEPS_MORE: usize = 20_000;
/// Nested rules. A pair of parentheses takes four, and a subquery about ten.
const DEPTH_MAX: usize = 400;
const STACK_BYTES_MIN: usize = 64 << 10;
const STACK_BYTES_MORE: usize = 1 << 20;

/// Where a match has arrived. Of two states at one token, that without a feature sorts first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct State {
    /// The index of the next token.
    pub at: usize,
    /// The first missing feature on the way.
    pub feature: Option<&'static str>,
}

/// The longest match of a rule at the first token. None if there is none within the limits.
pub(super) fn longest(grammar: &Grammar, rule: &str, tokens: &[Token]) -> Option<State> {
    let mut matcher = Matcher {
        grammar,
        tokens,
        cache: HashMap::new(),
        steps_left: tokens.len() * STEPS_PER_TOKEN + STEPS_MORE,
        depth: 0,
    };
    matcher.rule(grammar.names[rule], 0)?.last().copied()
}

/// Its methods return none when they exceed a limit.
struct Matcher<'a> {
    grammar: &'a Grammar,
    tokens: &'a [Token],
    cache: HashMap<(usize, usize), Vec<State>>,
    steps_left: usize,
    depth: usize,
}

impl Matcher<'_> {
    fn rule(&mut self, rule: usize, at: usize) -> Option<&[State]> {
        if !self.cache.contains_key(&(rule, at)) {
            self.depth = Some(self.depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
            let (node, mut ends) = (&self.grammar.rules[rule], Vec::new());
            stacker::maybe_grow(STACK_BYTES_MIN, STACK_BYTES_MORE, || {
                self.node(node, State { at, feature: None }, &mut ends)
            })?;
            self.depth -= 1;
            self.cache.insert((rule, at), distinct(ends));
        }
        let ends = &self.cache[&(rule, at)];
        self.steps_left = self.steps_left.checked_sub(ends.len())?;
        Some(ends)
    }

    /// Adds the states in which `node` can end.
    fn node(&mut self, node: &Node, from: State, ends: &mut Vec<State>) -> Option<()> {
        self.steps_left = self.steps_left.checked_sub(1)?;
        let state = |at, feature| State {
            at,
            feature: from.feature.or(feature),
        };
        match node {
            Node::OneOf(words) => {
                ends.extend(self.take(from, |own| words.binary_search(&own.text.as_str()).is_ok()))
            }
            Node::Class(class) => ends.extend(self.take(from, |own| own.class == *class)),
            Node::Feature(name) => ends.push(state(from.at, Some(*name))),
            Node::Rule(rule) => {
                let found = self.rule(*rule, from.at)?;
                ends.extend(found.iter().map(|end| state(end.at, end.feature)));
            }
            Node::Choice(all) => all.iter().try_for_each(|one| self.node(one, from, ends))?,
            Node::Sequence(items) => self.sequence(items, from, ends)?,
            Node::Repeat { item, commas } => self.repeat(item, *commas, from, ends)?,
            Node::Not(item) => ends.extend(self.after(item, &[from])?.is_empty().then_some(from)),
        }
        Some(())
    }

    fn take(&self, from: State, fits: impl Fn(&Token) -> bool) -> Option<State> {
        fits(self.tokens.get(from.at)?).then_some(State {
            at: from.at + 1,
            ..from
        })
    }

    fn after(&mut self, node: &Node, starts: &[State]) -> Option<Vec<State>> {
        let mut ends = Vec::new();
        for start in starts {
            self.node(node, *start, &mut ends)?;
        }
        Some(distinct(ends))
    }

    fn sequence(&mut self, items: &[Node], from: State, ends: &mut Vec<State>) -> Option<()> {
        let Some((first, rest)) = items.split_first() else {
            ends.push(from);
            return Some(());
        };
        let mut states = self.after(first, &[from])?;
        for item in rest {
            if states.is_empty() {
                break;
            }
            states = self.after(item, &states)?;
        }
        ends.extend(states);
        Some(())
    }

    fn repeat(
        &mut self,
        item: &Node,
        commas: bool,
        from: State,
        ends: &mut Vec<State>,
    ) -> Option<()> {
        let mut pending = BTreeSet::from_iter(self.after(item, &[from])?);
        let mut last = None;
        while let Some(end) = pending.pop_first() {
            if last.replace(end.at) == Some(end.at) {
                continue;
            }
            ends.push(end);
            let next = if commas {
                self.take(end, |own| own.text == ",")
            } else {
                Some(end)
            };
            pending.extend(self.after(item, next.as_slice())?);
        }
        Some(())
    }
}

fn distinct(mut states: Vec<State>) -> Vec<State> {
    states.sort_unstable();
    states.dedup_by_key(|state| state.at);
    states
}
