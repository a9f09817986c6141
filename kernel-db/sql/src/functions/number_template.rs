//! `to_char` of numbers, with the symbols of PostgreSQL's locale C.
//!
//! The patterns `EEEE`, `RN` and `V` are refused.

use bigdecimal::BigDecimal;

use super::overload::{Overload, f};
use super::{Args, FnCtx, mismatch};
use crate::DataType::{Float4, Float8, Int4, Int8, Numeric, Text};
use crate::time::template::ordinal_suffix;
use crate::{Value, numeric};
use kernel_base::error::{Error, Result};

pub(super) static FUNCTIONS: &[Overload] = &[
    f("to_char", &[Int4, Text], Text, to_char).stable(),
    f("to_char", &[Int8, Text], Text, to_char).stable(),
    f("to_char", &[Numeric, Text], Text, to_char).stable(),
    f("to_char", &[Float4, Text], Text, to_char).stable(),
    f("to_char", &[Float8, Text], Text, to_char).stable(),
];

/// Digit positions in one template.
const DIGITS_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Item {
    Digit,
    Point,
    Comma,
    /// `MI`, `PL` or `SG`: what stands here for a negative number, and for another one.
    Sign(char, char),
    Ordinal {
        upper: bool,
    },
    Literal(char),
}

/// Where the sign stands that is attached to the digits.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Anchor {
    /// A minus or a blank before the first digit.
    #[default]
    Default,
    /// `S`.
    Before,
    After,
    /// `PR`.
    Brackets,
    /// `MI` or `SG` shows the sign.
    Elsewhere,
}

#[derive(Default)]
struct Template {
    items: Vec<Item>,
    /// Digit positions before and after the point.
    whole: usize,
    scale: usize,
    has_point: bool,
    /// The first and the last digit position that is written `0`.
    zeros: Option<(usize, usize)>,
    fill: bool,
    anchor: Anchor,
}

const KEYWORDS: [&str; 18] = [
    "EEEE", "FM", "MI", "PL", "PR", "RN", "SG", "TH", "9", "0", ".", ",", "D", "G", "L", "S", "V",
    "B",
];

impl Template {
    fn parse(mut text: &str) -> Result<Self> {
        let (mut template, mut quoted) = (Self::default(), false);
        while let Some(first) = text.chars().next() {
            let starts = |word: &&&str| {
                text.starts_with(**word) || text.starts_with(&word.to_ascii_lowercase())
            };
            if !quoted && let Some(word) = KEYWORDS.iter().find(starts) {
                template.add(word, first.is_ascii_uppercase())?;
                text = &text[word.len()..];
                continue;
            }
            text = &text[first.len_utf8()..];
            match (first, text.chars().next()) {
                ('"', _) => quoted = !quoted,
                ('\\', Some(next)) if quoted || next == '"' => {
                    template.items.push(Item::Literal(next));
                    text = &text[next.len_utf8()..];
                }
                _ => template.items.push(Item::Literal(first)),
            }
        }
        Ok(template)
    }

    fn add(&mut self, word: &str, upper: bool) -> Result<()> {
        let position = self.whole + self.scale;
        let anchor = match word {
            "S" if position == 0 && !self.has_point => Some(Anchor::Before),
            "S" => Some(Anchor::After),
            "PR" => Some(Anchor::Brackets),
            "MI" | "SG" => Some(Anchor::Elsewhere),
            _ => None,
        };
        if let Some(anchor) = anchor {
            if self.anchor != Anchor::Default
                && (self.anchor, anchor) != (Anchor::Elsewhere, Anchor::Elsewhere)
            {
                return Err(Error::new(
                    "42601",
                    "cannot use several signs in one template",
                ));
            }
            self.anchor = anchor;
        }
        self.fill |= word == "FM";
        self.items.push(match word {
            "9" | "0" if position == DIGITS_MAX => {
                return Err(Error::new(
                    "54000",
                    format!("a template has more than {DIGITS_MAX} digits"),
                ));
            }
            "9" | "0" => {
                if word == "0" {
                    self.zeros = Some((self.zeros.map_or(position, |zeros| zeros.0), position));
                }
                *(if self.has_point {
                    &mut self.scale
                } else {
                    &mut self.whole
                }) += 1;
                Item::Digit
            }
            "." | "D" if self.has_point => {
                return Err(Error::new("42601", "multiple decimal points"));
            }
            "." | "D" => {
                self.has_point = true;
                Item::Point
            }
            "," | "G" => Item::Comma,
            "L" => Item::Literal(' '),
            "MI" => Item::Sign('-', ' '),
            "PL" => Item::Sign(' ', '+'),
            "SG" => Item::Sign('-', '+'),
            "TH" => Item::Ordinal { upper },
            "FM" | "S" | "PR" | "B" => return Ok(()),
            _ => return Err(Error::unsupported(format!("the pattern {word} of to_char"))),
        });
        Ok(())
    }

