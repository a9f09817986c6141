//! `to_char` and `to_number` for numbers, in the locale C.
//!
//! The rules for signs, blanks and fill mode follow `NUM_processor` of PostgreSQL's formatting.c.

use bigdecimal::BigDecimal;

use super::overload::{Overload, f};
use super::{Args, FnCtx};
use kernel_base::error::{Error, Result};
use kernel_sql_types::DataType::{Float4, Float8, Int4, Int8, Numeric, Text};
use kernel_sql_types::cast::{CastContext, cast, to_float};
use kernel_sql_types::{Value, numeric, text};

pub(super) static FUNCTIONS: &[Overload] = &[
    f("to_char", &[Int4, Text], Text, to_char).stable(),
    f("to_char", &[Int8, Text], Text, to_char).stable(),
    f("to_char", &[Numeric, Text], Text, to_char).stable(),
    f("to_char", &[Float4, Text], Text, to_char).stable(),
    f("to_char", &[Float8, Text], Text, to_char).stable(),
    f("to_number", &[Text, Text], Numeric, to_number).stable(),
];

/// The most digit positions of a template.
const DIGITS_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Item {
    Nine,
    Zero,
    Point,
    Separator,
    Currency,
    Minus,
    Plus,
    Sign,
    Ordinal { upper: bool },
    Roman { upper: bool },
    Literal(char),
}

#[derive(Default)]
struct Template {
    items: Vec<Item>,
    /// Digit positions before and after the point.
    before: usize,
    after: usize,
    has_point: bool,
    /// The first `0` before the point, and the position after the last `0`.
    first_zero: Option<usize>,
    zeros_end: usize,
    /// FM: no padding.
    fill: bool,
    /// S: how many digit positions come before it, if it stands before the point.
    anchored_sign: Option<Option<usize>>,
    /// PR: a negative number stands in angle brackets.
    brackets: bool,
    /// V: the positions after it.
    shift: Option<usize>,
    /// EEEE.
    scientific: bool,
}

impl Template {
    fn parse(format: &str) -> Result<Self> {
        const WORDS: [&str; 20] = [
            "EEEE", "FM", "MI", "PL", "PR", "RN", "SG", "SP", "TH", "9", "0", ".", ",", "B", "C",
            "D", "G", "L", "S", "V",
        ];
        let mut template = Self::default();
        let (mut rest, mut quoted) = (format, false);
        while let Some(c) = rest.chars().next() {
            let begins =
                |word: &&str| rest.starts_with(*word) || rest.starts_with(&word.to_lowercase());
            if let Some(word) = WORDS.into_iter().find(begins).filter(|_| !quoted) {
                template.add(word, c.is_ascii_uppercase())?;
                rest = &rest[word.len()..];
                continue;
            }
            let mut chars = rest[c.len_utf8()..].chars();
            match c {
                '"' => quoted = !quoted,
                '\\' if quoted || chars.as_str().starts_with('"') => {
                    template
                        .items
                        .push(Item::Literal(chars.next().unwrap_or(c)));
                }
                _ => template.items.push(Item::Literal(c)),
            }
            rest = chars.as_str();
        }
        template.check().map(|()| template)
    }

    fn add(&mut self, word: &str, upper: bool) -> Result<()> {
        let wrong = |message: &str| Err(Error::syntax(message));
        match word {
            _ if self.scientific => return wrong("\"EEEE\" must be the last pattern used"),
            "9" | "0" if self.brackets => return wrong("digits must be ahead of \"PR\""),
            "9" | "0" => self.add_digit(word == "0"),
            "." | "D" if self.has_point => return wrong("multiple decimal points"),
            "." | "D" => {
                self.has_point = true;
                self.items.push(Item::Point);
            }
            "S" if self.anchored_sign.is_some() => return wrong("cannot use \"S\" twice"),
            "S" => self.anchored_sign = Some((!self.has_point).then_some(self.before)),
            "," | "G" => self.items.push(Item::Separator),
            "L" => self.items.push(Item::Currency),
            "MI" => self.items.push(Item::Minus),
            "PL" => self.items.push(Item::Plus),
            "SG" => self.items.push(Item::Sign),
            "TH" => self.items.push(Item::Ordinal { upper }),
            "RN" => self.items.push(Item::Roman { upper }),
            "FM" => self.fill = true,
            "PR" => self.brackets = true,
            "V" => self.shift = Some(0),
            "EEEE" => self.scientific = true,
            _ => {}
        }
        Ok(())
    }

