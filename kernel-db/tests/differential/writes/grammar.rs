//! Expands a grammar of SQL scripts with a seed. The head of `grammar.txt` describes the format.

use std::collections::{HashMap, HashSet};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

pub struct Grammar(HashMap<String, Rule>);

struct Rule {
    /// It is expanded once for a script, and every use gets the same text.
    is_fixed: bool,
    choices: Vec<Choice>,
}

struct Choice {
    /// The words between the brackets.
    marks: Vec<String>,
    text: String,
}

impl Choice {
    fn parse(line: &str) -> Self {
        let marked = line.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let (marks, text) = marked.unwrap_or(("", line));
        Self {
            marks: marks.split_whitespace().map(str::to_owned).collect(),
            text: text.trim().to_owned(),
        }
    }

    fn marked(&self, sign: char) -> impl Iterator<Item = &str> {
        self.marks
            .iter()
            .filter_map(move |mark| mark.strip_prefix(sign))
    }

    /// 0 if the flags rule it out.
    fn weight(&self, flags: &HashSet<&str>) -> u32 {
        let is_allowed = self.marked('?').all(|flag| flags.contains(flag))
            && !self.marked('!').any(|flag| flags.contains(flag));
        let weight = self.marks.iter().find_map(|mark| mark.parse::<u32>().ok());
        weight.unwrap_or(1) * u32::from(is_allowed)
    }
}

impl Grammar {
    pub fn parse(text: &str) -> Self {
        let mut rules: Vec<(String, Rule)> = Vec::new();
        for line in text.lines() {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if !line.starts_with(['|', ' ']) {
                let (name, sign) = line.split_once(' ').expect("`name =` or `name :=`");
                let (is_fixed, choices) = (sign == ":=", Vec::new());
                rules.push((name.to_owned(), Rule { is_fixed, choices }));
                continue;
            }
            let choices = &mut rules.last_mut().expect("a rule's name").1.choices;
            if let Some(choice) = line.strip_prefix('|') {
                choices.push(Choice::parse(choice.trim()));
                continue;
            }
            let text = &mut choices.last_mut().expect("a choice").text;
            text.push(if line.starts_with("    ") { ' ' } else { '\n' });
            text.push_str(line.trim());
        }
        Self(rules.into_iter().collect())
    }

    /// The expansion of the rule `script`.
    pub fn script(&self, seed: u64) -> String {
        self.expand("script", seed)
    }

    pub fn expand(&self, rule: &str, seed: u64) -> String {
        let mut expansion = Expansion {
            grammar: self,
            rng: StdRng::seed_from_u64(seed),
            flags: HashSet::new(),
            fixed: HashMap::new(),
            last_fresh: FRESH_START,
        };
        expansion.reference(rule)
    }
}

/// `@{fresh}` counts from here, so that its numbers have four digits.
const FRESH_START: u32 = 2000;

struct Expansion<'g> {
    grammar: &'g Grammar,
    rng: StdRng,
    flags: HashSet<&'g str>,
    fixed: HashMap<&'g str, String>,
    last_fresh: u32,
}

impl<'g> Expansion<'g> {
    fn reference(&mut self, name: &'g str) -> String {
        if let Some((low, high)) = name.split_once("..") {
            let bound = |text: &str| text.parse::<u32>().expect("a range of numbers");
            return self.rng.random_range(bound(low)..=bound(high)).to_string();
        }
        if matches!(name, "fresh" | "same") {
            self.last_fresh += u32::from(name == "fresh");
            return self.last_fresh.to_string();
        }
        if let Some(text) = self.fixed.get(name) {
            return text.clone();
        }
        let grammar = self.grammar;
        let rule = grammar.0.get(name);
        let rule = rule.unwrap_or_else(|| panic!("there is no rule {name}"));
        let choice = rule
            .choices
            .choose_weighted(&mut self.rng, |c| c.weight(&self.flags));
        let choice = choice.unwrap_or_else(|_| panic!("no choice of {name} is allowed"));
        self.flags.extend(choice.marked('+'));
        let text = self.text(&choice.text);
        if rule.is_fixed {
            self.fixed.insert(name, text.clone());
        }
        text
    }

    fn text(&mut self, mut rest: &'g str) -> String {
        let mut text = String::new();
        while let Some((before, after)) = rest.split_once("@{") {
            let (name, after) = after.split_once('}').expect("a closing brace");
            text.push_str(before);
            text.push_str(&self.reference(name));
            rest = after;
        }
        text + rest
    }
}
