//! Checks that make the value of a setting canonical.

use std::ops::RangeInclusive;

use crate::quote::identifier_list;
use kernel_base::error::{Error, Result};

/// PostgreSQL's units of time in milliseconds, and of memory in kilobytes; largest first.
const TIME_UNITS: &[(&str, u64)] = &[
    ("d", 86_400_000),
    ("h", 3_600_000),
    ("min", 60_000),
    ("s", 1_000),
    ("ms", 1),
];
const MEMORY_UNITS: &[(&str, u64)] =
    &[("TB", 1 << 30), ("GB", 1 << 20), ("MB", 1 << 10), ("kB", 1)];

/// A number of `unit` (`ms` or `kB`) in the largest unit that it is a whole number of.
pub(super) fn in_units(number: u64, unit: &str) -> String {
    let units = if unit == "ms" {
        TIME_UNITS
    } else {
        MEMORY_UNITS
    };
    match units.iter().find(|(_, size)| number.is_multiple_of(*size)) {
        Some((name, size)) if number > 0 => format!("{}{name}", number / size),
        _ => number.to_string(),
    }
}

fn bad(hint: impl Into<String>) -> Error {
    Error::invalid_parameter("invalid value").hint(hint)
}

fn other(hint: &str) -> Error {
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, "value not supported").hint(hint)
}

pub(super) fn any(value: &str) -> Result<String> {
    Ok(value.to_owned())
}

pub(super) fn only(value: &str, allowed: &[&str]) -> Result<String> {
    match allowed.iter().find(|a| a.eq_ignore_ascii_case(value)) {
        Some(found) => Ok((*found).to_owned()),
        None => Err(other(&format!("available values: {}", allowed.join(", ")))),
    }
}

pub(super) fn boolean(value: &str, only: Option<bool>) -> Result<String> {
    let parsed = match value.to_ascii_lowercase().as_str() {
        "on" | "true" | "yes" | "1" | "t" | "y" => true,
        "off" | "false" | "no" | "0" | "f" | "n" => false,
        _ => return Err(bad("use on or off")),
    };
    let shown = if parsed { "on" } else { "off" };
    match only {
        Some(only) if only != parsed => Err(other(if only {
            "only on is supported"
        } else {
            "only off is supported"
        })),
        _ => Ok(shown.to_owned()),
    }
}

pub(super) fn encoding(value: &str) -> Result<String> {
    let plain: String = value
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .collect::<String>()
        .to_ascii_lowercase();
    match plain.as_str() {
        "utf8" | "unicode" => Ok("UTF8".to_owned()),
        _ => Err(other("the only client encoding is UTF8")),
    }
}

pub(super) fn min_messages(value: &str) -> Result<String> {
    let value = value.to_ascii_lowercase();
    if severity_rank(&value).is_some() {
        Ok(value)
    } else {
        Err(bad(
            "available values: debug5, debug4, debug3, debug2, debug1, log, notice, warning, error",
        ))
    }
}

/// Order of message severities, lowest first.
pub fn severity_rank(severity: &str) -> Option<u8> {
    let rank = match severity.to_ascii_lowercase().as_str() {
        "debug" | "debug1" | "debug2" | "debug3" | "debug4" | "debug5" => 0,
        "log" => 1,
        "notice" => 2,
        "warning" => 3,
        "error" => 4,
        // INFO is always sent.
        "info" => u8::MAX,
        _ => return None,
    };
    Some(rank)
}

pub(super) fn isolation(value: &str) -> Result<String> {
    let value = value.to_ascii_lowercase();
    match value.as_str() {
        "serializable" | "repeatable read" | "read committed" | "read uncommitted" => Ok(value),
        _ => Err(bad(
            "available values: serializable, repeatable read, read committed, read uncommitted",
        )),
    }
}

pub(super) fn float_digits(value: &str) -> Result<String> {
    match value.trim().parse::<i32>() {
        Ok(1..=3) => Ok(value.trim().to_owned()),
        Ok(-15..=0) => Err(other(
            "floats are shown in their shortest exact form: use 1, 2 or 3",
        )),
        _ => Err(bad("use a number from 1 to 3")),
    }
}

/// As `only`, where PostgreSQL has no other values either.
pub(super) fn one_of(value: &str, allowed: &[&str]) -> Result<String> {
    only(value, allowed).map_err(|_| bad(format!("available values: {}", allowed.join(", "))))
}

