//! Translates PostgreSQL's advanced regular expressions, and SIMILAR TO patterns, into the syntax
//! of the `regex` crate.
//!
//! Character classes and case folding cover ASCII only, unless the options ask for Unicode. Back
//! references and look-around cannot be matched in linear time, and are refused with 0A000.

use std::fmt::Write;

use kernel_base::error::{Error, Result};
use kernel_sql_types::letters;

/// PostgreSQL's bound for `{m,n}`.
const REPETITIONS_MAX: u32 = 255;
/// Bounds the letters whose other case one pattern looks up.
const FOLDED_MAX: usize = 100_000;
/// Bounds the Unicode classes of one pattern. Each has hundreds of ranges.
const CLASSES_MAX: usize = 256;

/// The flags of a pattern, from a function's argument or from `(?...)` at its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Options {
    pub ignore_case: bool,
    /// Letters beyond ASCII have a case and a class.
    pub is_unicode: bool,
    /// `.` and negated classes do not match a newline.
    newline_stops: bool,
    /// `^` and `$` match at newlines too.
    newline_anchors: bool,
    /// White space and comments in the pattern are ignored.
    expanded: bool,
    literal: bool,
}

impl Options {
    /// Applies one flag. False if there is no such flag.
    pub fn set(&mut self, flag: char) -> Result<bool> {
        match flag {
            'i' | 'c' => self.ignore_case = flag == 'i',
            'x' | 't' => self.expanded = flag == 'x',
            'q' => self.literal = true,
            'm' | 'n' | 'p' | 'w' | 's' => {
                self.newline_stops = matches!(flag, 'm' | 'n' | 'p');
                self.newline_anchors = matches!(flag, 'm' | 'n' | 'w');
            }
            'b' | 'e' => return Err(Error::unsupported("a basic or extended regular expression")),
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// A pattern for the `regex` crate.
pub struct Translated {
    pub pattern: String,
    /// PostgreSQL takes the shortest match if the first quantifier is lazy, else the longest.
    pub prefers_shortest: bool,
}

pub fn invalid(reason: &str) -> Error {
    Error::new(
        sqlstate::INVALID_REGULAR_EXPRESSION,
        format!("invalid regular expression: {reason}"),
    )
}

pub fn translate(pattern: &str, options: Options) -> Result<Translated> {
    let mut translator = Translator {
        rest: pattern,
        options,
        out: String::new(),
        folded: 0,
        preference: Preference::default(),
        outer: Vec::new(),
    };
    translator.prefixes()?;
    let mut follows_atom = false;
    while let Some(c) = translator.next() {
        follows_atom = translator.token(c, follows_atom)?;
    }
    if options.is_unicode {
        if translator.folded >= FOLDED_MAX || translator.out.matches("[:").count() > CLASSES_MAX {
            return Err(invalid("regular expression is too complex"));
        }
        translator.out = super::unicode::widen(&translator.out);
    }
    Ok(Translated {
        pattern: translator.out,
        prefers_shortest: translator.preference.is_lazy() == Some(true),
    })
}

struct Translator<'a> {
    rest: &'a str,
    options: Options,
    out: String,
    folded: usize,
    /// Of the innermost open group, and of the groups around it.
    preference: Preference,
    outer: Vec<Preference>,
}

/// Whether a group is lazy, by the rules in "Regular Expression Matching Rules" of PostgreSQL's
/// manual: as its first atom that has a preference, but greedy if it has alternatives.
#[derive(Clone, Copy, Default)]
struct Preference {
    earlier_atoms: Option<bool>,
    /// A quantifier can still change this.
    last_atom: Option<bool>,
}

impl Preference {
    fn is_lazy(self) -> Option<bool> {
        self.earlier_atoms.or(self.last_atom)
    }
}

/// What an escape inside or outside of brackets stands for.
enum Escape {
    Char(char),
    Class(&'static str),
}

impl Translator<'_> {
    fn next(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let c = chars.next();
        self.rest = chars.as_str();
        c
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let after = self.rest.strip_prefix(prefix);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }

    /// The directors `***=` and `***:`, and embedded options.
    fn prefixes(&mut self) -> Result<()> {
        self.options.literal = self.options.literal || self.eat("***=");
        if self.options.literal {
            return Ok(());
        }
        self.eat("***:");
        let embedded = self
            .rest
            .strip_prefix("(?")
            .filter(|rest| rest.starts_with(char::is_alphabetic));
        if let Some(embedded) = embedded {
            let wrong = || invalid("invalid embedded option");
            let (flags, rest) = embedded.split_once(')').ok_or_else(wrong)?;
            for flag in flags.chars() {
                self.options.set(flag)?.then_some(()).ok_or_else(wrong)?;
            }
            self.rest = rest;
        }
        Ok(())
    }

    /// Translates what begins with `c`. Returns whether a quantifier may follow it.
    fn token(&mut self, c: char, follows_atom: bool) -> Result<bool> {
        let Options {
            newline_stops,
            newline_anchors,
            expanded,
            literal,
            ..
        } = self.options;
        if !matches!(c, '*' | '+' | '?' | '{') {
            self.preference = Preference {
                earlier_atoms: self.preference.is_lazy(),
                last_atom: None,
            };
        }
        let (text, is_atom) = match c {
            _ if literal => return Ok(self.literal(c)),
            '#' if expanded => {
                self.rest = self.rest.split_once('\n').map_or("", |(_, rest)| rest);
                ("", follows_atom)
            }
            _ if expanded && c.is_ascii_whitespace() => ("", follows_atom),
            '*' | '+' | '?' => return self.quantifier(c, follows_atom),
            '{' if self.rest.starts_with(|c: char| c.is_ascii_digit()) => {
                return self.quantifier(c, follows_atom);
            }
            '(' if self.eat("?#") => {
                self.rest = self.rest.split_once(')').map_or("", |(_, rest)| rest);
                ("", follows_atom)
            }
            '(' => (self.group()?, false),
            ')' => {
                let outer = self
                    .outer
                    .pop()
                    .ok_or_else(|| invalid("parentheses () not balanced"))?;
                self.preference = Preference {
                    last_atom: self.preference.is_lazy(),
                    ..outer
                };
                (")", true)
            }
            '|' => {
                self.preference.earlier_atoms = Some(false);
                ("|", false)
            }
            '.' => (if newline_stops { "." } else { "(?s:.)" }, true),
            '^' => (if newline_anchors { "(?m:^)" } else { "^" }, false),
            '$' => (if newline_anchors { "(?m:$)" } else { "$" }, false),
            '[' if self.eat("[:<:]]") => (r"(?-u:\b{start})", false),
            '[' if self.eat("[:>:]]") => (r"(?-u:\b{end})", false),
            '[' => return self.brackets().map(|()| true),
            '\\' => match self.constraint() {
                Some(constraint) => (constraint, false),
                None => match self.escape()? {
                    Escape::Char(c) => return Ok(self.literal(c)),
                    Escape::Class(class) => (class, true),
                },
            },
            _ => return Ok(self.literal(c)),
        };
        self.out.push_str(text);
        Ok(is_atom)
    }

    fn literal(&mut self, c: char) -> bool {
        self.out.push('[');
        self.range(c, c);
        self.out.push(']');
        true
    }

    /// Appends a range to an open class, in both cases if case is ignored.
    fn range(&mut self, from: char, to: char) {
        let mut write = |from: char, to: char| {
            // Writing to a String cannot fail.
            let _ = write!(
                self.out,
                r"\x{{{:x}}}-\x{{{:x}}}",
                u32::from(from),
                u32::from(to)
            );
        };
        write(from, to);
        if self.options.ignore_case && self.options.is_unicode {
            for c in letters::cased_within(from, to).take(FOLDED_MAX - self.folded) {
                self.folded += 1;
                let cases = [letters::lower(c), letters::upper(c)].into_iter();
                cases
                    .filter(|other| !(from..=to).contains(other))
                    .for_each(|other| write(other, other));
            }
            return;
        }
        for (first, last) in [('a', 'z'), ('A', 'Z')] {
            let (from, to) = (from.max(first), to.min(last));
            if self.options.ignore_case && from <= to {
                write(char::from(from as u8 ^ 0x20), char::from(to as u8 ^ 0x20));
            }
        }
    }

    fn group(&mut self) -> Result<&'static str> {
        if ["?=", "?!", "?<=", "?<!"]
            .iter()
            .any(|start| self.rest.starts_with(start))
        {
            return Err(Error::unsupported("look-around in a regular expression"));
        }
        self.outer.push(std::mem::take(&mut self.preference));
        Ok(if self.eat("?:") { "(?:" } else { "(" })
    }

    fn quantifier(&mut self, c: char, follows_atom: bool) -> Result<bool> {
        if !follows_atom {
            return Err(invalid("quantifier operand invalid"));
        }
        self.out.push(c);
        let mut is_fixed = false;
        if c == '{' {
            let (bounds, rest) = self
                .rest
                .split_once('}')
                .ok_or_else(|| invalid("braces {} not balanced"))?;
            let is_count =
                |n: &str| n.is_empty() || n.parse().is_ok_and(|n: u32| n <= REPETITIONS_MAX);
            if !bounds.split(',').all(is_count) {
                return Err(invalid("invalid repetition count(s)"));
            }
            self.out.extend([bounds, "}"]);
            (self.rest, is_fixed) = (rest, !bounds.contains(','));
        }
        let is_lazy = self.eat("?");
        if is_lazy {
            self.out.push('?');
        }
        if !is_fixed {
            self.preference.last_atom = Some(is_lazy);
        }
        Ok(false)
    }

    /// An escape that matches a position.
    fn constraint(&mut self) -> Option<&'static str> {
        const CONSTRAINTS: [(&str, &str); 6] = [
            ("A", r"\A"),
            ("Z", r"\z"),
            ("m", r"(?-u:\b{start})"),
            ("M", r"(?-u:\b{end})"),
            ("y", r"(?-u:\b)"),
            ("Y", r"(?-u:\B)"),
        ];
        CONSTRAINTS
            .iter()
            .find(|(letter, _)| self.eat(letter))
            .map(|(_, text)| *text)
    }

