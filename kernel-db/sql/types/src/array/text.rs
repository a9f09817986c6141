//! The text format of arrays (`array_in` and `array_out`): `{1,"a b",NULL}`, `{{1,2},{3,4}}` and
//! `[0:1]={1,2}`.

use std::fmt::Write;

use super::{DIMENSIONS_MAX, Dimension, ELEMENTS_MAX, too_many_dimensions, too_many_elements};
use crate::{DataType, Value, text};
use kernel_base::error::{Error, Result};

pub(crate) fn write_text(array: &Value, out: &mut String) {
    let Value::Array { items, shape, .. } = array else {
        return;
    };
    if shape.as_ref().is_some_and(|shape| shape.is_vector) {
        let words: Vec<String> = items.iter().filter_map(text::to_text).collect();
        return out.push_str(&words.join(" "));
    }
    let dimensions = super::dimensions(array);
    if dimensions.iter().any(|dimension| dimension.lower != 1) {
        for dimension in &dimensions {
            // Writing to a String cannot fail.
            let _ = write!(out, "[{}:{}]", dimension.lower, dimension.upper());
        }
        out.push('=');
    }
    write_level(items, &dimensions, out);
}

fn write_level(items: &[Value], dimensions: &[Dimension], out: &mut String) {
    out.push('{');
    if let ([outer, inner @ ..], false) = (dimensions, items.is_empty()) {
        for (index, part) in items
            .chunks(items.len() / outer.length as usize)
            .enumerate()
        {
            if index > 0 {
                out.push(',');
            }
            match inner {
                [] => write_item(&part[0], out),
                _ => write_level(part, inner, out),
            }
        }
    }
    out.push('}');
}

fn write_item(item: &Value, out: &mut String) {
    let Some(shown) = text::to_text(item) else {
        return out.push_str("NULL");
    };
    let special = |c: char| matches!(c, '"' | '\\' | '{' | '}' | ',') || is_blank(c);
    if !shown.is_empty() && !shown.eq_ignore_ascii_case("null") && !shown.contains(special) {
        return out.push_str(&shown);
    }
    out.push('"');
    for c in shown.chars() {
        if matches!(c, '"' | '\\') {
            out.push('\\');
        }
        out.push(c);
    }
    out.push('"');
}

fn is_blank(c: char) -> bool {
    c.is_ascii_whitespace() || c == '\x0b'
}

/// The element type of an array that is read without a catalogue. It differs from the wanted type
/// until a cast has resolved the elements.
pub(super) fn unresolved(element: DataType) -> DataType {
    if element.needs_catalog() {
        DataType::Unknown
    } else {
        element
    }
}

pub(crate) fn parse(text: &str, to: DataType) -> Result<Value> {
    let element = to.scalar();
    parse_with(text, unresolved(element), &|item| element.parse(item))
}

pub(crate) fn parse_vector(text: &str, to: DataType) -> Result<Value> {
    let items = text.split_ascii_whitespace().take(ELEMENTS_MAX + 1);
    let items = items.map(|item| to.scalar().parse(item));
    super::vector(to.scalar(), items.collect::<Result<_>>()?)
}

/// Reads an array of `element`, whose elements `one` reads.
pub(crate) fn parse_with(
    text: &str,
    element: DataType,
    one: &dyn Fn(&str) -> Result<Value>,
) -> Result<Value> {
    let mut parser = Parser {
        text,
        rest: text,
        one,
        items: Vec::new(),
    };
    let declared = parser.bounds()?;
    let lengths = parser.level(1)?;
    if !parser.rest.trim_start_matches(is_blank).is_empty() {
        return Err(parser.malformed("Junk after closing right brace."));
    }
    let dimensions = match declared {
        _ if parser.items.is_empty() && declared.is_empty() => Vec::new(),
        _ if declared.is_empty() => lengths.into_iter().map(Dimension::of).collect(),
        _ if declared.iter().map(|d| d.length as usize).eq(lengths) => declared,
        _ => {
            return Err(parser.malformed("Specified array dimensions do not match array contents."));
        }
    };
    super::shaped(element, parser.items, dimensions)
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    one: &'a dyn Fn(&str) -> Result<Value>,
    items: Vec<Value>,
}

