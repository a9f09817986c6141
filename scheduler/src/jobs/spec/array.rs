//! The indexes of an array job.

use std::str::FromStr;

use dbos_text::units::whole_number;

const ARRAY_TASKS_MAX: u64 = 10_000_000;

/// The limit of `sched.submit`.
const RANGES_MAX: usize = 1000;

/// The indexes of an array job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Array {
    /// First, last and stride, in ascending order.
    pub ranges: Vec<[u64; 3]>,
    /// The most tasks that run at the same time.
    pub throttle: Option<u32>,
}

impl FromStr for Array {
    type Err = String;

    /// `1-200`, `1,5,9`, `0-90:10`, each with an optional `%N`.
    fn from_str(text: &str) -> Result<Self, String> {
        let example = "expected indexes such as 1-200, 1,5,9, 0-90:10 or 1-200%20";
        let (list, throttle) = text.split_once('%').unzip();
        let throttle = throttle.map(|n| n.trim().parse().ok().filter(|n| *n > 0).ok_or(example));
        let ranges = list.unwrap_or(text).split(',').map(range);
        let mut ranges: Vec<[u64; 3]> = ranges.collect::<Option<_>>().ok_or(example)?;
        ranges.sort_unstable();
        let tasks = ranges
            .iter()
            .map(|[first, last, stride]| (last - first) / stride + 1);
        if tasks.fold(0, u64::saturating_add) > ARRAY_TASKS_MAX {
            return Err(format!("an array has at most {ARRAY_TASKS_MAX} tasks"));
        }
        if ranges.len() > RANGES_MAX || ranges.windows(2).any(|pair| pair[0][1] >= pair[1][0]) {
            ranges = union(&ranges);
        }
        if ranges.len() > RANGES_MAX {
            return Err(format!(
                "the indexes form more than {RANGES_MAX} evenly spaced ranges; submit several arrays"
            ));
        }
        let throttle = throttle.transpose()?;
        Ok(Self { ranges, throttle })
    }
}

/// The indexes of ranges that interleave or overlap, as ranges that follow each other.
fn union(ranges: &[[u64; 3]]) -> Vec<[u64; 3]> {
    let expand = |&[first, last, stride]: &[u64; 3]| (first..=last).step_by(stride as usize);
    let mut indexes: Vec<u64> = ranges.iter().flat_map(expand).collect();
    indexes.sort();
    indexes.dedup();
    let mut merged: Vec<[u64; 3]> = Vec::new();
    for index in indexes {
        match merged.last_mut() {
            Some([first, last, stride]) if *first == *last || index - *last == *stride => {
                (*stride, *last) = (index - *last, index);
            }
            _ => merged.push([index, index, 1]),
        }
    }
    merged
}

fn range(text: &str) -> Option<[u64; 3]> {
    let (bounds, stride) = text.split_once(':').unwrap_or((text, "1"));
    let (first, last) = bounds.split_once('-').unwrap_or((bounds, bounds));
    let (first, last) = (whole_number(first)?, whole_number(last)?);
    let stride = whole_number(stride).filter(|stride| *stride > 0)?;
    Some([first, last - last.checked_sub(first)? % stride, stride])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn array_ranges_are_sorted_and_bounded() {
        let parsed = Array::from_str("20-35:10,7,1-3%2").unwrap();
        assert_eq!(parsed.ranges, [[1, 3, 1], [7, 7, 1], [20, 30, 10]]);
        assert_eq!(parsed.throttle, Some(2));
        for text in ["", "5-1", "1-", "-1", "a-b", "1-5%0", "1-5:0", "1,,2"] {
            assert!(
                Array::from_str(text).unwrap_err().contains("1-200"),
                "{text}"
            );
        }
        assert_eq!(
            Array::from_str("0-9:2,1-9:2,4").unwrap().ranges,
            [[0, 9, 1]]
        );
        assert!(
            Array::from_str("0-10000000")
                .unwrap_err()
                .contains("at most")
        );
    }
}