    fn escape(&mut self) -> Result<Escape> {
        let wrong = || invalid("invalid escape \\ sequence");
        Ok(Escape::Char(match self.next().ok_or_else(wrong)? {
            'd' => return Ok(Escape::Class("[[:digit:]]")),
            'D' => return Ok(Escape::Class("[[:^digit:]]")),
            's' => return Ok(Escape::Class("[[:space:]]")),
            'S' => return Ok(Escape::Class("[[:^space:]]")),
            'w' => return Ok(Escape::Class("[[:word:]]")),
            'W' => return Ok(Escape::Class("[[:^word:]]")),
            'a' => '\x07',
            'b' => '\x08',
            'B' => '\\',
            'e' => '\x1b',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            'c' => char::from(self.next().ok_or_else(wrong)? as u8 & 0x1f),
            'u' => self.code(16, 4, 4).ok_or_else(wrong)?,
            'U' => self.code(16, 8, 8).ok_or_else(wrong)?,
            'x' => self.code(16, 1, 8).ok_or_else(wrong)?,
            '0' => self.code(8, 0, 2).ok_or_else(wrong)?,
            '1'..='9' => {
                return Err(Error::unsupported(
                    "a back reference in a regular expression",
                ));
            }
            c if c.is_ascii_alphanumeric() => return Err(wrong()),
            c => c,
        }))
    }

