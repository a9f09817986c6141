//! The file `PROTOCOL` of a data directory. Its node writes it, and a restart command reads
//! it.

use std::io::ErrorKind;
use std::path::Path;

use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};

use super::{PROTOCOL, PROTOCOL_OLDEST};

/// The contents of the file. Both versions are 0 in a directory without it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VersionFile {
    /// A program must know this version to open the directory.
    pub floor: u32,
    /// The version whose formats the node may write.
    pub active: u32,
}

impl VersionFile {
    /// The file's name.
    pub const NAME: &str = "PROTOCOL";

    /// Refuses a directory that needs a newer program with F0000, and a damaged file with XX001.
    pub fn read(data_dir: &Path) -> Result<Self> {
        let path = data_dir.join(Self::NAME);
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => {
                let message = format!("cannot read {}: {error}", path.display());
                return Err(Error::new(sqlstate::IO_ERROR, message));
            }
        };
        let Some(file) = Self::parse(&text) else {
            let message = format!("{} is damaged", path.display());
            return Err(Error::new(sqlstate::DATA_CORRUPTED, message).hint(REPLACE_NODE_HINT));
        };
        if file.floor > PROTOCOL {
            let message = format!(
                "data directory {} needs protocol version {}, but this dbos has version {PROTOCOL}",
                data_dir.display(),
                file.floor
            );
            let hint = "the cluster was upgraded: run the newer version of dbos";
            return Err(Error::new(sqlstate::CONFIG_FILE_ERROR, message).hint(hint));
        }
        Ok(file)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let mut field = |name: &str| lines.next()?.strip_prefix(name)?.parse::<u32>().ok();
        let floor = field("floor ")?;
        let active = field("active ")?;
        (active <= floor).then_some(Self { floor, active })
    }

    /// The text that [`Self::read`] reads.
    pub fn text(self) -> String {
        format!("floor {}\nactive {}\n", self.floor, self.active)
    }

    /// F0000 if this program could not join the node's cluster while that keeps running.
    pub fn check_rolling_restart(self) -> Result<()> {
        let active = self.active;
        if active == 0 || active >= PROTOCOL_OLDEST {
            return Ok(());
        }
        // The advice is not a hint, because a running node drops the hints of its successor's
        // check.
        let message = format!(
            "the cluster is at protocol version {active}, but this dbos runs only beside version \
             {PROTOCOL_OLDEST} or later. Finish that switch first: run the previous release on all \
             nodes, and start or remove those that are down, until `dbos.versions` shows \
             {PROTOCOL_OLDEST} as active. Or run `dbos down` on all machines, and then `dbos up` \
             with this dbos"
        );
        Err(Error::new(sqlstate::CONFIG_FILE_ERROR, message))
    }
}
