//! Numbers with decimal commas, thousands separators, accountants' signs and units.

use std::borrow::Cow;

use crate::file_tables::description::Decimal;

const NOT_FINITE: [&str; 8] = [
    "NaN",
    "nan",
    "inf",
    "-inf",
    "Inf",
    "-Inf",
    "Infinity",
    "-Infinity",
];
/// These separate thousands with either decimal mark.
const SPACERS: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’'];
const MINUS: [char; 2] = ['-', '−'];
const SYMBOLS: [char; 6] = ['$', '€', '£', '¥', '₹', '%'];

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The number in Rust's syntax, if `text` is a number with this decimal mark.
pub fn parse<'a>(text: &'a str, mark: Decimal, units: &[String]) -> Option<Cow<'a, str>> {
    if (!text.is_empty() && is_digits(text)) || NOT_FINITE.contains(&text) {
        return Some(text.into());
    }
    if !text.is_ascii() && text.contains(|c| narrow(c) != c) {
        let text: String = text.chars().map(narrow).collect();
        return parse(&text, mark, units).map(|plain| plain.into_owned().into());
    }
    let (point, separator) = match mark {
        Decimal::Point => ('.', ','),
        Decimal::Comma => (',', '.'),
    };
    // Both -$5 and $-5 are in use.
    let (sign, unsigned) = split_sign(without_unit(text, units));
    let unsigned = without_unit(unsigned, units);
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == point) {
        return None;
    }
    let (mantissa, exponent) =
        unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = mantissa.split_once(point).unwrap_or((mantissa, ""));
    let has_digits = !(whole.is_empty() && fraction.is_empty());
    let is_exponent = exponent.is_empty() || exponent[1..].parse::<i16>().is_ok();
    if !(has_digits && is_exponent && is_digits(fraction) && is_whole(whole, separator)) {
        return None;
    }
    let mut plain = String::with_capacity(text.len());
    plain.push_str(sign);
    plain.extend(whole.chars().filter(char::is_ascii_digit));
    plain.extend([
        if fraction.is_empty() { "" } else { "." },
        fraction,
        exponent,
    ]);
    Some(plain.into())
}

/// East Asian keyboards type signs, marks and digits in full width.
fn narrow(c: char) -> char {
    match c {
        '＋'..='９' => char::from(b'+' + (c as u32 - '＋' as u32) as u8),
        _ => c,
    }
}

fn without_unit<'a>(text: &'a str, units: &[String]) -> &'a str {
    let stripped = units.iter().filter_map(|unit| {
        text.strip_suffix(unit.as_str())
            .or(text.strip_prefix(unit.as_str()))
    });
    stripped
        .min_by_key(|rest| rest.len())
        .map_or(text, str::trim)
}

fn split_sign(text: &str) -> (&str, &str) {
    let bracketed = || text.strip_prefix('(')?.strip_suffix(')');
    match text
        .strip_prefix(MINUS)
        .or(text.strip_suffix(MINUS))
        .or_else(bracketed)
    {
        Some(unsigned) => ("-", unsigned),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    }
}

/// Whether `text` is digits, or groups as in 1,234,567 or the Indian 12,34,567.
fn is_whole(text: &str, separator: char) -> bool {
    let Some(used) = text.chars().find(|c| !c.is_ascii_digit()) else {
        return true;
    };
    if (used != separator && !SPACERS.contains(&used)) || text.starts_with('0') {
        return false;
    }
    let mut groups = text
        .split(used)
        .map(|group| if is_digits(group) { group.len() } else { 0 });
    let has_ends = matches!((groups.next(), groups.next_back()), (Some(1..=3), Some(3)));
    has_ends
        && (groups.clone().all(|size| size == 3) || (used == ',' && groups.all(|size| size == 2)))
}

/// A result of [`parse`] as a float, unless it is too large for one.
pub fn float(plain: &str) -> Option<f64> {
    plain
        .parse()
        .ok()
        .filter(|value: &f64| value.is_finite() || NOT_FINITE.contains(&plain))
}

/// A result of [`parse`] times ten to the power of `scale`, if that is an integer. It never rounds.
pub fn scaled(plain: &str, scale: u8) -> Option<i128> {
    if let Ok(integer) = plain.parse::<i64>() {
        return i128::from(integer).checked_mul(10_i128.pow(scale.into()));
    }
    let (mantissa, exponent) = plain.split_once(['e', 'E']).unwrap_or((plain, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits: i128 = [whole, fraction].concat().parse().ok()?;
    let shift = exponent.parse::<i32>().ok()? + i32::from(scale) - fraction.len() as i32;
    let factor = 10_i128.checked_pow(shift.unsigned_abs())?;
    match shift {
        0.. => digits.checked_mul(factor),
        _ => (digits % factor == 0).then_some(digits / factor),
    }
}

/// Whether a number would lose part of `text`: a postal code, a telephone number, an IPv4 address.
pub fn is_code(text: &str) -> bool {
    match text.as_bytes() {
        [b'0', b'0'..=b'9', ..] => is_digits(text),
        _ if text.starts_with('０') => is_code(&text.chars().map(narrow).collect::<String>()),
        [b'+', rest @ ..] => rest.len() >= 9 && text[1..].split(' ').all(is_digits),
        _ => text.parse::<std::net::Ipv4Addr>().is_ok() || (text.len() > 38 && is_digits(text)),
    }
}

/// The unit of a value such as `$5`, `5%` or `5 kg`.
pub fn unit(text: &str) -> Option<&str> {
    let word = || {
        let (_, word) = text.rsplit_once(SPACERS)?;
        ((1..=4).contains(&word.len()) && word.chars().all(|c| c.is_alphabetic() || c == '°'))
            .then_some(word)
    };
    let unit = text.matches(SYMBOLS).next().or_else(word)?;
    let is_number = |mark| parse(text, mark, &[unit.to_owned()]).is_some();
    (is_number(Decimal::Point) || is_number(Decimal::Comma)).then_some(unit)
}