/// Every commit is durable on a majority, which satisfies each of these levels.
pub(super) fn synchronous_commit(value: &str) -> Result<String> {
    let levels = ["on", "off", "local", "remote_write", "remote_apply"];
    boolean(value, None).or_else(|_| one_of(value, &levels))
}

pub(super) fn search_path(value: &str) -> Result<String> {
    match identifier_list(value, ',') {
        Some(_) => Ok(value.to_owned()),
        None => Err(bad("use schema names separated by commas")),
    }
}

pub(super) fn integer(value: &str) -> Result<String> {
    let number = value.trim().parse::<u16>();
    number
        .map(|n| n.to_string())
        .map_err(|_| bad("use a whole number"))
}

pub(super) fn positive_real(value: &str) -> Result<String> {
    match value.trim().parse::<f64>() {
        Ok(number) if number >= 0.0 && number.is_finite() => Ok(number.to_string()),
        _ => Err(bad("use a number that is not negative")),
    }
}

pub(super) fn real_in(value: &str, range: RangeInclusive<f64>) -> Result<String> {
    let number = value.trim().parse().ok().filter(|n| range.contains(n));
    number.map(|number: f64| number.to_string()).ok_or_else(|| {
        let (min, max) = range.into_inner();
        if max < f64::MAX {
            bad(format!("use a number from {min} to {max}"))
        } else {
            bad(format!("use a number of at least {min}"))
        }
    })
}

/// A whole number of `unit`. The value may name another unit of the same kind.
pub(super) fn integer_in(
    value: &str,
    unit: Option<&str>,
    range: RangeInclusive<i32>,
) -> Result<String> {
    let number = match (value.trim().parse::<i32>(), unit) {
        (Ok(number), _) => Some(number),
        (_, Some("ms")) => milliseconds(value)?.parse().ok(),
        (_, Some("8kB")) => kilobytes(value)?.parse().ok().map(|kb: i32| kb / 8),
        (_, Some(_)) => kilobytes(value)?.parse().ok(),
        (_, None) => None,
    };
    let (min, max) = (range.start(), range.end());
    let number = number.filter(|number| range.contains(number));
    let number = number.ok_or_else(|| bad(format!("use a whole number from {min} to {max}")))?;
    Ok(number.to_string())
}

/// `none`, `all`, or a list of PL/pgSQL's extra checks.
pub(super) fn extra_checks(value: &str) -> Result<String> {
    let checks = [
        "shadowed_variables",
        "strict_multi_assignment",
        "too_many_rows",
    ];
    one_of(value, &["all", "none"]).or_else(|_| {
        let names = value.split(',').map(|name| one_of(name.trim(), &checks));
        Ok(names.collect::<Result<Vec<_>>>()?.join(", "))
    })
}

/// A time with PostgreSQL's units; canonical in milliseconds.
pub(super) fn milliseconds(value: &str) -> Result<String> {
    quantity(value, TIME_UNITS)
}

/// A time with PostgreSQL's units; canonical in seconds.
pub(super) fn seconds(value: &str) -> Result<String> {
    match value.trim().strip_suffix("ms") {
        Some(number) => {
            let ms: f64 = milliseconds(number)?.parse().unwrap_or(0.0);
            Ok((ms / 1_000.0).round().to_string())
        }
        None => quantity(value, &[("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1)]),
    }
}

/// An amount of memory with PostgreSQL's units; canonical in kilobytes.
pub(super) fn kilobytes(value: &str) -> Result<String> {
    quantity(value, MEMORY_UNITS)
}

fn quantity(value: &str, units: &[(&str, u64)]) -> Result<String> {
    let value = value.trim();
    let end = value.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, unit) = value.split_at(end.unwrap_or(value.len()));
    let size = match unit.trim() {
        "" => Some(1),
        unit => units.iter().find(|(name, _)| *name == unit).map(|u| u.1),
    };
    let number = number.parse::<f64>().ok().zip(size);
    match number.map(|(number, size)| (number * size as f64).round()) {
        // PostgreSQL's bound: an int4 of the smallest unit.
        Some(number) if number <= f64::from(i32::MAX) => Ok(number.to_string()),
        _ => {
            let names: Vec<&str> = units.iter().rev().map(|(name, _)| *name).collect();
            let names = names.join(", ");
            Err(bad(format!(
                "use a number from 0 to 2147483647, or with a unit: {names}"
            )))
        }
    }
}
