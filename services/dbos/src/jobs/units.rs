//! Sizes and ranges as users spell them. Each error gives an example.

const ARRAY_TASKS_MAX: u64 = 10_000_000;
const INDEX_MAX: u64 = 1_000_000_000_000_000;
/// The limit of `sched.submit`.
const RANGES_MAX: usize = 1000;

/// The indexes of an array job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Array {
    /// First, last and stride, in ascending order.
    pub ranges: Vec<[u64; 3]>,
    pub throttle: Option<u32>,
}

/// Bytes. K, M, G and T are powers of 1024, with or without `B` or `iB`.
pub fn size(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let unit_at = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, unit) = text.split_at(unit_at.unwrap_or(text.len()));
    let unit = unit.trim().to_ascii_lowercase();
    let is_unit = |prefix: &str| {
        ["", "b", "i", "ib"]
            .iter()
            .any(|s| unit == format!("{prefix}{s}"))
    };
    let power = match ["k", "m", "g", "t"].into_iter().position(is_unit) {
        None if unit == "b" || text == "0" => Some(0),
        position => position.map(|position| position as i32 + 1),
    };
    let bytes = number.parse::<f64>().ok().zip(power);
    match bytes.map(|(number, power)| number * 1024_f64.powi(power)) {
        Some(bytes) if bytes <= 1e18 => Ok(bytes.ceil() as u64),
        _ => Err("expected a size with a unit, such as 512M, 4G or 4GiB".into()),
    }
}

fn whole_number(text: &str) -> Option<u64> {
    let digits = Some(text.trim()).filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    digits?.parse().ok().filter(|number| *number <= INDEX_MAX)
}

/// `1-200`, `1,5,9`, `0-90:10`, each with an optional `%N`.
pub fn array(text: &str) -> Result<Array, String> {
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
    Ok(Array { ranges, throttle })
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

/// `gpu=2`, or `gpu` for one.
pub fn resource(text: &str) -> Result<(String, u64), String> {
    let (name, count) = text.split_once('=').unwrap_or((text, "1"));
    match whole_number(count) {
        Some(count) if !name.is_empty() => Ok((name.into(), count)),
        _ => Err("expected a name and a whole number, such as gpu=1".into()),
    }
}

/// `NAME=VALUE`, or `NAME` for its current value.
pub fn variable(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some(("", _)) => Err("expected NAME=VALUE, such as MODE=fast".into()),
        Some((name, value)) => Ok((name.into(), value.into())),
        None => match std::env::var(text) {
            Ok(value) => Ok((text.into(), value)),
            Err(_) => Err(format!("{text} is not set; give a value, as in {text}=1")),
        },
    }
}

/// A file that a task opens on its worker.
pub fn task_file(text: &str) -> Result<String, String> {
    if text.is_empty() || text == "-" {
        return Err("expected the name of a file that the worker can reach".into());
    }
    Ok(text.into())
}

pub fn http_path(text: &str) -> Result<String, String> {
    match text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => Ok(text.into()),
        false => Err("expected a path without spaces, such as /health".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_need_a_unit() {
        for text in [
            "4G",
            "4g",
            "4GB",
            "4GiB",
            "4Gi",
            "4 GiB",
            "4096M",
            "4294967296B",
        ] {
            assert_eq!(size(text), Ok(4 << 30), "{text}");
        }
        assert_eq!(size("1.5K"), Ok(1536));
        for text in ["", "512", "G", "-1G", "4X", "1e9", "1..2G", "9999999999T"] {
            assert!(size(text).unwrap_err().contains("4GiB"), "{text}");
        }
    }

    #[test]
    fn array_ranges_are_sorted_and_bounded() {
        let parsed = array("20-35:10,7,1-3%2").unwrap();
        assert_eq!(parsed.ranges, [[1, 3, 1], [7, 7, 1], [20, 30, 10]]);
        assert_eq!(parsed.throttle, Some(2));
        for text in ["", "5-1", "1-", "-1", "a-b", "1-5%0", "1-5:0", "1,,2"] {
            assert!(array(text).unwrap_err().contains("1-200"), "{text}");
        }
        assert_eq!(array("0-9:2,1-9:2,4").unwrap().ranges, [[0, 9, 1]]);
        assert!(array("0-10000000").unwrap_err().contains("at most"));
    }
}
