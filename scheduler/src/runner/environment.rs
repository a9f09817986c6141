//! The stored environment of a task. The tasks of an array share one, so a runner keeps the last.

use std::collections::BTreeMap;
use std::io;

pub type Variables = BTreeMap<String, String>;

/// The environment that was parsed last, with its text.
#[derive(Default)]
pub struct LastEnvironment(Option<(String, Variables)>);

impl LastEnvironment {
    /// Returns the variables of a JSON object.
    pub fn parse(&mut self, text: &str) -> io::Result<&Variables> {
        let parsed = match self.0.take().filter(|(last, _)| last == text) {
            Some(same) => same,
            None => (text.to_owned(), serde_json::from_str(text)?),
        };
        Ok(&self.0.insert(parsed).1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_never_gets_the_variables_of_an_earlier_one() {
        let mut last = LastEnvironment::default();
        for _ in 0..2 {
            assert_eq!(last.parse(r#"{"A": "1"}"#).unwrap()["A"], "1");
        }
        let other = last.parse(r#"{"B": "2"}"#).unwrap();
        assert_eq!(Vec::from_iter(other.keys()), ["B"]);
        assert!(last.parse("{").is_err());
        assert!(last.parse("{}").unwrap().is_empty());
    }
}
