//! `SET` and `SHOW`. DataFusion's own settings are out of reach, because they include its limits.

use anyhow::{Result, bail};

use crate::error::{SqlError, SqlState};
use crate::kernel::Kernel;

pub const PURPOSE: &str = "dbos.purpose";

/// The kernel's session holds these.
const FORWARDED: [&str; 6] = [
    PURPOSE,
    "dbos.job",
    "dbos_task.index",
    "dbos.workflow",
    "provenance.partial",
    "application_name",
];

/// The settings that never change. The port reports them at the login.
pub const REPORTED: [(&str, &str); 10] = [
    ("server_version", "15.0 (dbos-history)"),
    ("server_encoding", "UTF8"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO, MDY"),
    ("IntervalStyle", "postgres"),
    ("TimeZone", super::values::TIME_ZONE),
    ("extra_float_digits", "3"),
    ("integer_datetimes", "on"),
    ("standard_conforming_strings", "on"),
    ("default_transaction_read_only", "on"),
];

fn forwarded(name: &str) -> Option<&'static str> {
    FORWARDED
        .into_iter()
        .find(|known| known.eq_ignore_ascii_case(name))
}

fn fixed(name: &str) -> Result<&'static str> {
    match REPORTED
        .iter()
        .find(|(known, _)| known.eq_ignore_ascii_case(name))
    {
        Some((_, value)) => Ok(value),
        None => bail!(SqlError::new(
            SqlState::UNDEFINED_OBJECT,
            format!("the history service has no setting \"{name}\"")
        )),
    }
}

pub async fn set(kernel: &Kernel, name: &str, value: Option<&str>) -> Result<()> {
    if let Some(name) = forwarded(name) {
        let value = value.map_or(
            "DEFAULT".to_owned(),
            postgres_protocol::escape::escape_literal,
        );
        return Ok(kernel
            .sql()
            .batch_execute(&format!("SET {name} = {value}"))
            .await?);
    }
    let fixed = fixed(name)?;
    let means_fixed = |value: &str| {
        fixed
            .split(", ")
            .chain([fixed])
            .any(|part| part.eq_ignore_ascii_case(value))
    };
    if !value.is_none_or(means_fixed) {
        bail!(SqlError::unsupported(format!(
            "{name} is always {fixed} in the history service"
        )));
    }
    Ok(())
}

pub async fn get(kernel: &Kernel, name: &str) -> Result<String> {
    match forwarded(name) {
        Some(name) => Ok(kernel
            .sql()
            .query_one(&format!("SHOW {name}"), &[])
            .await?
            .try_get(0)?),
        None => Ok(fixed(name)?.to_owned()),
    }
}
