//! Builds queries within their limits, and reads and writes their text form.

use std::fmt::Write;

use kernel_base::error::{Error, Result};

use super::query::{DISTANCE_MAX, Operand, Query, check_distance, check_nodes, encode};
use super::weight_of;
use super::words::{Cursor, check_lexeme, write_quoted};
use crate::{DataType, Value};

/// Levels of parentheses, negations and right operands. The text of every valid query has fewer.
const PENDING_MAX: usize = 2 * super::QUERY_NODES_MAX;

/// Whether a character ends a bare word of a query.
pub fn is_operator(c: char) -> bool {
    matches!(c, '!' | '&' | '|' | '(' | ')' | '<')
}

#[derive(Clone, Copy)]
pub enum Operator {
    Or,
    And,
    Phrase(u16),
}

const NOT_PRECEDENCE: u8 = 4;

impl Operator {
    fn precedence(self) -> u8 {
        match self {
            Self::Or => 1,
            Self::And => 2,
            Self::Phrase(_) => 3,
        }
    }
}

/// A query under construction. The default is the empty query, which also stands for a stop word.
#[derive(Default)]
pub struct Part {
    query: Option<Box<Query>>,
    nodes: usize,
    /// The positions of dropped stop words at each end, which an enclosing phrase must skip. For an
    /// empty query, both are its width.
    margins: (u16, u16),
}

impl Part {
    pub fn decode(stored: &[u8]) -> Self {
        let query = Query::decode(stored).map(Box::new);
        let nodes = query.as_ref().map_or(0, |own| own.nodes().count());
        Self {
            query,
            nodes,
            margins: (0, 0),
        }
    }

    pub fn lexeme(operand: Operand<'_>) -> Result<Self> {
        check_lexeme(operand.text.as_bytes())?;
        let query = Query::Lexeme {
            text: operand.text.to_owned(),
            is_prefix: operand.is_prefix,
            weights: operand.weights,
        };
        Ok(Self {
            query: Some(Box::new(query)),
            nodes: 1,
            margins: (0, 0),
        })
    }

    pub fn negate(mut self) -> Result<Self> {
        if let Some(query) = self.query {
            self.nodes = check_nodes(self.nodes + 1)?;
            self.query = Some(Box::new(Query::Not(query)));
        }
        Ok(self)
    }

    /// An empty side is dropped. 54000 if the result is too large.
    pub fn join(self, operator: Operator, right: Self) -> Result<Self> {
        let gap = match operator {
            Operator::Phrase(own) => {
                Some((self.margins.1 + own + right.margins.0).min(DISTANCE_MAX))
            }
            _ => None,
        };
        let mut nodes = self.nodes + right.nodes;
        let (before, after) = (self.margins.0, right.margins.1);
        let (query, margins) = match (self.query, right.query) {
            (None, None) => {
                let width = gap.unwrap_or(before.max(after));
                (None, (width, width))
            }
            (None, query) => (query, (gap.unwrap_or(right.margins.0), after)),
            (query, None) => (query, (before, gap.unwrap_or(self.margins.1))),
            (Some(left), Some(right)) => {
                nodes = check_nodes(nodes + 1)?;
                let (query, margins) = match (gap, operator) {
                    (Some(gap), _) => (Query::Phrase(left, gap, right), (before, after)),
                    (_, Operator::And) => (Query::And(left, right), (0, 0)),
                    _ => (Query::Or(left, right), (0, 0)),
                };
                (Some(Box::new(query)), margins)
            }
        };
        Ok(Self {
            query,
            nodes,
            margins,
        })
    }

    pub fn query(&self) -> Option<&Query> {
        self.query.as_deref()
    }

    pub fn value(&self) -> Value {
        Value::packed(DataType::Tsquery, encode(self.query()))
    }
}

/// What waits for the operand that is being read.
enum Pending {
    Parenthesis,
    Not,
    Left(Part, Operator),
}

