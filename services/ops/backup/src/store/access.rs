//! The endpoint and the secrets of a store. They come only from the caller, the `AWS_*` variables and
//! the files in `~/.aws`.
//!
//! No message repeats a value, because it may hold a secret.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use dbos_operation::{Failure, Result};
use dbos_text::{decode, escape};
use rusty_s3::Credentials;

use super::directory::at;
use super::profile::{self, Profile};

const SECRET_FILE_BYTES_MAX: u64 = 1 << 20;

/// What a store needs besides its name. A directory without encryption needs nothing.
#[derive(Clone, Default)]
pub struct Access {
    pub key_file: Option<PathBuf>,
    pub endpoint: Option<String>,
    pub region: Option<String>,
    /// In one of the forms that [`profile`] reads.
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

    /// The order is that of Amazon's tools: the caller's file, the variables, and the shared files.
    pub(super) fn credentials_and_region(&self) -> Result<(Credentials, String)> {
        let name = variable("AWS_PROFILE").unwrap_or_else(|| "default".into());
        let from_variables = credentials(|name| variable(&format!("AWS_{}", name.to_uppercase())));
        let mut profile = Profile::new();
        let credentials = match (&self.credentials_file, from_variables) {
            (Some(path), _) => {
                profile = read_profile(path, &name)?;
                credentials(|name| profile.get(name).cloned()).ok_or_else(|| {
                    Failure::usage(format!(
                        "{} lacks aws_access_key_id or aws_secret_access_key under [{}]",
                        escape::path(path),
                        escape::line(&name)
                    ))
                })?
            }
            (None, Some(credentials)) => credentials,
            (None, None) => {
                for path in shared_files() {
                    profile.extend(read_profile(&path, &name)?);
                }
                credentials(|name| profile.get(name).cloned()).ok_or_else(|| {
                    Failure::usage("an s3:// store needs credentials").hint(format!(
                        "pass --s3-credentials, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
                         add them under [{}] to ~/.aws/credentials",
                        escape::line(&name)
                    ))
                })?
            }
        };
        let mut region = self
            .region
            .clone()
            .or_else(|| variable("AWS_REGION"))
            .or_else(|| variable("AWS_DEFAULT_REGION"))
            .or_else(|| profile.remove("region"))
            .or_else(|| profile.remove("default_region"));
        // The shared files give the region also for credentials from elsewhere.
        if region.is_none() {
            for path in shared_files().iter().filter(|path| path.exists()) {
                region = read_profile(path, &name)?.remove("region").or(region);
            }
        }
        Ok((credentials, region.unwrap_or_else(|| "us-east-1".into())))
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The files that the variables name, or those in `~/.aws` that exist. The last has precedence.
fn shared_files() -> Vec<PathBuf> {
    let find = |(variable_name, file): (&str, &str)| {
        let default = || Some(std::env::home_dir()?.join(".aws").join(file));
        let named = variable(variable_name).map(PathBuf::from);
        named.or_else(|| default().filter(|path| path.exists()))
    };
    let files = [
        ("AWS_CONFIG_FILE", "config"),
        ("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
    ];
    files.into_iter().filter_map(find).collect()
}

fn read_profile(path: &Path, name: &str) -> Result<Profile> {
    profile::parse(&read_secret(path, "credentials file")?, name).map_err(|malformed| {
        Failure::usage(format!(
            "{}, line {}: expected {}",
            escape::path(path),
            malformed.line,
            malformed.expected
        ))
    })
}

fn credentials(value: impl Fn(&str) -> Option<String>) -> Option<Credentials> {
    let id = value("access_key_id")?;
    let secret = value("secret_access_key")?;
    Some(match value("session_token") {
        Some(token) => Credentials::new_with_token(id, secret, token),
        None => Credentials::new(id, secret),
    })
}

/// The text of a small file in UTF-8, or in UTF-16 with a byte order mark. An error calls it `kind`.
pub(super) fn read_secret(path: &Path, kind: &str) -> Result<String> {
    let mut bytes = Vec::new();
    at(
        path,
        at(path, File::open(path))?
            .take(SECRET_FILE_BYTES_MAX)
            .read_to_end(&mut bytes),
    )?;
    let mut text = String::new();
    decode::whole(&bytes, &mut text).map_err(|error| {
        let line = text.matches('\n').count() + 1;
        let path = escape::path(path);
        Failure::usage(format!("{path} is not a {kind}, line {line}: {error}")).hint(error.hint())
    })?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_secret_is_refused_and_not_repeated() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(file.path(), bytes).unwrap();
            read_secret(file.path(), "key file")
        };
        assert_eq!(read(b"\xff\xfek\0").unwrap(), "k");
        assert!(read(b"k\0").unwrap_err().message.contains("NUL"));
        let message = read(b"[default]\nhunter\xe9").unwrap_err().message;
        assert!(
            message.ends_with(", line 2: the text is not valid UTF-8"),
            "{message}"
        );
    }
}
