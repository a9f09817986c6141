//! Axes: values to places, and where the marks are.

/// The least value on an axis of powers of ten.
const LOG_MIN: f64 = 1e-6;
/// Marks of an axis, about.
const MARKS: f64 = 7.0;

/// Powers of ten are drawn on a linear axis of exponents, so one kind of chart serves all.
pub struct Axis {
    pub log: bool,
}

impl Axis {
    /// Where on the axis a value is.
    pub fn to(&self, value: f64) -> f64 {
        match self.log {
            true => value.max(LOG_MIN).log10(),
            false => value,
        }
    }

    /// Places of round values between two places.
    pub fn marks(&self, low: f64, high: f64) -> Vec<f64> {
        match self.log {
            true => powers(low, high),
            false => multiples(low, high),
        }
    }
}

/// Powers of ten; where they are few, twice and five times as much too.
fn powers(low: f64, high: f64) -> Vec<f64> {
    let times: &[f64] = if high - low < 3.0 {
        &[1.0, 2.0, 5.0]
    } else {
        &[1.0]
    };
    let decades = low.floor() as i32..=high.ceil() as i32;
    let places = decades.flat_map(|power| times.iter().map(move |t| f64::from(power) + t.log10()));
    places
        .filter(|place| (low..=high).contains(place))
        .collect()
}

/// Multiples of one, two or five times a power of ten.
fn multiples(low: f64, high: f64) -> Vec<f64> {
    let rough = (high - low) / MARKS;
    if !rough.is_finite() || rough <= 0.0 {
        return vec![low];
    }
    let power = 10f64.powf(rough.log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0]
        .map(|times| times * power)
        .into_iter()
        .find(|step| *step >= rough)
        .unwrap_or(rough);
    let first = (low / step).ceil() as i64;
    let places = (first..).map(|n| n as f64 * step);
    places.take_while(|place| *place <= high).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(log: bool, low: f64, high: f64) -> Vec<String> {
        let axis = Axis { log };
        let marks = axis.marks(axis.to(low), axis.to(high));
        let value = |at| if log { 10f64.powf(at) } else { at };
        marks
            .into_iter()
            .map(value)
            .map(crate::plot::number)
            .collect()
    }

    #[test]
    fn marks_are_at_round_values() {
        assert_eq!(labels(false, 0.0, 6.3), ["0", "1", "2", "3", "4", "5", "6"]);
        assert_eq!(
            labels(true, 90.0, 1.1e6),
            ["100", "1,000", "10,000", "100,000", "1,000,000"]
        );
        assert_eq!(labels(true, 900.0, 6000.0), ["1,000", "2,000", "5,000"]);
        assert_eq!(multiples(3.0, 3.0), [3.0]);
    }
}
