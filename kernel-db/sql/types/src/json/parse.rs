//! Validates and parses JSON text.

use jiter::{Jiter, JiterError, JiterErrorType, JsonErrorType, Peek};

use super::{Node, check_depth, number};
use crate::size::check_size;
use kernel_base::error::{Error, Result};
use kernel_base::meter;

const NODES_PER_RESERVATION: usize = 1 << 15;
/// The memory of a small array or object.
const NODE_BYTES: usize = 256;

/// Checks the input of the type `json`.
pub fn validate(text: &str) -> Result<()> {
    let check = |text: &str| {
        let mut jiter = Jiter::new(text.as_bytes());
        let peek = jiter.peek().map_err(invalid)?;
        skip(&mut jiter, peek, 0)?;
        jiter.finish().map_err(invalid)
    };
    // `json` accepts unpaired surrogates and the parser does not, so they are masked for it.
    check(text).or_else(|_| check(&text.replace("\\ud", "\\u0").replace("\\uD", "\\u0")))
}

/// Converts the input of the type `jsonb` to its canonical text.
pub fn canonical(text: &str) -> Result<String> {
    let (mut parser, mut out) = (Parser::new(text), String::new());
    let peek = parser.jiter.peek().map_err(invalid)?;
    parser.copy(peek, 0, &mut out)?;
    parser.jiter.finish().map_err(invalid)?;
    Ok(out)
}

fn invalid(error: JiterError) -> Error {
    if error.error_type == JiterErrorType::JsonError(JsonErrorType::NumberOutOfRange) {
        return number::overflow();
    }
    Error::new(
        sqlstate::INVALID_TEXT_REPRESENTATION,
        "invalid input syntax for type json",
    )
    .detail(format!(
        "At byte {}: {}.",
        error.index + 1,
        error.error_type
    ))
}

fn skip(jiter: &mut Jiter<'_>, peek: Peek, depth: usize) -> Result<()> {
    match peek {
        Peek::Array => {
            check_depth(depth + 1)?;
            let mut next = jiter.known_array().map_err(invalid)?;
            while let Some(peek) = next {
                skip(jiter, peek, depth + 1)?;
                next = jiter.array_step().map_err(invalid)?;
            }
            Ok(())
        }
        Peek::Object => {
            check_depth(depth + 1)?;
            let mut more = jiter.next_object_bytes().map_err(invalid)?.is_some();
            while more {
                let peek = jiter.peek().map_err(invalid)?;
                skip(jiter, peek, depth + 1)?;
                more = jiter.next_key_bytes().map_err(invalid)?.is_some();
            }
            Ok(())
        }
        _ => jiter.known_skip(peek).map_err(invalid),
    }
}

/// A decoded string as SQL text, which cannot hold U+0000.
fn string(decoded: &str) -> Result<String> {
    if decoded.contains('\0') {
        return Err(Error::new(
            sqlstate::UNTRANSLATABLE_CHARACTER,
            "unsupported Unicode escape sequence",
        )
        .detail("\\u0000 cannot be converted to text."));
    }
    Ok(decoded.to_string())
}

/// Decodes a JSON string with its quotes.
pub(super) fn unescape(quoted: &str) -> Result<String> {
    string(Jiter::new(quoted.as_bytes()).next_str().map_err(invalid)?)
}

struct Parser<'a> {
    jiter: Jiter<'a>,
    /// The length of all numbers so far. An exponent makes a short text long.
    number_bytes: usize,
    /// The nodes so far.
    nodes: usize,
}

impl Node {
    pub fn parse(text: &str) -> Result<Self> {
        let mut parser = Parser::new(text);
        let peek = parser.jiter.peek().map_err(invalid)?;
        let node = parser.value(peek, 0)?;
        parser.jiter.finish().map_err(invalid)?;
        Ok(node)
    }
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Self {
        Self {
            jiter: Jiter::new(text.as_bytes()),
            number_bytes: 0,
            nodes: 0,
        }
    }

    /// Appends a value's canonical text. Only an object needs a tree, which sorts its keys.
    fn copy(&mut self, peek: Peek, depth: usize, out: &mut String) -> Result<()> {
        if peek != Peek::Array {
            return self.value(peek, depth)?.write(out, depth, false);
        }
        check_depth(depth + 1)?;
        out.push('[');
        let mut next = self.jiter.known_array().map_err(invalid)?;
        while let Some(peek) = next {
            self.copy(peek, depth + 1, out)?;
            next = self.jiter.array_step().map_err(invalid)?;
            out.extend(next.map(|_| ", "));
        }
        out.push(']');
        check_size(out.len())
    }

    fn value(&mut self, peek: Peek, depth: usize) -> Result<Node> {
        self.nodes += 1;
        if self.nodes.is_multiple_of(NODES_PER_RESERVATION) {
            meter::reserve(NODES_PER_RESERVATION * NODE_BYTES)?;
        }
        match peek {
            Peek::Array => self.array(depth + 1),
            Peek::Object => self.object(depth + 1),
            _ => self.scalar(peek),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Node> {
        check_depth(depth)?;
        let mut items = Vec::new();
        let mut next = self.jiter.known_array().map_err(invalid)?;
        while let Some(peek) = next {
            if items.len() == items.capacity() {
                meter::reserve_large(2 * size_of_val(&items[..]))?;
            }
            items.push(self.value(peek, depth)?);
            next = self.jiter.array_step().map_err(invalid)?;
        }
        Ok(Node::Array(items))
    }

    fn object(&mut self, depth: usize) -> Result<Node> {
        check_depth(depth)?;
        let mut members = Vec::new();
        let mut next = self.jiter.known_object().map_err(invalid)?.map(string);
        while let Some(key) = next {
            let peek = self.jiter.peek().map_err(invalid)?;
            members.push((key?, self.value(peek, depth)?));
            next = self.jiter.next_key().map_err(invalid)?.map(string);
        }
        Ok(Node::object(members))
    }

    fn scalar(&mut self, peek: Peek) -> Result<Node> {
        match peek {
            Peek::Null => self
                .jiter
                .known_null()
                .map(|()| Node::Null)
                .map_err(invalid),
            Peek::True | Peek::False => {
                self.jiter.known_bool(peek).map(Node::Bool).map_err(invalid)
            }
            Peek::String => string(self.jiter.known_str().map_err(invalid)?).map(Node::String),
            _ => {
                let digits = self.jiter.known_number_bytes(peek).map_err(invalid)?;
                let number = number::canonical(&String::from_utf8_lossy(digits))?;
                self.number_bytes += number.len();
                check_size(self.number_bytes)?;
                Ok(Node::Number(number))
            }
        }
    }
}