    fn add_digit(&mut self, is_zero: bool) {
        self.items
            .push(if is_zero { Item::Zero } else { Item::Nine });
        match &mut self.shift {
            Some(shift) if !is_zero => return *shift += 1,
            _ if self.has_point => self.after += 1,
            _ => self.before += 1,
        }
        if is_zero {
            self.zeros_end = self.before + self.after;
            if !self.has_point {
                self.first_zero.get_or_insert(self.before - 1);
            }
        }
    }

    fn check(&self) -> Result<()> {
        let signs = [
            self.anchored_sign.is_some(),
            self.brackets,
            self.has_own_sign(),
        ];
        let has_modifier = self.fill || self.shift.is_some() || signs.contains(&true);
        let problem = match () {
            _ if signs.iter().filter(|used| **used).count() > 1 => {
                "cannot use \"S\", \"PR\" and \"PL\"/\"MI\"/\"SG\" together"
            }
            _ if self.shift.is_some() && self.has_point => {
                "cannot use \"V\" and decimal point together"
            }
            _ if self.scientific && has_modifier => "\"EEEE\" is incompatible with other formats",
            _ if self.before + self.after + self.shift.unwrap_or(0) > DIGITS_MAX => {
                let message = format!("a number format with more than {DIGITS_MAX} digits");
                return Err(Error::limit_exceeded(message));
            }
            _ => return Ok(()),
        };
        Err(Error::syntax(problem))
    }

    /// Whether MI, PL or SG gives the sign a fixed place.
    fn has_own_sign(&self) -> bool {
        self.items
            .iter()
            .any(|item| matches!(item, Item::Minus | Item::Plus | Item::Sign))
    }

    fn sign_leads(&self) -> bool {
        matches!(self.anchored_sign, Some(Some(digits)) if digits != self.before)
    }
}

fn to_char(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let mut template = Template::parse(args.text(1)?)?;
    if template.scientific {
        return scientific(&args[0], &template).map(Value::from);
    }
    let signed = digits(&args[0], &mut template)?;
    let unsigned = signed.strip_prefix('-');
    let mut digits = unsigned.unwrap_or(&signed).to_string();
    let whole = digits.find('.').unwrap_or(digits.len());
    if whole > template.before {
        digits = format!(
            "{}.{}",
            "#".repeat(template.before),
            "#".repeat(template.after)
        );
    }
    let mut writer = Writer::new(&template, digits.as_bytes(), unsigned.is_some(), whole);
    let is_roman = template
        .items
        .iter()
        .any(|item| matches!(item, Item::Roman { .. }));
    for item in &template.items {
        match *item {
            Item::Roman { upper } => writer.out.push_str(&roman(&signed, upper, template.fill)),
            Item::Nine | Item::Zero | Item::Point | Item::Ordinal { .. } if is_roman => {}
            other => writer.item(other),
        }
    }
    writer.out.truncate(writer.end.unwrap_or(usize::MAX));
    Ok(writer.out.into())
}

