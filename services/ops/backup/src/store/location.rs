//! The name of a store: a directory, or `s3://BUCKET/PREFIX`.

use std::path::Path;

use dbos_operation::{Failure, Result};
use dbos_text::escape;

use super::directory::at;
use super::{Access, ENCRYPTED, s3};

/// Where a store is, and how to get into it.
#[derive(Clone, Copy)]
pub struct Location<'a> {
    /// A directory, or `s3://BUCKET/PREFIX`.
    pub path: &'a Path,
    pub access: &'a Access,
}

impl Location<'_> {
    pub(super) fn url(&self) -> Option<&str> {
        self.path
            .to_str()
            .filter(|text| text.contains("://") || text.starts_with("s3:"))
    }

    pub(crate) fn is_bucket(&self) -> bool {
        self.url().is_some()
    }

    /// True unless this is a directory without encryption.
    pub fn needs_access(&self) -> bool {
        self.url().is_some() || self.path.join(ENCRYPTED).exists()
    }

    /// A name that does not depend on the working directory, or on whether the store exists.
    pub(crate) fn absolute(&self) -> Result<String> {
        let name = match self.url() {
            Some(url) => s3::split(url).map(|_| url.to_owned())?,
            None => at(self.path, std::path::absolute(self.path))?
                .to_string_lossy()
                .into_owned(),
        };
        Ok(name.trim_end_matches('/').to_owned())
    }

    /// Refuses a name that scp, rsync or rclone would take for another machine, unless such a directory
    /// exists. A backup would silently stay on this one.
    pub(crate) fn refuse_remote(&self) -> Result<()> {
        if self.is_bucket() || !is_remote(&self.path.to_string_lossy()) || self.path.exists() {
            return Ok(());
        }
        let shown = escape::path(self.path);
        let message =
            format!("{shown} looks like a remote of another tool, which dbos cannot reach");
        Err(Failure::usage(message).hint(format!(
            "name a mounted directory or s3://BUCKET/PREFIX; for a local directory, write ./{shown}"
        )))
    }
}

fn is_remote(name: &str) -> bool {
    let first = name.split('/').next().unwrap_or_default();
    let Some((host, rest)) = first.split_once(':') else {
        return name.starts_with(r"\\");
    };
    let is_time = host.ends_with(|c: char| c.is_ascii_digit())
        && rest.starts_with(|c: char| c.is_ascii_digit());
    !is_time || host.contains('@')
}

#[cfg(test)]
mod tests {
    use super::is_remote;

    #[test]
    fn a_colon_makes_a_remote_unless_it_is_part_of_a_time_or_a_path() {
        for name in [
            "me@nas:/srv/x",
            "nas:x",
            "10.0.0.1:/x",
            "b2:x/y",
            ":s3:x",
            r"\\nas\x",
        ] {
            assert!(is_remote(name), "{name}");
        }
        for name in ["x", "./nas:x", "/srv/a:b", "db-2027-01-02T03:04:05/x"] {
            assert!(!is_remote(name), "{name}");
        }
    }
}
