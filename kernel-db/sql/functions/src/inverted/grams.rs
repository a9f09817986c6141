//! The terms of `gin_trgm_ops`.
//!
//! A word gets a space at each end. Wherever a trigram of it starts, a term holds that trigram and
//! up to three more characters. A text thus has about as many terms as trigrams, but a term is far
//! rarer than its trigram. A shorter piece of a word is found as a prefix of terms.
//!
//! A word is a run of ASCII letters and digits, or a run of characters beyond ASCII. Case is
//! folded. The terms therefore serve every locale.

use super::{AddTerm, Filter};
use kernel_base::error::Result;
use kernel_sql_types::letters;

const GRAM_MIN: usize = 3;
const GRAM_MAX: usize = 6;
const EDGE: char = ' ';
/// Only so many characters of a pattern are analysed.
pub(super) const PATTERN_MAX: usize = 4096;

/// Characters that any locale takes for equal without regard to case have the same result.
fn fold(c: char) -> char {
    if c.is_ascii_alphanumeric() {
        return c.to_ascii_lowercase();
    }
    if c.is_ascii() {
        return EDGE;
    }
    letters::lower(letters::upper(c))
}

/// The folded words of a piece of text. A word lacks its space where the piece begins or ends.
fn words(piece: impl Iterator<Item = char>) -> impl Iterator<Item = Vec<char>> {
    let (mut rest, mut is_first) = (piece.map(fold).peekable(), true);
    std::iter::from_fn(move || {
        let is_open = std::mem::take(&mut is_first) && rest.peek() != Some(&EDGE);
        let first = rest.find(|c| *c != EDGE)?;
        let mut word = if is_open {
            vec![first]
        } else {
            vec![EDGE, first]
        };
        while let Some(c) = rest.next_if(|c| *c != EDGE && c.is_ascii() == first.is_ascii()) {
            word.push(c);
        }
        word.extend(rest.peek().map(|_| EDGE));
        Some(word)
    })
}

pub(super) fn terms(text: &str, add: &mut AddTerm<'_>) -> Result<()> {
    let mut gram = String::new();
    for word in words([EDGE].into_iter().chain(text.chars()).chain([EDGE])) {
        for start in 0..=word.len() - GRAM_MIN {
            gram.clear();
            gram.extend(word[start..].iter().take(GRAM_MAX));
            add(gram.as_bytes())?;
        }
    }
    Ok(())
}

/// What a text needs in order to contain `piece`. A space also stands for an end of the text.
pub(super) fn containing(piece: &str) -> Filter {
    let mut parts = Vec::new();
    for word in words(piece.chars()) {
        let gram = |start: usize| String::from_iter(word[start..].iter().take(GRAM_MAX));
        if word.len() < GRAM_MIN && word[0] != EDGE {
            continue;
        }
        if word.len() < GRAM_MAX && !word.ends_with(&[EDGE]) {
            parts.push(Filter::prefix(gram(0).as_bytes()));
            continue;
        }
        // Neighbouring terms select nearly the same rows.
        let last = word.len().saturating_sub(GRAM_MAX);
        let starts = (0..last).step_by(GRAM_MAX - 1).chain([last]);
        parts.extend(starts.map(|start| Filter::term(gram(start).as_bytes())));
    }
    Filter::all(parts)
}

pub(super) fn like(pattern: &str, escape: Option<char>) -> Filter {
    let (mut parts, mut piece) = (Vec::new(), String::from(EDGE));
    let mut rest = pattern.chars();
    for _ in 0..PATTERN_MAX {
        match rest.next() {
            None => {
                piece.push(EDGE);
                break;
            }
            c if c == escape => match rest.next() {
                Some(literal) => piece.push(literal),
                // The rows decide whether this is an error.
                None => return Filter::EVERYTHING,
            },
            Some('%' | '_') => parts.push(containing(&std::mem::take(&mut piece))),
            Some(literal) => piece.push(literal),
        }
    }
    parts.push(containing(&piece));
    Filter::all(parts)
}

/// A text whose similarity to `text` reaches `threshold` has at least that share of its trigrams.
pub(super) fn similar(text: &str, threshold: f64) -> Filter {
    if text.len() > PATTERN_MAX {
        return Filter::EVERYTHING;
    }
    let trigrams = crate::trigram::trigrams(text);
    // The similarity is rounded to single precision.
    let needed = ((threshold - 1e-6) * trigrams.len() as f64).ceil() as usize;
    let parts = trigrams.iter().map(|trigram| {
        let piece = String::from_iter(trigram);
        // Beyond ASCII, pg_trgm also ends a word at punctuation.
        containing(if piece.is_ascii() {
            &piece
        } else {
            piece.trim()
        })
    });
    Filter::at_least(needed, parts)
}