/// The number, shifted and rounded for the template. A float shows no more digits than it holds.
fn digits(number: &Value, template: &mut Template) -> Result<String> {
    let shift = template.shift.unwrap_or(0);
    template.before += shift;
    let significant = if matches!(number, Value::Float4(_)) {
        6
    } else {
        15
    };
    match (number, to_float(number)) {
        (Value::Float4(_) | Value::Float8(_), Some(float)) if float.is_finite() => {
            let float = float * 10_f64.powi(shift as i32);
            let whole = format!("{:.0}", float.abs()).len();
            template.after = template
                .after
                .min(usize::saturating_sub(significant, whole));
            Ok(format!("{float:.*}", template.after))
        }
        _ => match cast(number, Numeric, CastContext::Explicit)? {
            Value::Numeric(exact) => {
                let shifted =
                    numeric::multiply(&exact, &numeric::Decimal::new(1, -(shift as i64)))?;
                Ok(numeric::format(&numeric::round(
                    &shifted,
                    template.after as i64,
                )?))
            }
            special => Ok(text::to_text(&special).unwrap_or_default()),
        },
    }
}

fn scientific(number: &Value, template: &Template) -> Result<String> {
    let decimals = template.after;
    let shown = match (number, to_float(number).unwrap_or(f64::NAN)) {
        (Value::Numeric(exact), _) => {
            let (digits, scale) = exact.big().as_bigint_and_exponent();
            let exponent = if digits == 0.into() {
                0
            } else {
                exact.length() - 1 - scale
            };
            let mantissa = numeric::round(
                &BigDecimal::new(digits, scale + exponent).into(),
                decimals as i64,
            )?;
            format!("{}e{exponent}", numeric::format(&mantissa))
        }
        (_, float) if float.is_finite() => format!("{float:.decimals$e}"),
        _ => {
            return Ok(format!(
                " {}.{}",
                "#".repeat(template.before),
                "#".repeat(decimals + 4)
            ));
        }
    };
    let (mantissa, exponent) = shown.split_once('e').unwrap_or_default();
    let blank = if mantissa.starts_with('-') { "" } else { " " };
    Ok(format!(
        "{blank}{mantissa}e{:+03}",
        exponent.parse::<i32>().unwrap_or(0)
    ))
}

fn roman(digits: &str, upper: bool, fill: bool) -> String {
    const WIDTH: usize = 15;
    #[rustfmt::skip]
    const NUMERALS: [(u32, &str); 13] = [
        (1000, "M"), (900, "CM"), (500, "D"), (400, "CD"), (100, "C"), (90, "XC"), (50, "L"),
        (40, "XL"), (10, "X"), (9, "IX"), (5, "V"), (4, "IV"), (1, "I"),
    ];
    let Ok(mut rest @ 1..4000) = digits.parse::<u32>() else {
        return "#".repeat(WIDTH);
    };
    let mut out = String::new();
    for (value, numeral) in NUMERALS {
        out.push_str(&numeral.repeat((rest / value) as usize));
        rest %= value;
    }
    let out = if upper { out } else { out.to_lowercase() };
    if fill { out } else { format!("{out:>WIDTH$}") }
}

/// Writes the digits of one number into the positions of a template.
struct Writer<'a> {
    template: &'a Template,
    digits: &'a [u8],
    is_negative: bool,
    /// Digit positions before the number's first digit.
    padding: usize,
    /// In fill mode, the index of the last digit that is shown.
    last_shown: Option<usize>,
    /// The position after which a trailing sign stands.
    last_position: usize,
    sign_written: bool,
    /// Whether the previous position showed a digit.
    in_number: bool,
    position: usize,
    next_digit: usize,
    /// The length of `out` at the first position for which the number has no character, as at a
    /// point without decimals. PostgreSQL's result ends there.
    end: Option<usize>,
    out: String,
}

