//! The literal pieces that each match of a regular expression contains.
//!
//! The reader knows literals, groups, alternatives, quantifiers, anchors and simple classes. With
//! any other syntax the pattern admits every row.

use std::iter::Peekable;
use std::str::Chars;

use super::Filter;
use super::grams::{PATTERN_MAX, containing};

const DEPTH_MAX: usize = 16;

type Rest<'p> = Peekable<Chars<'p>>;

enum Atom {
    Literal(char),
    Other(Filter),
}

pub(super) fn matching(pattern: &str) -> Filter {
    let (pattern, _) = kernel_sql_types::letters::unmarked(pattern);
    let filter =
        (pattern.len() <= PATTERN_MAX).then(|| alternatives(&mut pattern.chars().peekable(), 0));
    filter.flatten().unwrap_or(Filter::EVERYTHING)
}

/// Reads up to the end of the pattern, or of the group.
fn alternatives(rest: &mut Rest<'_>, depth: usize) -> Option<Filter> {
    let mut branches = vec![sequence(rest, depth)?];
    while rest.next_if_eq(&'|').is_some() {
        branches.push(sequence(rest, depth)?);
    }
    (rest.next().is_some() == (depth > 0)).then(|| Filter::any(branches))
}

fn sequence(rest: &mut Rest<'_>, depth: usize) -> Option<Filter> {
    let (mut parts, mut piece) = (Vec::new(), String::new());
    while let Some(first) = rest.next_if(|c| !matches!(c, '|' | ')')) {
        let atom = atom(first, rest, depth)?;
        let quantifier = rest.next_if(|c| matches!(c, '*' | '+' | '?' | '{'));
        if quantifier == Some('{') {
            rest.next_if(char::is_ascii_digit)?;
            while rest.next_if(|c| c.is_ascii_digit() || *c == ',').is_some() {}
            rest.next_if_eq(&'}')?;
        }
        rest.next_if_eq(&'?');
        match (atom, quantifier) {
            (Atom::Literal(c), None) => {
                piece.push(c);
                continue;
            }
            (Atom::Literal(c), Some('+')) => piece.push(c),
            (Atom::Other(filter), None | Some('+')) => parts.push(filter),
            _ => {}
        }
        parts.push(containing(&std::mem::take(&mut piece)));
    }
    parts.push(containing(&piece));
    Some(Filter::all(parts))
}

fn atom(first: char, rest: &mut Rest<'_>, depth: usize) -> Option<Atom> {
    match first {
        '(' if depth < DEPTH_MAX => {
            if rest.next_if_eq(&'?').is_some() {
                rest.next_if_eq(&':')?;
            }
            return alternatives(rest, depth + 1).map(Atom::Other);
        }
        '(' | '*' | '+' | '?' | '{' => return None,
        '[' => {
            rest.next_if_eq(&'^');
            rest.next_if_eq(&']');
            rest.find(|c| matches!(c, '[' | ']' | '\\'))
                .filter(|c| *c == ']')?;
        }
        '\\' => match rest.next()? {
            c if c.is_ascii_punctuation() || c == ' ' => return Some(Atom::Literal(c)),
            c if "dDsSwWmMyYAZ".contains(c) => {}
            _ => return None,
        },
        '^' | '$' => return Some(Atom::Literal(' ')),
        '.' => {}
        literal => return Some(Atom::Literal(literal)),
    }
    Some(Atom::Other(Filter::EVERYTHING))
}