    /// One character for each digit position. A blank is a leading zero that is not shown.
    fn digits(&self, whole: &str, fraction: &str) -> Vec<char> {
        let shown = if whole == "0" && self.scale > 0 && self.whole > 0 {
            ""
        } else {
            whole
        };
        if shown.len() > self.whole {
            return vec!['#'; self.whole + self.scale];
        }
        let zeros_from = self.zeros.map_or(usize::MAX, |zeros| zeros.0);
        let padding =
            (0..self.whole - shown.len()).map(|at| if at >= zeros_from { '0' } else { ' ' });
        let mut digits: Vec<char> = padding
            .chain(shown.chars())
            .chain(fraction.chars())
            .collect();
        let kept = self.zeros.map_or(0, |zeros| zeros.1 + 1).max(self.whole);
        while self.fill && digits.len() > kept && digits.last() == Some(&'0') {
            digits.pop();
        }
        if self.fill
            && digits.iter().all(|digit| *digit == ' ')
            && let Some(last) = digits.last_mut()
        {
            *last = '0';
        }
        digits
    }

    /// What stands directly before and after the digits.
    fn signs(&self, negative: bool) -> (&'static str, &'static str) {
        let (sign, blank) = (
            if negative { "-" } else { "+" },
            if self.fill { "" } else { " " },
        );
        match self.anchor {
            Anchor::Default => (if negative { sign } else { blank }, ""),
            Anchor::Before => (sign, ""),
            Anchor::After => ("", sign),
            Anchor::Brackets if negative => ("<", ">"),
            Anchor::Brackets => (blank, blank),
            Anchor::Elsewhere => ("", ""),
        }
    }

    /// `number` is the text of a number that is rounded to the template's scale.
    fn format(&self, number: &str) -> String {
        let (negative, unsigned) = (number.starts_with('-'), number.trim_start_matches('-'));
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let (before, after) = self.signs(negative);
        let last = self
            .items
            .iter()
            .rposition(|item| matches!(item, Item::Digit | Item::Point));
        let mut digits = self.digits(whole, fraction).into_iter();
        let (mut out, mut started) = (String::new(), false);
        let pad = |out: &mut String, character: char| {
            out.extend((character != ' ' || !self.fill).then_some(character));
        };
        for (index, item) in self.items.iter().enumerate() {
            match *item {
                Item::Digit | Item::Point => {
                    let next = if *item == Item::Point {
                        Some('.')
                    } else {
                        digits.next()
                    };
                    if !started && next.is_some_and(|digit| digit != ' ') {
                        out.push_str(before);
                        started = true;
                    }
                    next.into_iter().for_each(|digit| pad(&mut out, digit));
                }
                Item::Comma => pad(&mut out, if started { ',' } else { ' ' }),
                Item::Sign(minus, plus) => pad(&mut out, if negative { minus } else { plus }),
                Item::Ordinal { .. } if negative || self.has_point || whole.len() > self.whole => {}
                Item::Ordinal { upper: true } => {
                    out.push_str(&ordinal_suffix(whole).to_uppercase())
                }
                Item::Ordinal { upper: false } => out.push_str(ordinal_suffix(whole)),
                Item::Literal(character) => out.push(character),
            }
            if Some(index) == last {
                out.push_str(after);
            }
        }
        out
    }
}

fn to_char(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let template = Template::parse(args.text(1)?)?;
    let exact = |number: &BigDecimal| numeric::round(number, template.scale as i64);
    // A float shows no more digits than it holds.
    let float = |number: f64, precision: usize| {
        let scale = precision.saturating_sub(format!("{:.0}", number.abs()).len());
        format!("{number:.0$}", template.scale.min(scale))
    };
    let number = match &args[0] {
        Value::Numeric(number) => numeric::format(&exact(number)?),
        Value::Float8(number) if number.is_finite() => float(*number, 15),
        Value::Float4(number) if number.is_finite() => float(f64::from(*number), 6),
        Value::Float8(_) | Value::Float4(_) | Value::NonFinite(_) => {
            return Err(Error::unsupported("to_char of NaN or infinity"));
        }
        other => numeric::format(&exact(
            &other.as_int().ok_or_else(|| mismatch(args))?.into(),
        )?),
    };
    Ok(template.format(&number).into())
}