impl<'a> Writer<'a> {
    fn new(template: &'a Template, digits: &'a [u8], is_negative: bool, whole: usize) -> Self {
        let padding = template.before.saturating_sub(whole);
        let sign_written = match template.has_own_sign() {
            true => template
                .items
                .iter()
                .any(|item| matches!(item, Item::Minus | Item::Sign)),
            false => !is_negative && template.fill && template.anchored_sign.is_none(),
        };
        let trims = template.fill && template.has_point && digits.contains(&b'.');
        let last_nonzero = digits
            .iter()
            .rposition(|digit| *digit != b'0')
            .filter(|_| trims);
        let last_zero = template
            .zeros_end
            .saturating_sub(padding)
            .min(digits.len() - 1);
        let positions = template.before + template.after + usize::from(template.has_point);
        Self {
            template,
            digits,
            is_negative,
            padding,
            last_shown: last_nonzero.map(|last| last.max(last_zero)),
            last_position: positions.saturating_sub(1),
            sign_written,
            in_number: false,
            position: 0,
            next_digit: 0,
            end: None,
            out: String::new(),
        }
    }

    fn sign(&self) -> char {
        if self.is_negative { '-' } else { '+' }
    }

    fn blank(&mut self) {
        self.out.extend((!self.template.fill).then_some(' '));
    }

    fn item(&mut self, item: Item) {
        match item {
            Item::Nine | Item::Zero | Item::Point => self.digit(item == Item::Zero),
            Item::Separator if self.in_number => self.out.push(','),
            Item::Minus if self.is_negative => self.out.push('-'),
            Item::Plus if !self.is_negative => self.out.push('+'),
            Item::Separator | Item::Minus | Item::Plus => self.blank(),
            Item::Sign => self.out.push(self.sign()),
            Item::Currency => self.out.push(' '),
            Item::Literal(c) => self.out.push(c),
            Item::Ordinal { upper } if !self.is_negative && !self.template.has_point => {
                let suffix = match self.digits {
                    [b'#', ..] => "",
                    [.., b'1', _] => "th",
                    [.., b'1'] => "st",
                    [.., b'2'] => "nd",
                    [.., b'3'] => "rd",
                    _ => "th",
                };
                self.out.push_str(&if upper {
                    suffix.to_uppercase()
                } else {
                    suffix.to_string()
                });
            }
            Item::Ordinal { .. } | Item::Roman { .. } => {}
        }
    }

    fn digit(&mut self, is_forced: bool) {
        let template = self.template;
        let is_padded_with_zero = template
            .first_zero
            .is_some_and(|first| first <= self.position);
        // The zero of 0.5 is left out, unless nothing else would be shown.
        let is_lone_zero = template.first_zero.is_none()
            && (self.next_digit, self.digits[0]) == (0, b'0')
            && template.after > 0;
        let ends_with_point = self
            .last_shown
            .is_some_and(|last| self.digits[last] == b'.');
        let has_begun = self.position >= self.padding || is_padded_with_zero;
        if !self.sign_written && has_begun && (!is_lone_zero || ends_with_point) {
            self.leading_sign();
        }
        self.in_number = false;
        if self.position >= self.padding {
            match self.digits.get(self.next_digit) {
                Some(b'.') => self.out.push('.'),
                _ if self.last_shown.is_some_and(|last| self.next_digit > last) && !is_forced => {}
                _ if is_lone_zero && ends_with_point => self.out.push('0'),
                _ if is_lone_zero => self.blank(),
                Some(digit) => {
                    self.out.push(char::from(*digit));
                    self.in_number = true;
                }
                None => self.end = self.end.or(Some(self.out.len())),
            }
            self.next_digit += 1;
        } else if is_padded_with_zero {
            self.out.push('0');
            self.in_number = true;
        } else {
            self.blank();
        }
        if self.position == self.last_position {
            self.trailing_sign();
        }
        self.position += 1;
    }

    fn leading_sign(&mut self) {
        match (self.template.anchored_sign, self.is_negative) {
            (Some(_), _) if self.template.sign_leads() => self.out.push(self.sign()),
            (Some(_), _) => return,
            (None, true) => self
                .out
                .push(if self.template.brackets { '<' } else { '-' }),
            (None, false) => self.blank(),
        }
        self.sign_written = true;
    }