    /// A character given by its number, with `least` to `most` digits.
    fn code(&mut self, radix: u32, least: usize, most: usize) -> Option<char> {
        let digits = self
            .rest
            .chars()
            .take(most)
            .map_while(|c| c.to_digit(radix));
        let (count, code) = digits.fold((0, 0), |(count, code), digit| {
            (count + 1, code * radix + digit)
        });
        self.rest = &self.rest[count..];
        char::from_u32(code).filter(|_| count >= least)
    }

    fn brackets(&mut self) -> Result<()> {
        let opening = match self.eat("^") {
            true if self.options.newline_stops => r"[^\n",
            true => "[^",
            false => "[",
        };
        self.out.push_str(opening);
        let mut is_first = true;
        while std::mem::take(&mut is_first) || !self.eat("]") {
            let member = self.member()?;
            let is_range = !self.rest.starts_with("-]") && self.eat("-");
            match (member, is_range.then(|| self.member()).transpose()?) {
                (Escape::Class(class), None) => self.out.push_str(class),
                (Escape::Char(c), None) => self.range(c, c),
                (Escape::Char(from), Some(Escape::Char(to))) if from <= to => self.range(from, to),
                _ => return Err(invalid("invalid character range")),
            }
        }
        self.out.push(']');
        Ok(())
    }

