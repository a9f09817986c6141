//! DECLARE, FETCH and MOVE.

use crate::words::{Words, end, syntax};
use kernel_base::error::Result;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declare {
    pub name: String,
    pub is_binary: bool,
    pub forward_only: bool,
    pub with_hold: bool,
    pub query: String,
    /// Characters of the statement before the query.
    pub offset: u32,
}

impl Declare {
    pub(super) fn parse(words: &mut Words<'_>) -> Result<Self> {
        let name = words.identifier()?;
        let (mut is_binary, mut forward_only) = (false, false);
        loop {
            let word = words.next().ok_or_else(end)?;
            match word.to_ascii_uppercase().as_str() {
                "CURSOR" => break,
                "BINARY" => is_binary = true,
                "NO" => forward_only = words.expect("SCROLL").map(|()| true)?,
                "SCROLL" | "INSENSITIVE" | "ASENSITIVE" => {}
                _ => return Err(syntax(word)),
            }
        }
        let with_hold = words.eat("WITH");
        if with_hold || words.eat("WITHOUT") {
            words.expect("HOLD")?;
        }
        words.expect("FOR")?;
        let first = words.peek().ok_or_else(end)?;
        let starts = ["SELECT", "VALUES", "TABLE", "WITH", "("];
        if !starts.iter().any(|word| first.eq_ignore_ascii_case(word)) {
            return Err(syntax(first));
        }
        let (query, offset) = words.rest()?;
        Ok(Self {
            name,
            is_binary,
            forward_only,
            with_hold,
            query,
            offset,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// So many rows; backward if negative.
    Rows(i64),
    /// The row of this number; counted from the end if negative.
    Absolute(i64),
    Relative(i64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    pub name: String,
    pub direction: Direction,
    pub is_move: bool,
}

impl Fetch {
    pub(super) fn parse(words: &mut Words<'_>, is_move: bool) -> Result<Self> {
        let mut ahead = *words;
        let word = ahead.upper().ok_or_else(end)?;
        let direction = match word.as_str() {
            // A keyword alone is the cursor's name.
            _ if ahead.peek().is_none() => None,
            "NEXT" => Some(Direction::Rows(1)),
            "PRIOR" => Some(Direction::Rows(-1)),
            "FIRST" => Some(Direction::Absolute(1)),
            "LAST" => Some(Direction::Absolute(-1)),
            "ABSOLUTE" => Some(Direction::Absolute(number(&mut ahead)?)),
            "RELATIVE" => Some(Direction::Relative(number(&mut ahead)?)),
            "FORWARD" => Some(Direction::Rows(count(&mut ahead)?)),
            "BACKWARD" => Some(Direction::Rows(-count(&mut ahead)?)),
            _ => None,
        };
        let direction = match direction {
            Some(direction) => {
                *words = ahead;
                direction
            }
            None => Direction::Rows(count(words)?),
        };
        let _ = words.eat("FROM") || words.eat("IN");
        Ok(Self {
            name: words.identifier()?,
            direction,
            is_move,
        })
    }
}

/// ALL, a number, or nothing for one row.
fn count(words: &mut Words<'_>) -> Result<i64> {
    if words.eat("ALL") {
        return Ok(i64::MAX);
    }
    let is_number = |word: &str| word.starts_with(|c: char| c.is_ascii_digit() || "+-".contains(c));
    match words.peek().is_some_and(is_number) {
        true => number(words),
        false => Ok(1),
    }
}

fn number(words: &mut Words<'_>) -> Result<i64> {
    let is_negative = !words.eat("+") && words.eat("-");
    let word = words.next().ok_or_else(end)?;
    let number: i64 = word.parse().map_err(|_| syntax(word))?;
    Ok(if is_negative { -number } else { number })
}