/// Reads the text form of a query. `expand` gives the query that an operand stands for.
pub fn parse_query(text: &str, expand: &dyn Fn(Operand<'_>) -> Result<Part>) -> Result<Part> {
    let (mut cursor, mut pending) = (Cursor::new(text, DataType::Tsquery)?, Vec::new());
    while cursor.has_more() {
        if pending.len() > PENDING_MAX {
            let message = format!("a tsquery is nested more than {PENDING_MAX} levels deep");
            return Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message));
        } else if cursor.eat('(') {
            pending.push(Pending::Parenthesis);
            continue;
        } else if cursor.eat('!') {
            pending.push(Pending::Not);
            continue;
        }
        let mut part = operand(&mut cursor, expand)?;
        while cursor.has_more() && cursor.eat(')') {
            part = reduce(&mut pending, part, 0)?;
            pending.pop().ok_or_else(|| cursor.error())?;
        }
        if !cursor.has_more() {
            part = reduce(&mut pending, part, 0)?;
            return pending
                .is_empty()
                .then_some(part)
                .ok_or_else(|| cursor.error());
        }
        let operator = operator(&mut cursor)?;
        part = reduce(&mut pending, part, operator.precedence())?;
        pending.push(Pending::Left(part, operator));
    }
    let unfinished = || Error::syntax(format!("no operand in tsquery: \"{text}\""));
    pending
        .is_empty()
        .then(Part::default)
        .ok_or_else(unfinished)
}

/// Applies the pending operators of at least this precedence, back to the open parenthesis.
fn reduce(pending: &mut Vec<Pending>, mut part: Part, precedence: u8) -> Result<Part> {
    loop {
        part = match pending.pop() {
            Some(Pending::Not) => part.negate()?,
            Some(Pending::Left(left, own)) if own.precedence() >= precedence => {
                left.join(own, part)?
            }
            other => {
                pending.extend(other);
                return Ok(part);
            }
        };
    }
}

fn operand(cursor: &mut Cursor<'_>, expand: &dyn Fn(Operand<'_>) -> Result<Part>) -> Result<Part> {
    let text = cursor.word(|c| c == ':' || is_operator(c))?;
    let has_marks = cursor.eat(':');
    let marks = cursor.take_while(|c| has_marks && (c == '*' || weight_of(c).is_some()));
    expand(Operand {
        text: &text,
        is_prefix: marks.contains('*'),
        weights: marks
            .chars()
            .filter_map(weight_of)
            .fold(0, |all, own| all | (1 << own)),
    })
}

fn operator(cursor: &mut Cursor<'_>) -> Result<Operator> {
    if cursor.eat('&') {
        return Ok(Operator::And);
    } else if cursor.eat('|') {
        return Ok(Operator::Or);
    } else if cursor.eat('<') {
        let distance = if cursor.eat('-') {
            1
        } else {
            check_distance(cursor.number()?.into())?
        };
        if cursor.eat('>') {
            return Ok(Operator::Phrase(distance));
        }
    }
    Err(cursor.error())
}

impl Query {
    pub fn write_text(&self, out: &mut String) {
        self.write_within(0, out);
    }

    /// Adds parentheses if the query's operator has less than the precedence `outer`.
    fn write_within(&self, outer: u8, out: &mut String) {
        let (left, operator, right) = match self {
            Self::Lexeme {
                text,
                is_prefix,
                weights,
            } => {
                write_quoted(text, out);
                out.extend((*is_prefix || *weights != 0).then_some(':'));
                out.extend(is_prefix.then_some('*'));
                let letters = "ABCD"
                    .char_indices()
                    .filter(|(at, _)| weights & (8 >> at) != 0);
                return out.extend(letters.map(|own| own.1));
            }
            Self::Not(inner) => {
                out.push('!');
                return inner.write_within(NOT_PRECEDENCE, out);
            }
            Self::And(left, right) => (left, Operator::And, right),
            Self::Or(left, right) => (left, Operator::Or, right),
            Self::Phrase(left, distance, right) => (left, Operator::Phrase(*distance), right),
        };
        let own = operator.precedence();
        out.extend((own < outer).then_some("( "));
        left.write_within(own, out);
        let _ = match operator {
            Operator::And => out.write_str(" & "),
            Operator::Or => out.write_str(" | "),
            Operator::Phrase(1) => out.write_str(" <-> "),
            Operator::Phrase(distance) => write!(out, " <{distance}> "),
        };
        right.write_within(own + u8::from(matches!(self, Self::Phrase(..))), out);
        out.extend((own < outer).then_some(" )"));
    }
}
