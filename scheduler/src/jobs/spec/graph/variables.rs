//! The table `env` of a graph file. A value without quotes keeps its spelling, so that the
//! version 3.10 does not become 3.1.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;

pub type Json = Box<RawValue>;
pub type Toml = toml::Spanned<toml::Value>;

/// A value that knows how its file spells it.
pub trait Spelt {
    /// `None` for a list, a table and null.
    fn text(&self, file: &str) -> Option<String>;
}

impl Spelt for Json {
    fn text(&self, _: &str) -> Option<String> {
        let spelling = self.get();
        if spelling.starts_with('"') {
            return serde_json::from_str(spelling).ok();
        }
        let is_plain = spelling != "null" && !spelling.starts_with(['[', '{']);
        is_plain.then(|| spelling.into())
    }
}

impl Spelt for Toml {
    fn text(&self, file: &str) -> Option<String> {
        match self.get_ref() {
            toml::Value::String(text) => Some(text.clone()),
            toml::Value::Array(_) | toml::Value::Table(_) => None,
            _ => file.get(self.span()).map(Into::into),
        }
    }
}

pub struct Variables<V>(BTreeMap<String, V>);

impl<V: Spelt> Variables<V> {
    /// `file` is the text that they were read from.
    pub fn read(&self, file: &str) -> Result<BTreeMap<String, String>, String> {
        let read = |(name, value): (&String, &V)| {
            let is_name = !name.is_empty() && !name.contains('=');
            match value.text(file).filter(|_| is_name) {
                Some(text) => Ok((name.clone(), text)),
                None => Err(format!(
                    "env: \"{name}\" must be a name with a string, a number or a boolean"
                )),
            }
        };
        self.0.iter().map(read).collect()
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for Variables<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(BTreeMap::new()))
    }
}

impl<'de, V: Deserialize<'de>> Visitor<'de> for Variables<V> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a table of variables")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut table: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = table.next_entry::<String, V>()? {
            match self.0.entry(name) {
                Entry::Vacant(entry) => entry.insert(value),
                Entry::Occupied(entry) => {
                    let name = entry.key();
                    return Err(A::Error::custom(format!("env has \"{name}\" twice")));
                }
            };
        }
        Ok(self)
    }
}
