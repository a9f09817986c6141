//! The numbers of `jsonb`: exact decimals, handled as text so that their cost is linear.

use crate::errors::numeric_overflow;
use kernel_base::error::{Error, Result};

/// Digits before the decimal point. It is the parser's bound, as a canonical text must parse again.
const INTEGER_DIGITS_MAX: i64 = 4300;
/// Digits after the decimal point, as in `numeric`.
const SCALE_MAX: i64 = 16_383;

pub(super) fn overflow() -> Error {
    numeric_overflow().detail(format!(
        "A JSON number has at most {INTEGER_DIGITS_MAX} digits before the decimal point and \
         {SCALE_MAX} after it."
    ))
}

/// The sign, and the digits before and after the point.
fn parts(text: &str) -> (bool, &str, &str) {
    let unsigned = text.strip_prefix('-');
    let digits = unsigned.unwrap_or(text);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    (unsigned.is_some(), whole, fraction)
}

/// A valid JSON number as `numeric` prints it: with its trailing zeros, and without an exponent.
pub(super) fn canonical(text: &str) -> Result<String> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent = i64::from(exponent.parse::<i32>().map_err(|_| overflow())?);
    let (negative, whole, fraction) = parts(mantissa);
    let digits = [whole, fraction].concat();
    let digits = digits.trim_start_matches('0');
    let scale = fraction.len() as i64 - exponent;
    if scale > SCALE_MAX || !digits.is_empty() && digits.len() as i64 - scale > INTEGER_DIGITS_MAX {
        return Err(overflow());
    }
    let sign = if negative && !digits.is_empty() {
        "-"
    } else {
        ""
    };
    let places = scale.unsigned_abs() as usize;
    Ok(match scale {
        ..=0 if digits.is_empty() => "0".to_string(),
        ..=0 => [sign, digits, &"0".repeat(places)].concat(),
        _ if digits.len() <= places => {
            [sign, "0.", &"0".repeat(places - digits.len()), digits].concat()
        }
        _ => {
            let (whole, fraction) = digits.split_at(digits.len() - places);
            [sign, whole, ".", fraction].concat()
        }
    })
}

/// Appends bytes that sort as the canonical number does: its sign, the position of its first
/// significant digit, and its significant digits.
pub(super) fn sort_key(text: &str, out: &mut Vec<u8>) {
    let (negative, whole, fraction) = parts(text);
    let digits = [whole, fraction].concat();
    let significant = digits.trim_start_matches('0');
    if significant.is_empty() {
        return out.push(1);
    }
    out.push(if negative { 0 } else { 2 });
    let start = out.len();
    let magnitude = significant.len() as i32 - fraction.len() as i32;
    out.extend((magnitude.cast_unsigned() ^ (1 << 31)).to_be_bytes());
    out.extend(significant.trim_end_matches('0').bytes());
    out.push(0);
    if negative {
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
}
