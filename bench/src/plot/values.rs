//! The values that plots and tables show, and their text.

/// Median and extremes of repeats.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
    pub runs: usize,
}

impl Spread {
    /// `None` without values.
    pub fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        Some(Self {
            min: *values.first()?,
            max: *values.last()?,
            runs: values.len(),
            median: f64::midpoint(values[(values.len() - 1) / 2], values[values.len() / 2]),
        })
    }

    /// A single value.
    pub fn exactly(value: f64) -> Self {
        Self {
            median: value,
            min: value,
            max: value,
            runs: 1,
        }
    }

    /// In another unit. `factor` is positive.
    pub fn times(self, factor: f64) -> Self {
        Self {
            median: self.median * factor,
            min: self.min * factor,
            max: self.max * factor,
            ..self
        }
    }
}

/// Three digits, thousands apart.
pub fn number(value: f64) -> String {
    // What was a power of ten in between is not whole to the last bit.
    let whole = (value - value.round()).abs() <= 1e-9 * value.abs();
    if value.abs() < 100.0 && !whole {
        let small = -value.abs().log10().floor();
        let digits = (small + 1.0).clamp(2.0, 9.0) as usize;
        let text = format!("{value:.digits$}");
        return if value.abs() < 0.1 {
            text.trim_end_matches('0').to_string()
        } else {
            text
        };
    }
    let whole = format!("{:.0}", value.abs());
    let mut text = String::new();
    for (at, digit) in whole.chars().enumerate() {
        if at > 0 && (whole.len() - at) % 3 == 0 {
            text.push(',');
        }
        text.push(digit);
    }
    if value < 0.0 {
        format!("-{text}")
    } else {
        text
    }
}

/// Three significant digits, or two below 1.
pub fn rounded(value: f64) -> String {
    if value == 0.0 || !value.is_finite() {
        // The sum turns a negative zero into a positive one.
        return (value + 0.0).to_string();
    }
    let magnitude = value.abs().log10().floor() as i32;
    if magnitude >= 2 {
        let step = 10f64.powi(magnitude - 2);
        return number((value / step).round() * step);
    }
    let decimals = (if magnitude < 0 { 1 } else { 2 } - magnitude) as usize;
    if value.fract() == 0.0 {
        value.to_string()
    } else {
        format!("{value:.decimals$}")
    }
}

/// A median with its unit, and the range if there are several runs.
pub fn ranged(spread: Spread, unit: &str) -> String {
    let [median, min, max] = [spread.median, spread.min, spread.max].map(rounded);
    let median = format!("{median} {unit}");
    match spread.runs {
        1 => median.trim_end().into(),
        _ => format!("{} [{min}–{max}]", median.trim_end()),
    }
}
