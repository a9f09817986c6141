//! Divides a match among the groups, as PostgreSQL does.
//!
//! The division goes from the whole pattern down to its parts. Each part takes the longest or the
//! shortest text that lets the following parts match the remainder. One scan forwards finds where
//! the part can end, and one backwards where the others can begin. So nothing is tried twice.

use std::ops::{ControlFlow, Range};

use super::automata::{Direction, Piece, Scanner};
use super::syntax::Quantifier;
use super::tree::{Kind, Node};
use kernel_base::error::{Error, Result};

/// Sets the groups within `node`, which matches exactly the bytes `range` of the text.
pub fn assign(
    scanner: &mut Scanner<'_>,
    node: &Node,
    range: Range<usize>,
    groups: &mut [Option<Range<usize>>],
) -> Result<()> {
    if !node.traits.has_groups {
        return Ok(());
    }
    match &node.kind {
        Kind::Class | Kind::Constraint => Ok(()),
        Kind::Group(number, inner) => {
            groups[*number] = Some(range.clone());
            assign(scanner, inner, range, groups)
        }
        Kind::Sequence(parts) => {
            let last_with_groups = parts.iter().rposition(|part| part.traits.has_groups);
            let mut start = range.start;
            for (index, part) in parts[..=last_with_groups.unwrap_or(0)].iter().enumerate() {
                let mut end = range.end;
                if let Some(next) = parts.get(index + 1) {
                    let left = Piece::once(&part.span);
                    let right = Piece::once(&(next.span.start..node.span.end));
                    let is_shortest = part.traits.prefers_shortest();
                    end = boundary(scanner, &left, &right, start..end, is_shortest)?;
                }
                assign(scanner, part, start..end, groups)?;
                start = end;
            }
            Ok(())
        }
        Kind::Alternatives(branches) => {
            for branch in branches {
                if matches_exactly(scanner, branch, &range)? {
                    return assign(scanner, branch, range, groups);
                }
            }
            Err(no_division())
        }
        Kind::Repeat(atom, quantifier) => {
            match last_round(scanner, node, atom, *quantifier, range)? {
                Some(round) => assign(scanner, atom, round, groups),
                None => Ok(()),
            }
        }
    }
}

fn no_division() -> Error {
    Error::internal("the parts of a regular expression do not cover its match")
}

fn matches_exactly(scanner: &mut Scanner<'_>, node: &Node, range: &Range<usize>) -> Result<bool> {
    let piece = Piece::once(&node.span);
    let end = scanner.end(&piece, range.clone(), true, |end| end == range.end)?;
    Ok(end.is_some())
}

