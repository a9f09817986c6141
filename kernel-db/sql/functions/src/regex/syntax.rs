//! Translates PostgreSQL's advanced regular expressions into the syntax of the `regex` crate.
//!
//! Character classes and case folding cover ASCII only, unless the options ask for Unicode. Back
//! references and look-around cannot be matched in linear time, and are refused with 0A000.

use std::fmt::Write;
use std::ops::Range;

use kernel_base::error::{Error, Result};
use kernel_sql_types::letters;

/// A longer pattern is refused before it is translated.
const PATTERN_BYTES_MAX: usize = 64 << 10;
/// Memory one compiled expression may take, bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// The same for an expression with Unicode classes.
const WIDE_BYTES_MAX: usize = 16 << 20;
/// Bounds the recursion over groups.
const DEPTH_MAX: usize = 250;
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
    /// The rules of [`super::released`] apply.
    pub has_former_rules: bool,
    /// `.` and negated classes do not match a newline.
    newline_stops: bool,
    /// `^` and `$` match at newlines too.
    newline_anchors: bool,
    /// White space and comments in the pattern are ignored.
    pub expanded: bool,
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

    /// Whether `c` is white space that a pattern ignores.
    fn ignores(self, c: char) -> bool {
        let is_other_space = || match c {
            '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}' => false,
            _ => c.is_whitespace() && (c.is_ascii() || self.is_unicode),
        };
        self.expanded && (c.is_ascii_whitespace() || !self.has_former_rules && is_other_space())
    }

    /// `rest` without the white space and the comments at its start.
    fn skip_ignored(self, mut rest: &str) -> &str {
        loop {
            rest = rest.trim_start_matches(|c| self.ignores(c));
            if !(self.expanded && rest.starts_with('#')) {
                return rest;
            }
            rest = rest.split_once('\n').map_or("", |(_, rest)| rest);
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Preference {
    Longest,
    Shortest,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Quantifier {
    pub min: u32,
    pub max: Option<u32>,
    /// `{m}` has none.
    pub preference: Option<Preference>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TokenKind {
    /// Matches one character.
    Class,
    /// Matches a position.
    Constraint,
    Open {
        captures: bool,
    },
    Close,
    Bar,
    Quantifier(Quantifier),
}

pub struct Token {
    pub kind: TokenKind,
    /// Its end in the translated pattern, where the next token begins.
    pub end: usize,
}

/// A pattern for the `regex` crate.
pub struct Translated {
    /// Its classes are those of ASCII, and are widened as parts are taken from it.
    narrow: String,
    /// With the embedded options.
    pub options: Options,
    bytes_max: usize,
    pub tokens: Vec<Token>,
    /// The number of capturing groups.
    pub groups: usize,
}

impl Translated {
    pub fn whole(&self) -> String {
        self.part(0..self.narrow.len())
    }

    /// `span` must begin and end between tokens.
    pub fn part(&self, span: Range<usize>) -> String {
        self.widened(&self.narrow[span])
    }

    /// The whole pattern, with every quantifier lazy. It matches the same texts.
    pub fn all_lazy(&self) -> String {
        let mut lazy = String::new();
        let mut copied = 0;
        for token in self.quantifiers(Preference::Longest) {
            lazy.extend([&self.narrow[copied..token.end], "?"]);
            copied = token.end;
        }
        self.widened(&(lazy + &self.narrow[copied..]))
    }

    pub fn has_lazy_quantifier(&self) -> bool {
        self.quantifiers(Preference::Shortest).next().is_some()
    }

    /// The memory that it may take when it is compiled.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    fn quantifiers(&self, preference: Preference) -> impl Iterator<Item = &Token> {
        self.tokens.iter().filter(move |token| match token.kind {
            TokenKind::Quantifier(quantifier) => quantifier.preference == Some(preference),
            _ => false,
        })
    }

    fn widened(&self, narrow: &str) -> String {
        if self.options.is_unicode {
            super::unicode::widen(narrow)
        } else {
            narrow.to_owned()
        }
    }
}

pub fn too_complex() -> Error {
    Error::unsupported("a regular expression of this size")
        .hint("Split the pattern, or lower the counts of its repetitions.")
}

fn invalid(reason: &str) -> Error {
    Error::new(
        sqlstate::INVALID_REGULAR_EXPRESSION,
        format!("invalid regular expression: {reason}"),
    )
}

pub fn translate(pattern: &str, options: Options) -> Result<Translated> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(too_complex());
    }
    let mut translator = Translator {
        rest: pattern,
        options,
        out: String::new(),
        tokens: Vec::new(),
        folded: 0,
        depth: 0,
        groups: 0,
    };
    translator.prefixes()?;
    while let Some(c) = translator.next_significant() {
        if let Some(kind) = translator.token(c)? {
            let end = translator.out.len();
            translator.tokens.push(Token { kind, end });
        }
    }
    if translator.depth > 0 {
        return Err(invalid("parentheses () not balanced"));
    }
    let narrow = translator.out;
    let is_unicode = options.is_unicode;
    if is_unicode && (translator.folded >= FOLDED_MAX || narrow.matches("[:").count() > CLASSES_MAX)
    {
        return Err(too_complex());
    }
    let is_wide = is_unicode && super::unicode::widen(&narrow).contains(r"\p");
    Ok(Translated {
        narrow,
        options: translator.options,
        bytes_max: if is_wide {
            WIDE_BYTES_MAX
        } else {
            COMPILED_BYTES_MAX
        },
        tokens: translator.tokens,
        groups: translator.groups,
    })
}

struct Translator<'a> {
    rest: &'a str,
    options: Options,
    out: String,
    tokens: Vec<Token>,
    folded: usize,
    /// The number of open parentheses.
    depth: usize,
    groups: usize,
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

    fn next_significant(&mut self) -> Option<char> {
        if !self.options.literal {
            self.rest = self.options.skip_ignored(self.rest);
        }
        self.next()
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let after = self.rest.strip_prefix(prefix);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }

    /// The directors `***=` and `***:`, and embedded options.
    fn prefixes(&mut self) -> Result<()> {
        let flags = self.options;
        let has_syntax = flags.expanded || flags.newline_stops || flags.newline_anchors;
        if flags.literal && has_syntax && !flags.has_former_rules {
            return Err(invalid("invalid argument to regex function"));
        }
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

    /// Translates what begins with `c`. None for a comment.
    fn token(&mut self, c: char) -> Result<Option<TokenKind>> {
        use TokenKind::{Bar, Class, Close, Constraint};
        let Options {
            newline_stops,
            newline_anchors,
            literal,
            ..
        } = self.options;
        let (text, kind) = match c {
            _ if literal => return Ok(Some(self.literal(c))),
            '*' | '+' | '?' => return self.quantifier(c).map(Some),
            '{' if self.is_at_count() => return self.quantifier(c).map(Some),
            '(' if self.eat("?#") => {
                self.rest = self.rest.split_once(')').map_or("", |(_, rest)| rest);
                return Ok(None);
            }
            '(' => return self.group().map(Some),
            ')' => {
                let outer = self.depth.checked_sub(1);
                self.depth = outer.ok_or_else(|| invalid("parentheses () not balanced"))?;
                (")", Close)
            }
            '|' => ("|", Bar),
            '.' => (if newline_stops { "." } else { "(?s:.)" }, Class),
            '^' => (if newline_anchors { "(?m:^)" } else { "^" }, Constraint),
            '$' => (if newline_anchors { "(?m:$)" } else { "$" }, Constraint),
            '[' if self.eat("[:<:]]") => (r"(?-u:\b{start})", Constraint),
            '[' if self.eat("[:>:]]") => (r"(?-u:\b{end})", Constraint),
            '[' => return self.brackets().map(|()| Some(Class)),
            '\\' => match self.constraint() {
                Some(constraint) => (constraint, Constraint),
                None => match self.escape()? {
                    Escape::Char(c) => return Ok(Some(self.literal(c))),
                    Escape::Class(class) => (class, Class),
                },
            },
            _ => return Ok(Some(self.literal(c))),
        };
        self.out.push_str(text);
        Ok(Some(kind))
    }

    fn literal(&mut self, c: char) -> TokenKind {
        self.out.push('[');
        self.range(c, c);
        self.out.push(']');
        TokenKind::Class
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

    fn group(&mut self) -> Result<TokenKind> {
        if ["?=", "?!", "?<=", "?<!"]
            .iter()
            .any(|start| self.rest.starts_with(start))
        {
            return Err(Error::unsupported("look-around in a regular expression"));
        }
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_complex());
        }
        let captures = !self.eat("?:");
        self.groups += usize::from(captures);
        self.out.push_str(if captures { "(" } else { "(?:" });
        Ok(TokenKind::Open { captures })
    }

    /// Without a count, `{` is an ordinary character.
    fn is_at_count(&self) -> bool {
        let rest = if self.options.has_former_rules {
            self.rest
        } else {
            self.options.skip_ignored(self.rest)
        };
        rest.starts_with(|c: char| c.is_ascii_digit())
    }

    fn quantifier(&mut self, c: char) -> Result<TokenKind> {
        let operand = self.tokens.last().map(|token| token.kind);
        if !matches!(operand, Some(TokenKind::Class | TokenKind::Close)) {
            return Err(invalid("quantifier operand invalid"));
        }
        let (min, max, is_range) = match c {
            '*' => (0, None, true),
            '+' => (1, None, true),
            '?' => (0, Some(1), true),
            _ => self.bounds()?,
        };
        let is_lazy = self.eat("?");
        let shown_max = max.map(|max| max.to_string()).unwrap_or_default();
        let shown_lazy = if is_lazy { "?" } else { "" };
        // Writing to a String cannot fail.
        let _ = write!(self.out, "{{{min},{shown_max}}}{shown_lazy}");
        let preference = is_range.then_some(if is_lazy {
            Preference::Shortest
        } else {
            Preference::Longest
        });
        Ok(TokenKind::Quantifier(Quantifier {
            min,
            max,
            preference,
        }))
    }

    /// Reads the rest of `{m}`, `{m,}` or `{m,n}`. Also returns whether it has a comma.
    fn bounds(&mut self) -> Result<(u32, Option<u32>, bool)> {
        let mut bounds = String::new();
        loop {
            match self.next_significant() {
                Some('}') => break,
                Some(c) => bounds.push(c),
                None => return Err(invalid("braces {} not balanced")),
            }
        }
        let count = |digits: &str, least: u32| {
            let count = digits.parse().ok().filter(|_| !digits.starts_with('+'));
            let count = count.filter(|count| (least..=REPETITIONS_MAX).contains(count));
            count.ok_or_else(|| invalid("invalid repetition count(s)"))
        };
        let (low, high) = bounds.split_once(',').unwrap_or((&bounds, &bounds));
        let min = count(low, 0)?;
        let max = (!high.is_empty()).then(|| count(high, min)).transpose()?;
        Ok((min, max, bounds.contains(',')))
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
