//! Reads the grammar files beside this one.
//!
//! | Notation | Meaning |
//! |---|---|
//! | `name = ...` | a rule, which ends where the next begins |
//! | `WORD`, `(`, `'*'` | a keyword or a symbol; the notation's own symbols need quotes |
//! | `<word>` | any token of a [`Class`] |
//! | `a \| b`, `{ a }`, `[ a ]` | a choice, a group, an optional part |
//! | `a*`, `a+`, `a...` | any number, at least one, at least one with commas between them |
//! | `!a` | nothing, unless `a` follows |
//! | `"text"` | nothing; it names the missing feature that this alternative uses |
//! | `#` | a comment, in the first column |

use std::collections::HashMap;

use super::tokens::Class;

pub(super) enum Node {
    /// One of these keywords and symbols, which are sorted.
    OneOf(Vec<&'static str>),
    Class(Class),
    Rule(usize),
    Sequence(Vec<Node>),
    Choice(Vec<Node>),
    /// At least one item.
    Repeat {
        item: Box<Node>,
        commas: bool,
    },
    Not(Box<Node>),
    Feature(&'static str),
}

pub(super) struct Grammar {
    pub rules: Vec<Node>,
    /// The index of each rule.
    pub names: HashMap<&'static str, usize>,
}

impl Grammar {
    /// Panics if a file is malformed.
    pub fn read(files: &[&'static str]) -> Self {
        let lines = files.iter().flat_map(|file| file.lines());
        let words = Vec::from_iter(lines.filter(|line| !line.starts_with('#')).flat_map(split));
        let heads = words.windows(2).filter(|pair| pair[1] == "=");
        let names = heads.map(|pair| pair[0]).zip(0..).collect();
        let mut reader = Reader {
            words: &words,
            names,
        };
        let mut rules = Vec::new();
        while let [_, "=", rest @ ..] = reader.words {
            reader.words = rest;
            rules.push(reader.choice());
        }
        assert_eq!(rules.len(), reader.names.len(), "each rule is defined once");
        Self {
            rules,
            names: reader.names,
        }
    }
}

fn split(mut line: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        line = line.trim_start();
        let is_letter = |c: char| c.is_ascii_alphanumeric() || "_<>".contains(c);
        let length = match line.chars().next()? {
            quote @ ('\'' | '"') => line[1..].find(quote).expect("a closing quote") + 2,
            first if is_letter(first) => line.find(|c| !is_letter(c)).unwrap_or(line.len()),
            _ if line.starts_with("...") => 3,
            _ => 1,
        };
        let word;
        (word, line) = line.split_at(length);
        Some(word)
    })
}

struct Reader<'a> {
    words: &'a [&'static str],
    names: HashMap<&'static str, usize>,
}

impl Reader<'_> {
    fn eat(&mut self, word: &str) -> bool {
        let found = self.words.first() == Some(&word);
        self.words = &self.words[usize::from(found)..];
        found
    }

    fn choice(&mut self) -> Node {
        let (mut words, mut others) = (Vec::new(), Vec::new());
        loop {
            match self.sequence() {
                Node::OneOf(more) => words.extend(more),
                other => others.push(other),
            }
            if !self.eat("|") {
                break;
            }
        }
        words.sort_unstable();
        others.extend((!words.is_empty()).then_some(Node::OneOf(words)));
        <[_; 1]>::try_from(others).map_or_else(Node::Choice, |[only]| only)
    }

    fn sequence(&mut self) -> Node {
        let mut items = Vec::new();
        while !matches!(self.words, [] | ["|" | "]" | "}", ..] | [_, "=", ..]) {
            let item = self.item();
            let repeat = |item, commas| Node::Repeat {
                item: Box::new(item),
                commas,
            };
            items.push(
                match ["*", "+", "..."].into_iter().find(|own| self.eat(own)) {
                    Some("*") => optional(repeat(item, false)),
                    Some(suffix) => repeat(item, suffix == "..."),
                    None => item,
                },
            );
        }
        <[_; 1]>::try_from(items).map_or_else(Node::Sequence, |[only]| only)
    }

    fn item(&mut self) -> Node {
        let word = self.words[0];
        self.words = &self.words[1..];
        let inner = || &word[1..word.len() - 1];
        match word.as_bytes()[0] {
            b'{' => self.closed_by("}"),
            b'[' => optional(self.closed_by("]")),
            b'!' => Node::Not(Box::new(self.item())),
            b'"' => Node::Feature(inner()),
            b'\'' => Node::OneOf(vec![inner()]),
            b'<' => Node::Class(Class::named(inner()).expect("a class of tokens")),
            b'a'..=b'z' => Node::Rule(*self.names.get(word).expect(word)),
            _ => Node::OneOf(vec![word]),
        }
    }

    fn closed_by(&mut self, bracket: &str) -> Node {
        let inner = self.choice();
        assert!(
            self.eat(bracket),
            "{bracket} before {:?}",
            self.words.first()
        );
        inner
    }
}

fn optional(node: Node) -> Node {
    Node::Choice(vec![Node::Sequence(Vec::new()), node])
}