    fn member(&mut self) -> Result<Escape> {
        const CLASSES: [&str; 14] = [
            "[[:alnum:]]",
            "[[:alpha:]]",
            "[[:ascii:]]",
            "[[:blank:]]",
            "[[:cntrl:]]",
            "[[:digit:]]",
            "[[:graph:]]",
            "[[:lower:]]",
            "[[:print:]]",
            "[[:punct:]]",
            "[[:space:]]",
            "[[:upper:]]",
            "[[:word:]]",
            "[[:xdigit:]]",
        ];
        if self.rest.starts_with("[:") {
            let known = CLASSES
                .iter()
                .find(|class| self.eat(&class[1..class.len() - 1]));
            return Ok(Escape::Class(
                match *known.ok_or_else(|| invalid("invalid character class"))? {
                    "[[:lower:]]" | "[[:upper:]]" if self.options.ignore_case => "[[:alpha:]]",
                    class => class,
                },
            ));
        }
        if self.rest.starts_with("[.") || self.rest.starts_with("[=") {
            return Err(Error::unsupported(
                "a collating element in a regular expression",
            ));
        }
        match self.next() {
            Some('\\') => self.escape(),
            Some(c) => Ok(Escape::Char(c)),
            None => Err(invalid("brackets [] not balanced")),
        }
    }
}

/// The regular expression for a SIMILAR TO pattern (`similar_to_escape`). The part between two
/// escaped double quotes becomes the only capturing group.
pub fn similar_to_regex(pattern: &str, escape: &str) -> Result<String> {
    let mut escapes = escape.chars();
    let (escape, None) = (escapes.next(), escapes.next()) else {
        return Err(
            Error::new(sqlstate::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
                .hint("Escape string must be empty or one character."),
        );
    };
    let mut out = String::from("^(?:");
    let (mut quotes, mut in_class) = (0, false);
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match c {
            _ if Some(c) == escape => match chars.next() {
                Some('"') if !in_class => {
                    let message = "SQL regular expression may not contain more than two escape-double-quote separators";
                    let separator = ["){1,1}?(", "){1,1}(?:"].get(quotes);
                    out.push_str(separator.ok_or_else(|| {
                        Error::new(sqlstate::INVALID_USE_OF_ESCAPE_CHARACTER, message)
                    })?);
                    quotes += 1;
                }
                Some(escaped) => out.extend(['\\', escaped]),
                None => {}
            },
            '\\' => out.push_str("\\\\"),
            '[' | ']' => {
                in_class = c == '[';
                out.push(c);
            }
            _ if in_class => out.push(c),
            '%' => out.push_str(".*"),
            '_' => out.push('.'),
            '(' => out.push_str("(?:"),
            '.' | '^' | '$' => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    Ok(out + ")$")
}
