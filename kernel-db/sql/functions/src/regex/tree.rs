//! The parts of a pattern, and whether each prefers a long or a short match.
//!
//! The rules are those of "Regular Expression Matching Rules" in PostgreSQL's manual. A sequence
//! has the preference of its first part that has one, and alternatives prefer the longest match.

use std::iter::Peekable;
use std::ops::Range;
use std::slice::Iter;

use super::syntax::{Preference, Quantifier, Token, TokenKind};

pub struct Node {
    /// Its bytes in the translated pattern.
    pub span: Range<usize>,
    pub traits: Traits,
    pub kind: Kind,
}

pub enum Kind {
    /// Matches one character.
    Class,
    /// Matches a position.
    Constraint,
    /// Earlier parts choose their text first. Neighbours that have no groups and no conflicting
    /// preferences choose together, so they form an inner sequence.
    Sequence(Vec<Node>),
    Alternatives(Vec<Node>),
    /// A capturing group, numbered from 0.
    Group(usize, Box<Node>),
    Repeat(Box<Node>, Quantifier),
}

#[derive(Clone, Copy, Default)]
pub struct Traits {
    /// Without a preference, all matches have the same number of characters.
    preference: Option<Preference>,
    /// It contains both preferences.
    is_mixed: bool,
    pub has_groups: bool,
}

impl Traits {
    fn of(preference: Option<Preference>) -> Self {
        Self {
            preference,
            ..Self::default()
        }
    }

    /// The traits of a sequence of both.
    fn then(self, next: Self) -> Self {
        let both = self.preference.zip(next.preference);
        let has_conflict = both.is_some_and(|(first, second)| first != second);
        Self {
            preference: self.preference.or(next.preference),
            is_mixed: self.is_mixed || next.is_mixed || has_conflict,
            has_groups: self.has_groups || next.has_groups,
        }
    }

    fn is_uniform(self) -> bool {
        !self.is_mixed && !self.has_groups
    }

    pub fn prefers_shortest(self) -> bool {
        self.preference == Some(Preference::Shortest)
    }
}

/// `tokens` must come from a successful translation, which has checked their nesting.
pub fn parse(tokens: &[Token]) -> Node {
    let mut parser = Parser {
        tokens: tokens.iter().peekable(),
        position: 0,
        groups: 0,
    };
    parser.alternatives()
}

struct Parser<'t> {
    tokens: Peekable<Iter<'t, Token>>,
    /// The end of the last token.
    position: usize,
    groups: usize,
}

impl Parser<'_> {
    fn next_if(&mut self, accepts: impl Fn(TokenKind) -> bool) -> Option<TokenKind> {
        let token = self.tokens.next_if(|token| accepts(token.kind))?;
        self.position = token.end;
        Some(token.kind)
    }

    fn is_at_branch_end(&mut self) -> bool {
        let next = self.tokens.peek();
        next.is_none_or(|token| matches!(token.kind, TokenKind::Bar | TokenKind::Close))
    }

    fn alternatives(&mut self) -> Node {
        let start = self.position;
        let mut branches = vec![self.branch()];
        while self.next_if(|kind| kind == TokenKind::Bar).is_some() {
            branches.push(self.branch());
        }
        if branches.len() == 1 {
            return branches.remove(0);
        }
        let longest = Traits::of(Some(Preference::Longest));
        Node {
            span: start..self.position,
            traits: combined(longest, &branches),
            kind: Kind::Alternatives(branches),
        }
    }

    fn branch(&mut self) -> Node {
        let start = self.position;
        let mut parts = Vec::new();
        let mut neighbours = Vec::new();
        let mut shared = Traits::default();
        while let Some(atom) = self.atom() {
            let atom_traits = atom.traits;
            let mut piece = self.quantified(atom);
            shared = shared.then(piece.traits);
            if shared.is_uniform() {
                neighbours.push(piece);
                continue;
            }
            parts.extend(sequence(std::mem::take(&mut neighbours)));
            // PostgreSQL forgets the preference of `{1,1}` here, unless the atom has one too.
            if atom_traits.preference.is_none() && is_once(&piece) && self.is_at_branch_end() {
                piece.traits = atom_traits;
            }
            parts.push(piece);
            shared = Traits::default();
        }
        parts.extend(sequence(neighbours));
        sequence(parts).unwrap_or(Node {
            span: start..start,
            traits: Traits::default(),
            kind: Kind::Sequence(Vec::new()),
        })
    }

    fn atom(&mut self) -> Option<Node> {
        let start = self.position;
        if self.is_at_branch_end() {
            return None;
        }
        let first = self.next_if(|_| true)?;
        let mut traits = Traits::default();
        let kind = match first {
            TokenKind::Open { captures } => {
                let number = self.groups;
                self.groups += usize::from(captures);
                let inner = self.alternatives();
                self.next_if(|kind| kind == TokenKind::Close);
                traits = inner.traits;
                traits.has_groups |= captures;
                if captures {
                    Kind::Group(number, Box::new(inner))
                } else {
                    Kind::Sequence(vec![inner])
                }
            }
            TokenKind::Class => Kind::Class,
            _ => Kind::Constraint,
        };
        let span = start..self.position;
        Some(Node { span, traits, kind })
    }

    fn quantified(&mut self, atom: Node) -> Node {
        let next = self.next_if(|kind| matches!(kind, TokenKind::Quantifier(_)));
        let Some(TokenKind::Quantifier(quantifier)) = next else {
            return atom;
        };
        let traits = if quantifier.max == Some(0) {
            Traits::default()
        } else {
            Traits::of(quantifier.preference).then(atom.traits)
        };
        Node {
            span: atom.span.start..self.position,
            traits,
            kind: Kind::Repeat(Box::new(atom), quantifier),
        }
    }
}

fn is_once(node: &Node) -> bool {
    matches!(
        node.kind,
        Kind::Repeat(
            _,
            Quantifier {
                min: 1,
                max: Some(1),
                ..
            }
        )
    )
}

fn combined(first: Traits, nodes: &[Node]) -> Traits {
    nodes.iter().fold(first, |all, node| all.then(node.traits))
}

/// None without parts.
fn sequence(mut parts: Vec<Node>) -> Option<Node> {
    let [first, .., last] = &parts[..] else {
        return parts.pop();
    };
    Some(Node {
        span: first.span.start..last.span.end,
        traits: combined(Traits::default(), &parts),
        kind: Kind::Sequence(parts),
    })
}
