//! Says in Linux's table of mounts what a mount of the cluster's files shows.
//!
//! The label is the mount's FUSE subtype, as in `fuse.dbfs.5ec05ec05ec05ec0.dbos.ann..%2Fapp`. A program
//! reads it without a request to the mount, which may be stopped. The source stays `dbfs`, because
//! `mount -a` compares that with `/etc/fstab`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
/// Linux takes all options of a mount in one page.
const BYTES_MAX: usize = 1024;

/// What a mount shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MountLabel {
    /// As [`Client::fingerprint`](crate::Client::fingerprint). Empty for a mount of the past.
    pub cluster: String,
    pub database: String,
    pub user: String,
    /// Empty for the trunk.
    pub branch: String,
    /// The directory of the user's tree that is the mount's root.
    pub directory: String,
}

impl MountLabel {
    /// The FUSE subtype. None if it would be too long.
    pub fn subtype(&self) -> Option<String> {
        let fields = [
            &self.cluster,
            &self.database,
            &self.user,
            &self.branch,
            &self.directory,
        ];
        let fields = fields.map(|field| utf8_percent_encode(field, ENCODED).to_string());
        Some(format!("dbfs.{}", fields.join("."))).filter(|text| text.len() <= BYTES_MAX)
    }

    /// The label in the type of a file system, if it has one.
    pub fn of_type(name: &str) -> Option<Self> {
        let fields = name.strip_prefix("fuse.dbfs.")?.split('.');
        let mut fields = fields.map(|field| percent_decode_str(field).decode_utf8().ok());
        let mut next = || fields.next().flatten().map(String::from);
        Some(Self {
            cluster: next()?,
            database: next()?,
            user: next()?,
            branch: next()?,
            directory: next()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_survives_and_adds_no_option() {
        let mut label = MountLabel {
            cluster: "c0de".into(),
            user: "ann.b@é,allow_other".into(),
            directory: "/my files\\".into(),
            ..MountLabel::default()
        };
        let subtype = label.subtype().unwrap();
        assert!(!subtype.contains([',', ' ', '\\']), "{subtype}");
        assert_eq!(
            MountLabel::of_type(&format!("fuse.{subtype}")),
            Some(label.clone())
        );
        assert_eq!(MountLabel::of_type("fuse.dbfs"), None);
        label.directory = "x".repeat(BYTES_MAX);
        assert_eq!(label.subtype(), None);
    }
}
