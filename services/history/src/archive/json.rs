//! The keys and row images of events: flat JSON objects. Values stay as text, so that a number keeps
//! all of its digits.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::value::RawValue;

#[derive(Default)]
pub struct Fields<'a>(BTreeMap<String, &'a RawValue>);

impl<'a> Fields<'a> {
    /// Without fields, unless `text` is an object.
    pub fn parse(text: Option<&'a str>) -> Self {
        let fields = text.and_then(|text| serde_json::from_str(text).ok());
        Self(fields.unwrap_or_default())
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// As the operator `->>`.
    pub fn get(&self, name: &str) -> Option<Cow<'a, str>> {
        let value: &'a RawValue = self.0.get(name)?;
        match value.get() {
            "null" => None,
            plain if !plain.starts_with('"') => Some(plain.into()),
            quoted if !quoted.contains('\\') => Some(quoted[1..quoted.len() - 1].into()),
            escaped => serde_json::from_str(escaped).ok().map(Cow::Owned),
        }
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.get(name)?.parse().ok()
    }

    pub fn is(&self, name: &str, value: &str) -> bool {
        self.get(name).is_some_and(|own| own == value)
    }

    pub fn any_is(&self, value: &str) -> bool {
        self.0.keys().any(|name| self.is(name, value))
    }

    pub fn contains(&self, part: &Fields) -> bool {
        part.0.keys().all(|name| self.get(name) == part.get(name))
    }

    /// The object as jsonb prints it, with null in each field that is not kept.
    pub fn blanked(&self, is_kept: impl Fn(&str) -> bool) -> String {
        let mut fields: Vec<_> = self.0.iter().collect();
        fields.sort_by_key(|(name, _)| name.len());
        let pairs = fields.into_iter().map(|(name, value)| {
            let value = if is_kept(name) { value.get() } else { "null" };
            format!("{}: {value}", serde_json::Value::from(name.as_str()))
        });
        format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
    }
}
