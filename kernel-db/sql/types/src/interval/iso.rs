//! The output of `IntervalStyle = iso_8601`.

use std::fmt::Write;

use super::{MICROS_PER_SECOND, Parts};

/// `P1Y2M3DT4H5M6.5S`.
pub(super) fn write(out: &mut String, (months, days, micros): Parts) {
    if (months, days, micros) == (0, 0, 0) {
        return out.push_str("PT0S");
    }
    let field = |out: &mut String, number: i64, unit: char| {
        if number != 0 {
            let _ = write!(out, "{number}{unit}");
        }
    };
    out.push('P');
    for (number, unit) in [(months / 12, 'Y'), (months % 12, 'M'), (days, 'D')] {
        field(out, number.into(), unit);
    }
    if micros == 0 {
        return;
    }
    out.push('T');
    let minutes = micros / (60 * MICROS_PER_SECOND);
    field(out, minutes / 60, 'H');
    field(out, minutes % 60, 'M');
    let rest = (micros % (60 * MICROS_PER_SECOND)).abs();
    if rest != 0 {
        let sign = if micros < 0 { "-" } else { "" };
        let _ = write!(out, "{sign}{}", rest / MICROS_PER_SECOND);
        crate::time::write_fraction(out, (rest % MICROS_PER_SECOND) as u32);
        out.push('S');
    }
}
