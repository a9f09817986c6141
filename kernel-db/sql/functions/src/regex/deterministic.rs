//! Recognises the patterns for which Perl's rules and PostgreSQL's give the same match and groups.
//!
//! In such a pattern the next character decides every choice, so a text has at most one way through
//! it, and the matches from one start differ only in where they leave that way. Perl's rules leave
//! it last, because every quantifier is greedy and no alternative can be empty. That is the longest
//! match, and it has only one division among the groups.

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

use super::syntax::Translated;
use super::tree::{Kind, Node};

/// Bounds the time of the proof.
const TOKENS_MAX: usize = 256;

pub fn is_deterministic(source: &Translated, root: &Node) -> bool {
    source.tokens.len() <= TOKENS_MAX
        && !source.has_lazy_quantifier()
        && outline(source, root).is_some()
}

/// What the neighbours of a deterministic part must know of it.
struct Outline {
    /// The characters with which it can begin.
    first: ClassUnicode,
    /// The characters with which it can continue where it could also end.
    further: ClassUnicode,
    can_be_empty: bool,
    /// A match can leave out one of its groups.
    has_optional_group: bool,
}

impl Outline {
    fn empty() -> Self {
        Self {
            first: ClassUnicode::empty(),
            further: ClassUnicode::empty(),
            can_be_empty: true,
            has_optional_group: false,
        }
    }
}

/// None unless the node is deterministic. A constraint only rules ways out, so it counts as empty.
fn outline(source: &Translated, node: &Node) -> Option<Outline> {
    let mut whole = Outline::empty();
    match &node.kind {
        Kind::Constraint => {}
        Kind::Class => {
            whole.first = members(&source.part(node.span.clone()))?;
            whole.can_be_empty = false;
        }
        Kind::Group(_, inner) => return outline(source, inner),
        Kind::Sequence(parts) => {
            for part in parts {
                let part = outline(source, part)?;
                require_disjoint(&whole.further, &part.first)?;
                if whole.can_be_empty {
                    whole.first.union(&part.first);
                }
                if part.can_be_empty {
                    whole.further.union(&part.further);
                } else {
                    whole.further = part.further;
                    whole.can_be_empty = false;
                }
                whole.has_optional_group |= part.has_optional_group;
            }
        }
        Kind::Alternatives(branches) => {
            for branch in branches {
                let branch = outline(source, branch).filter(|branch| !branch.can_be_empty)?;
                require_disjoint(&whole.first, &branch.first)?;
                whole.first.union(&branch.first);
                whole.further.union(&branch.further);
            }
            whole.can_be_empty = false;
            whole.has_optional_group = node.traits.has_groups;
        }
        Kind::Repeat(atom, quantifier) => {
            whole = outline(source, atom).filter(|atom| !atom.can_be_empty)?;
            if quantifier.max != Some(1) {
                // Perl's rules keep a group of an earlier round, and `{0}` removes groups.
                if whole.has_optional_group || quantifier.max == Some(0) {
                    return None;
                }
                require_disjoint(&whole.further, &whole.first)?;
            }
            if quantifier.max != Some(quantifier.min) {
                whole.further.union(&whole.first);
            }
            whole.can_be_empty = quantifier.min == 0;
            whole.has_optional_group |= whole.can_be_empty && node.traits.has_groups;
        }
    }
    Some(whole)
}

fn require_disjoint(left: &ClassUnicode, right: &ClassUnicode) -> Option<()> {
    let mut shared = left.clone();
    shared.intersect(right);
    shared.ranges().is_empty().then_some(())
}

fn members(class: &str) -> Option<ClassUnicode> {
    match regex_syntax::parse(class).ok()?.into_kind() {
        HirKind::Class(Class::Unicode(members)) => Some(members),
        HirKind::Literal(bytes) => {
            let only = str::from_utf8(&bytes.0).ok()?.chars().next()?;
            Some(ClassUnicode::new([ClassUnicodeRange::new(only, only)]))
        }
        _ => None,
    }
}
