//! Sizes and counts as users spell them. Each error gives an example.

const NUMBER_MAX: u64 = 1_000_000_000_000_000;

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

/// Digits only, up to 10^15.
pub fn whole_number(text: &str) -> Option<u64> {
    let digits = Some(text.trim()).filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    digits?.parse().ok().filter(|number| *number <= NUMBER_MAX)
}

/// `gpu=2`, or `gpu` for one.
pub fn resource(text: &str) -> Result<(String, u64), String> {
    let (name, count) = text.split_once('=').unwrap_or((text, "1"));
    match whole_number(count) {
        Some(count) if !name.is_empty() => Ok((name.into(), count)),
        _ => Err("expected a name and a whole number, such as gpu=1".into()),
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
}