    fn trailing_sign(&mut self) {
        match (self.template.brackets, self.is_negative) {
            (true, true) => self.out.push('>'),
            (true, false) => self.blank(),
            _ if self.template.anchored_sign.is_some() && !self.template.sign_leads() => {
                self.out.push(self.sign());
            }
            _ => {}
        }
    }
}

fn to_number(args: &[Value], _: &mut FnCtx<'_>) -> Result<Value> {
    let template = Template::parse(args.text(1)?)?;
    if args.text(1)?.is_empty() {
        return Ok(Value::Null);
    }
    if template.scientific
        || template
            .items
            .iter()
            .any(|item| matches!(item, Item::Roman { .. }))
    {
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "\"EEEE\" and \"RN\" are not supported for input",
        ));
    }
    let input = args.text(0)?.chars().peekable();
    let mut reader = Reader {
        template: &template,
        input,
        sign: None,
        digits: String::new(),
    };
    template.items.iter().for_each(|item| reader.item(*item));
    let number = numeric::parse(&format!("{}{}", reader.sign.unwrap_or(' '), reader.digits))?;
    let shift = template.shift.unwrap_or(0);
    let whole_digits = reader
        .digits
        .trim_start_matches('0')
        .split('.')
        .next()
        .map_or(0, str::len);
    if whole_digits > template.before + shift {
        return Err(Error::new(
            sqlstate::NUMERIC_VALUE_OUT_OF_RANGE,
            "numeric field overflow",
        ));
    }
    if template.shift.is_none() {
        return Ok(number.into());
    }
    let factor = numeric::power(&10.into(), &(-(shift as i64)).into())?;
    numeric::multiply(&number, &factor).map(Value::numeric)
}

/// Collects the sign and the digits of a text that follows a template.
struct Reader<'a> {
    template: &'a Template,
    input: std::iter::Peekable<std::str::Chars<'a>>,
    sign: Option<char>,
    digits: String,
}

impl Reader<'_> {
    fn item(&mut self, item: Item) {
        let signs = match item {
            Item::Nine | Item::Zero | Item::Point => return self.digit(item != Item::Point),
            Item::Separator if !self.template.fill => return self.skip(|c| c == ','),
            Item::Literal(_) => return self.skip(|_| true),
            Item::Separator | Item::Roman { .. } => return,
            Item::Minus => "-",
            Item::Plus => "+",
            Item::Sign => "+-",
            Item::Currency | Item::Ordinal { .. } => "",
        };
        match self.input.next_if(|c| signs.contains(*c)) {
            Some(sign) => self.sign = Some(sign),
            None => {
                let width = if matches!(item, Item::Ordinal { .. }) {
                    2
                } else {
                    1
                };
                for _ in 0..width {
                    self.skip(|c| !"0123456789.,+-".contains(c));
                }
            }
        }
    }

    fn skip(&mut self, is_skipped: fn(char) -> bool) {
        self.input.next_if(|c| is_skipped(*c));
    }

    fn digit(&mut self, may_have_sign: bool) {
        let template = self.template;
        let is_sign = |c: &char| matches!(c, '+' | '-');
        self.input.next_if_eq(&' ');
        if may_have_sign && self.sign.is_none() && self.digits.is_empty() {
            let bracket = self.input.next_if(|c| template.brackets && *c == '<');
            self.sign = bracket.map(|_| '-').or_else(|| self.input.next_if(is_sign));
        }
        let decimals = self
            .digits
            .split_once('.')
            .map(|(_, decimals)| decimals.len());
        match self.input.next() {
            Some('0'..='9') if decimals == Some(template.after) => return,
            Some(digit @ '0'..='9') => self.digits.push(digit),
            Some('.') if template.has_point && decimals.is_none() => self.digits.push('.'),
            Some(sign @ ('+' | '-')) if template.has_own_sign() && !self.digits.is_empty() => {
                self.sign.get_or_insert(sign);
            }
            _ => return,
        }
        if self.sign.is_none() && template.anchored_sign.is_some() {
            self.sign = self.input.next_if(is_sign);
        }
    }
}
