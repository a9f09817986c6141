//! The members of a line of JSON Lines. Numbers and nested values keep their text, so no digit is
//! lost and no depth of nesting needs recursion.

use std::borrow::Cow;
use std::fmt;

use anyhow::Result;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::lines::Line;
use crate::file_tables::description::COLUMNS_MAX;
use crate::file_tables::values::{Cell, Origin};
use crate::file_tables::{bad_file, excerpt};

#[derive(serde::Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

pub struct Member<'a> {
    pub key: Cow<'a, str>,
    text: Cow<'a, str>,
    origin: Origin,
}

impl Member<'_> {
    pub fn cell(&self) -> Cell<'_> {
        Cell {
            text: &self.text,
            origin: self.origin,
        }
    }
}

struct Object<'a>(Vec<Member<'a>>);

impl<'a> Deserialize<'a> for Object<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Object(Vec::new()))
    }
}

impl<'a> Visitor<'a> for Object<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some((Text(key), raw)) = map.next_entry::<Text<'a>, &'a RawValue>()? {
            if self.0.len() == COLUMNS_MAX {
                return Err(M::Error::custom(format!("more than {COLUMNS_MAX} keys")));
            }
            let (text, origin) = match raw.get() {
                string if string.starts_with('"') => {
                    let Text(text) = serde_json::from_str(string).map_err(M::Error::custom)?;
                    (text, Origin::JsonString)
                }
                other => (other.into(), Origin::JsonLiteral),
            };
            self.0.push(Member { key, text, origin });
        }
        Ok(self)
    }
}

/// The members in their order, or `None` for a blank line.
pub fn members(line: &Line) -> Result<Option<Vec<Member<'_>>>> {
    let text = line.text.trim();
    let (cause, hint) = match text.chars().next() {
        None => return Ok(None),
        Some('[') => (
            "it starts an array".to_owned(),
            "`jq -c '.[]'` turns an array of objects into JSON Lines",
        ),
        Some('{') => match serde_json::from_str(text) {
            Ok(Object(members)) => return Ok(Some(members)),
            Err(error) => (
                error.to_string().replace("line 1 column", "byte"),
                "JSON has no NaN, Infinity, comments or final commas; `jq -c .` puts each object on one line",
            ),
        },
        Some(_) => (
            "it does not start with {".to_owned(),
            "remove the line, or pass another --format",
        ),
    };
    Err(bad_file(
        format!(
            "line {}: {} is not a JSON object: {cause}",
            line.number,
            excerpt(text)
        ),
        hint,
    ))
}