impl Parser<'_> {
    fn malformed(&self, detail: &str) -> Error {
        Error::new(
            sqlstate::INVALID_TEXT_REPRESENTATION,
            format!("malformed array literal: \"{}\"", self.text),
        )
        .detail(detail)
    }

    fn unexpected(&self) -> Error {
        match self.rest.chars().next() {
            Some(c) => self.malformed(&format!("Unexpected \"{c}\" character.")),
            None => self.malformed("Unexpected end of input."),
        }
    }

    /// Skips blanks, and then `wanted` if it comes next.
    fn eat(&mut self, wanted: char) -> bool {
        self.rest = self.rest.trim_start_matches(is_blank);
        let after = self.rest.strip_prefix(wanted);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }

    /// The optional `[1:2][0:3]=`.
    fn bounds(&mut self) -> Result<Vec<Dimension>> {
        let mut dimensions = Vec::new();
        while self.eat('[') {
            let (inside, rest) = self.rest.split_once(']').ok_or_else(|| self.unexpected())?;
            let (lower, upper) = inside.split_once(':').unwrap_or(("1", inside));
            let (Ok(lower), Ok(upper)) = (lower.parse::<i32>(), upper.parse::<i32>()) else {
                return Err(self.malformed("Missing array dimension value."));
            };
            if upper < lower {
                return Err(Error::new(
                    sqlstate::ARRAY_SUBSCRIPT_ERROR,
                    "upper bound cannot be less than lower bound",
                ));
            }
            let length = upper.saturating_sub(lower).saturating_add(1);
            dimensions.push(Dimension { length, lower });
            super::count(&dimensions)?;
            self.rest = rest;
        }
        if !dimensions.is_empty() && !self.eat('=') {
            return Err(self.malformed("Missing \"=\" after array dimensions."));
        }
        Ok(dimensions)
    }

    /// Reads one pair of braces. Returns the lengths of its dimensions.
    fn level(&mut self, depth: usize) -> Result<Vec<usize>> {
        if depth > DIMENSIONS_MAX {
            return Err(too_many_dimensions(depth));
        }
        if !self.eat('{') {
            return Err(
                self.malformed("Array value must start with \"{\" or dimension information.")
            );
        }
        if depth == 1 && self.eat('}') {
            return Ok(vec![0]);
        }
        let (mut count, mut inner) = (0, None);
        loop {
            self.rest = self.rest.trim_start_matches(is_blank);
            let lengths = match self.rest.starts_with('{') {
                true => self.level(depth + 1)?,
                false => self.item().map(|()| Vec::new())?,
            };
            if *inner.get_or_insert_with(|| lengths.clone()) != lengths {
                return Err(self.malformed(
                    "Multidimensional arrays must have sub-arrays with matching dimensions.",
                ));
            }
            count += 1;
            if self.eat('}') {
                return Ok([vec![count], lengths].concat());
            }
            if !self.eat(',') {
                return Err(self.unexpected());
            }
        }
    }

    fn item(&mut self) -> Result<()> {
        if self.items.len() >= ELEMENTS_MAX {
            return Err(too_many_elements());
        }
        let quoted = self.eat('"');
        // An unquoted element ends with its last character that is escaped or not blank.
        let (mut item, mut kept, mut escaped) = (String::new(), 0, false);
        loop {
            let mut chars = self.rest.chars();
            match (chars.next(), quoted) {
                (Some('"'), true) => break self.rest = chars.as_str(),
                (Some(',' | '}'), false) if !item.is_empty() => break item.truncate(kept),
                (None, _) | (Some(',' | '}' | '{' | '"'), false) => return Err(self.unexpected()),
                (Some('\\'), _) => {
                    item.extend(chars.next());
                    (kept, escaped) = (item.len(), true);
                }
                (Some(c), _) => {
                    item.push(c);
                    kept = if is_blank(c) { kept } else { item.len() };
                }
            }
            self.rest = chars.as_str();
        }
        let is_null = !quoted && !escaped && item.eq_ignore_ascii_case("null");
        self.items.push(if is_null {
            Value::Null
        } else {
            (self.one)(&item)?
        });
        Ok(())
    }
}
