//! `tsquery`: a tree of lexemes and operators.
//!
//! The stored form is PostgreSQL's binary format: the number of nodes, and then each operator before
//! its right and its left operand.

use std::borrow::Cow;

use bytes::{BufMut, BytesMut};
use kernel_base::error::{Error, Result};

use super::query_text::{Part, parse_query};
use super::words::{checksum, malformed, take, take_lexeme};
use super::{POSITION_MAX, QUERY_NODES_MAX};
use crate::DataType;
use crate::packed::Format;

const LEXEME: u8 = 1;
const NOT: [u8; 2] = [2, 1];
const AND: [u8; 2] = [2, 2];
const OR: [u8; 2] = [2, 3];
const PHRASE: [u8; 2] = [2, 4];

pub(super) const DISTANCE_MAX: u16 = POSITION_MAX + 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// `weights` has a bit for each weight that matches, from 1 for D to 8 for A. 0 matches all.
    Lexeme {
        text: String,
        is_prefix: bool,
        weights: u8,
    },
    Not(Box<Query>),
    And(Box<Query>, Box<Query>),
    Or(Box<Query>, Box<Query>),
    /// The right side starts so many positions after the end of the left side.
    Phrase(Box<Query>, u16, Box<Query>),
}

/// A borrowed [`Query::Lexeme`].
#[derive(Clone, Copy)]
pub struct Operand<'a> {
    pub text: &'a str,
    pub is_prefix: bool,
    pub weights: u8,
}

impl Operand<'_> {
    pub fn accepts(self, weight: u8) -> bool {
        self.weights == 0 || self.weights & (1 << weight) != 0
    }
}

/// 22023 unless a phrase can have this distance.
pub fn check_distance(distance: i64) -> Result<u16> {
    u16::try_from(distance)
        .ok()
        .filter(|own| *own <= DISTANCE_MAX)
        .ok_or_else(|| {
            Error::invalid_parameter(format!(
                "distance in phrase operator must be an integer value between zero and \
             {DISTANCE_MAX} inclusive"
            ))
        })
}

pub(super) fn check_nodes(nodes: usize) -> Result<usize> {
    if nodes <= QUERY_NODES_MAX {
        return Ok(nodes);
    }
    let message = format!("a tsquery has more than {QUERY_NODES_MAX} lexemes and operators");
    Err(Error::limit_exceeded(message).hint("search for fewer words at a time"))
}

impl Query {
    /// None for the empty query, which matches nothing, and for damaged bytes.
    pub fn decode(mut stored: &[u8]) -> Option<Query> {
        let mut nodes = check_nodes(u32::from_be_bytes(take(&mut stored)?) as usize).ok()?;
        let query = Self::read(&mut stored, &mut nodes)?;
        (nodes == 0 && stored.is_empty()).then_some(*query)
    }

    fn read(rest: &mut &[u8], nodes: &mut usize) -> Option<Box<Query>> {
        *nodes = nodes.checked_sub(1)?;
        Some(Box::new(match take(rest)? {
            [LEXEME, weights @ 0..16] => Self::Lexeme {
                weights,
                is_prefix: take(rest)? != [0],
                text: take_lexeme(rest)?.to_owned(),
            },
            NOT => Self::Not(Self::read(rest, nodes)?),
            tag => {
                let distance = if tag == PHRASE {
                    u16::from_be_bytes(take(rest)?)
                } else {
                    0
                };
                let (right, left) = (Self::read(rest, nodes)?, Self::read(rest, nodes)?);
                match tag {
                    AND => Self::And(left, right),
                    OR => Self::Or(left, right),
                    PHRASE if distance <= DISTANCE_MAX => Self::Phrase(left, distance, right),
                    _ => return None,
                }
            }
        }))
    }

    /// All nodes, in their stored order.
    pub fn nodes(&self) -> impl Iterator<Item = &Query> {
        let mut pending = vec![self];
        std::iter::from_fn(move || {
            let node = pending.pop()?;
            pending.extend(node.children());
            Some(node)
        })
    }

    fn children(&self) -> impl DoubleEndedIterator<Item = &Query> {
        let children = match self {
            Self::Lexeme { .. } => [None, None],
            Self::Not(inner) => [Some(&**inner), None],
            Self::And(left, right) | Self::Or(left, right) | Self::Phrase(left, _, right) => {
                [Some(&**left), Some(&**right)]
            }
        };
        children.into_iter().flatten()
    }

    /// The lexemes from right to left, with repetitions.
    pub fn operands(&self) -> impl Iterator<Item = Operand<'_>> {
        self.nodes().filter_map(|node| match *node {
            Self::Lexeme {
                ref text,
                is_prefix,
                weights,
            } => Some(Operand {
                text,
                is_prefix,
                weights,
            }),
            _ => None,
        })
    }

    fn tag(&self) -> [u8; 2] {
        match self {
            Self::Lexeme { weights, .. } => [LEXEME, *weights],
            Self::Not(_) => NOT,
            Self::And(..) => AND,
            Self::Or(..) => OR,
            Self::Phrase(..) => PHRASE,
        }
    }

    fn write_key(&self, key: &mut Vec<u8>) {
        if let Self::Lexeme { text, .. } = self {
            key.push(!LEXEME);
            // The checksum is signed, and descends.
            key.put_u32(checksum(text.as_bytes()) ^ (u32::MAX >> 1));
            key.put_slice(text.as_bytes());
            key.push(0);
            return;
        }
        key.extend(self.tag().map(|byte| !byte));
        for child in self.children().rev() {
            child.write_key(key);
        }
        if let Self::Phrase(_, distance, _) = self {
            key.put_u16(!distance);
        }
    }
}

pub(super) fn encode(query: Option<&Query>) -> Vec<u8> {
    let nodes: Vec<&Query> = query.into_iter().flat_map(Query::nodes).collect();
    let mut stored = (nodes.len() as u32).to_be_bytes().to_vec();
    for node in nodes {
        stored.extend(node.tag());
        match node {
            Query::Lexeme {
                text, is_prefix, ..
            } => {
                stored.push((*is_prefix).into());
                stored.put_slice(text.as_bytes());
                stored.push(0);
            }
            Query::Phrase(_, distance, _) => stored.put_u16(*distance),
            _ => {}
        }
    }
    stored
}

pub(crate) struct QueryFormat;

impl Format for QueryFormat {
    fn parse(&self, text: &str, _: DataType) -> Result<Vec<u8>> {
        Ok(encode(parse_query(text, &Part::lexeme)?.query()))
    }

    fn receive(&self, sent: &[u8], to: DataType) -> Result<Vec<u8>> {
        match Query::decode(sent) {
            None if sent != [0; 4] => Err(malformed(to)),
            query => Ok(encode(query.as_ref())),
        }
    }

    fn write_text(&self, stored: &[u8], _: DataType, out: &mut String) {
        if let Some(query) = Query::decode(stored) {
            query.write_text(out);
        }
    }

    fn send(&self, stored: &[u8], _: DataType, out: &mut BytesMut) {
        out.put_slice(stored);
    }

    /// Smaller queries come first. As in PostgreSQL, weights and prefix marks do not count.
    fn sort_key<'a>(&self, stored: &'a [u8]) -> Cow<'a, [u8]> {
        let mut key = Vec::new();
        if let Some(query) = Query::decode(stored) {
            key.put_u32(query.nodes().count() as u32);
            key.put_u32(query.operands().map(|own| own.text.len() as u32 + 1).sum());
            query.write_key(&mut key);
        }
        key.into()
    }
}
