//! The tokens of a text, as PostgreSQL divides it.

use crate::lexer;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// A keyword, or a name without quotes.
    Word,
    Quoted,
    String,
    /// `B'01'` or `X'1f'`.
    Bits,
    Integer,
    /// A number that is no `integer`.
    Decimal,
    Parameter,
    /// An operator that has no other use in the grammar.
    Operator,
    Symbol,
}

impl Class {
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "word" => Self::Word,
            "quoted" => Self::Quoted,
            "string" => Self::String,
            "bits" => Self::Bits,
            "integer" => Self::Integer,
            "decimal" => Self::Decimal,
            "parameter" => Self::Parameter,
            "operator" => Self::Operator,
            _ => return None,
        })
    }
}

pub(super) struct Token {
    pub class: Class,
    /// A word in upper case, or a symbol. It is empty for the other classes.
    pub text: String,
}

const OPERATOR_BYTES: &[u8] = b"+-*/<>=~!@#%^&|`?";
const OPERATOR_BYTES_MAX: usize = 63;
const SYMBOLS: [&str; 14] = [
    "+", "-", "*", "/", "%", "^", "<", ">", "=", "<=", ">=", "<>", "!=", "=>",
];

/// None if a token is malformed, or if there are more than `limit`.
pub(super) fn scan(text: &str, limit: usize) -> Option<Vec<Token>> {
    let (mut tokens, mut at, mut last_end) = (Vec::<Token>::new(), 0, 0);
    while at < text.len() && tokens.len() <= limit {
        if let Some(end) = lexer::blank(text, at) {
            at = end;
            continue;
        }
        let (rest, gap) = (&text[at..], &text[last_end..at]);
        let (class, length) = first(rest)?;
        let follows_string = tokens
            .last()
            .is_some_and(|last| matches!(last.class, Class::String | Class::Bits));
        let continues =
            follows_string && rest.starts_with('\'') && gap.contains('\n') && !gap.contains("/*");
        if !continues {
            let text = match class {
                Class::Word | Class::Symbol => rest[..length].to_ascii_uppercase(),
                _ => String::new(),
            };
            tokens.push(Token { class, text });
        }
        at += length;
        last_end = at;
    }
    (tokens.len() <= limit).then_some(tokens)
}

/// The class and the length of the token that `text` begins with.
fn first(text: &str) -> Option<(Class, usize)> {
    let bytes = text.as_bytes();
    Some(match bytes {
        [b'/', b'*', ..] => return None,
        [b'\'', ..] => (Class::String, lexer::quoted(bytes, false)?),
        [b'"', ..] => (
            Class::Quoted,
            lexer::quoted(bytes, false).filter(|n| *n > 2)?,
        ),
        [b'e' | b'E', b'\'', ..] => (Class::String, 1 + lexer::quoted(&bytes[1..], true)?),
        [b'b' | b'B' | b'x' | b'X', b'\'', ..] => {
            (Class::Bits, 1 + lexer::quoted(&bytes[1..], false)?)
        }
        [b'u' | b'U', b'&', b'\'' | b'"', ..] | [b':', b':' | b'=', ..] | [b'.', b'.', ..] => {
            (Class::Symbol, 2)
        }
        [b'$', b'0'..=b'9', ..] => (Class::Parameter, 1 + number(&text[1..])?.1),
        [b'$', ..] => (
            Class::String,
            lexer::dollar_quoted(bytes, lexer::dollar_tag(bytes)?)?,
        ),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => number(text)?,
        _ if lexer::word(bytes[0]) => (Class::Word, lexer::token(text, 0)),
        _ if OPERATOR_BYTES.contains(&bytes[0]) => operator(text)?,
        _ => (Class::Symbol, 1),
    })
}

fn number(text: &str) -> Option<(Class, usize)> {
    let bytes = text.as_bytes();
    let digits = |at: usize| {
        at + bytes[at..]
            .iter()
            .take_while(|b| b.is_ascii_digit())
            .count()
    };
    let mut end = digits(0);
    if bytes.get(end) == Some(&b'.') {
        end = digits(end + 1);
    }
    if let [b'e' | b'E', b'0'..=b'9', ..] | [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] =
        bytes[end..]
    {
        end = digits(end + 2);
    }
    let class = text[..end]
        .parse::<i32>()
        .map_or(Class::Decimal, |_| Class::Integer);
    bytes
        .get(end)
        .is_none_or(|next| !lexer::word(*next))
        .then_some((class, end))
}

fn operator(text: &str) -> Option<(Class, usize)> {
    let length = (1..=OPERATOR_BYTES_MAX).find(|at| match &text.as_bytes()[*at..] {
        [] | [b'-', b'-', ..] | [b'/', b'*', ..] => true,
        [byte, ..] => !OPERATOR_BYTES.contains(byte),
    })?;
    let mut name = &text[..length];
    // In `a<-1`, the sign belongs to the operand.
    if name.chars().all(|c| "+-*/<>=".contains(c)) {
        name = &name[..name.trim_end_matches(['+', '-']).len().max(1)];
    }
    let class = if SYMBOLS.contains(&name) {
        Class::Symbol
    } else {
        Class::Operator
    };
    Some((class, name.len()))
}
