//! The endpoint and the secrets of a store. They come only from the caller and the `AWS_*` variables.
//!
//! No message repeats a value, because it may hold a secret.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use dbos_operation::{Failure, Result};
use dbos_text::escape;
use rusty_s3::Credentials;

use super::directory::at;

const SECRET_FILE_BYTES_MAX: u64 = 1 << 20;

/// What a store needs besides its name. A directory without encryption needs nothing.
#[derive(Clone, Default)]
pub struct Access {
    pub key_file: Option<PathBuf>,
    pub endpoint: Option<String>,
    pub region: Option<String>,
    /// In the format of AWS's shared credentials file.
    pub credentials_file: Option<PathBuf>,
}

impl Access {
    pub(super) fn endpoint(&self) -> Result<String> {
        let given = self
            .endpoint
            .clone()
            .or_else(|| variable("AWS_ENDPOINT_URL_S3"));
        given
            .or_else(|| variable("AWS_ENDPOINT_URL"))
            .ok_or_else(|| {
                Failure::usage("an s3:// store needs an endpoint")
                    .hint("pass --s3-endpoint, or set AWS_ENDPOINT_URL")
            })
    }

    pub(super) fn region(&self) -> String {
        let given = self.region.clone().or_else(|| variable("AWS_REGION"));
        given
            .or_else(|| variable("AWS_DEFAULT_REGION"))
            .unwrap_or_else(|| "us-east-1".into())
    }

    pub(super) fn credentials(&self) -> Result<Credentials> {
        let Some(path) = &self.credentials_file else {
            return credentials(variable).ok_or_else(|| {
                Failure::usage("an s3:// store needs credentials").hint(
                    "pass --s3-credentials, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
                )
            });
        };
        let profile = variable("AWS_PROFILE").unwrap_or_else(|| "default".into());
        let (text, section) = (read_secret(path)?, format!("[{profile}]"));
        credentials(|name| setting(&text, &section, name)).ok_or_else(|| {
            let (path, section) = (escape::path(path), escape::line(&section));
            Failure::usage(format!(
                "{path} lacks aws_access_key_id or aws_secret_access_key under {section}"
            ))
        })
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn setting(text: &str, section: &str, name: &str) -> Option<String> {
    let lines = text
        .lines()
        .map(str::trim)
        .skip_while(|line| *line != section)
        .skip(1);
    let mut pairs = lines
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| line.split_once('='));
    let (_, value) = pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
    Some(value.trim().to_owned())
}

fn credentials(value: impl Fn(&str) -> Option<String>) -> Option<Credentials> {
    let (id, secret) = (value("AWS_ACCESS_KEY_ID")?, value("AWS_SECRET_ACCESS_KEY")?);
    Some(match value("AWS_SESSION_TOKEN") {
        Some(token) => Credentials::new_with_token(id, secret, token),
        None => Credentials::new(id, secret),
    })
}

/// The text of a small file in UTF-8, or in UTF-16 with a byte order mark.
pub(super) fn read_secret(path: &Path) -> Result<String> {
    let mut bytes = Vec::new();
    at(
        path,
        at(path, File::open(path))?
            .take(SECRET_FILE_BYTES_MAX)
            .read_to_end(&mut bytes),
    )?;
    let wide = |unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        String::from_utf16_lossy(&units)
    };
    let text = match bytes[..] {
        [0xff, 0xfe, ..] => wide(u16::from_le_bytes),
        [0xfe, 0xff, ..] => wide(u16::from_be_bytes),
        _ => String::from_utf8_lossy(&bytes).into_owned(),
    };
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}