/// Where `left` ends and `right` begins. Together they match exactly `range`.
fn boundary(
    scanner: &mut Scanner<'_>,
    left: &Piece,
    right: &Piece,
    range: Range<usize>,
    is_shortest: bool,
) -> Result<usize> {
    let ends = Positions::find(scanner, left, Direction::Forward, range.clone())?;
    let (lowest, highest) = ends.bounds.ok_or_else(no_division)?;
    if lowest == highest {
        return Ok(lowest);
    }
    let mut chosen = None;
    scanner.scan(
        right,
        Direction::Backward,
        lowest..range.end,
        &mut |start| {
            if ends.contains(start) {
                chosen = Some(start);
                if !is_shortest {
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        },
    )?;
    chosen.ok_or_else(no_division)
}

/// The text of the last repetition of `atom`, which alone sets groups. None if there is none.
fn last_round(
    scanner: &mut Scanner<'_>,
    repeat: &Node,
    atom: &Node,
    quantifier: Quantifier,
    range: Range<usize>,
) -> Result<Option<Range<usize>>> {
    let Quantifier { min, max, .. } = quantifier;
    if min == 0 && range.is_empty() {
        let has_round = !atom.traits.prefers_shortest() && matches_exactly(scanner, atom, &range)?;
        return Ok(has_round.then_some(range));
    }
    if max == Some(1) {
        return Ok(Some(range));
    }
    let start = if min == 0 {
        last_optional_round(scanner, atom, max, &range)?
    } else {
        // All earlier rounds choose together, so the last one may be empty.
        let earlier = Piece {
            span: atom.span.clone(),
            min: min - 1,
            max: max.map(|max| max - 1),
        };
        let last = Piece::once(&atom.span);
        let is_shortest = repeat.traits.prefers_shortest();
        boundary(scanner, &earlier, &last, range.clone(), is_shortest)?
    };
    Ok(Some(start..range.end))
}

/// Where the last of at most `max` rounds begins. Each round in turn takes some text, by the
/// preference of the atom and not of its quantifier.
fn last_optional_round(
    scanner: &mut Scanner<'_>,
    atom: &Node,
    max: Option<u32>,
    range: &Range<usize>,
) -> Result<usize> {
    let round = Piece::once(&atom.span);
    let is_shortest = atom.traits.prefers_shortest();
    let later_starts = |scanner: &mut Scanner<'_>, max: Option<u32>| {
        let span = atom.span.clone();
        let later = Piece { span, min: 0, max };
        Positions::find(scanner, &later, Direction::Backward, range.clone())
    };
    let round_end = |scanner: &mut Scanner<'_>, start: usize, later: &Positions| {
        let accepts = |end| end > start && later.contains(end);
        let end = scanner.end(&round, start..range.end, is_shortest, accepts)?;
        end.ok_or_else(no_division)
    };
    // The bound rarely matters, and obeying it takes an automaton for each round.
    let later = later_starts(scanner, None)?;
    let mut start = range.start;
    for _ in 0..max.unwrap_or(u32::MAX) {
        match round_end(scanner, start, &later)? {
            end if end == range.end => return Ok(start),
            end => start = end,
        }
    }
    start = range.start;
    for remaining in (1..max.unwrap_or(0)).rev() {
        let later = later_starts(scanner, Some(remaining))?;
        match round_end(scanner, start, &later)? {
            end if end == range.end => break,
            end => start = end,
        }
    }
    Ok(start)
}

/// The positions that one scan has visited.
struct Positions {
    /// Where the scan began.
    origin: usize,
    /// One bit for each distance from the origin. Most scans need only the first word.
    near: u64,
    far: Vec<u64>,
    /// The lowest and the highest position.
    bounds: Option<(usize, usize)>,
}

impl Positions {
    fn find(
        scanner: &mut Scanner<'_>,
        piece: &Piece,
        direction: Direction,
        range: Range<usize>,
    ) -> Result<Self> {
        let mut found = Self {
            origin: match direction {
                Direction::Forward => range.start,
                Direction::Backward => range.end,
            },
            near: 0,
            far: Vec::new(),
            bounds: None,
        };
        scanner.scan(piece, direction, range, &mut |position| {
            found.insert(position);
            ControlFlow::Continue(())
        })?;
        Ok(found)
    }

    fn insert(&mut self, position: usize) {
        let distance = position.abs_diff(self.origin);
        let word = match (distance / 64).checked_sub(1) {
            None => &mut self.near,
            Some(index) => {
                if index >= self.far.len() {
                    self.far.resize(index + 1, 0);
                }
                &mut self.far[index]
            }
        };
        *word |= 1 << (distance % 64);
        let (lowest, highest) = self.bounds.unwrap_or((position, position));
        self.bounds = Some((lowest.min(position), highest.max(position)));
    }

    /// `position` must lie in the scanned range.
    fn contains(&self, position: usize) -> bool {
        let distance = position.abs_diff(self.origin);
        let word = match (distance / 64).checked_sub(1) {
            None => self.near,
            Some(index) => self.far.get(index).copied().unwrap_or(0),
        };
        word & (1 << (distance % 64)) != 0
    }
}
