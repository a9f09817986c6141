//! Carries each group's leader over a clean restart, in the file `LEADERS`.
//!
//! A line holds a group, a term and the node that led in it. That stays true for ever, so an
//! outdated file misleads nobody. Without the file, the first elections only take longer.

use std::collections::BTreeMap;
use std::path::Path;

use crate::files::write_durably;
use kernel_replication::partition::LastLeader;

const NAME: &str = "LEADERS";

/// By group.
pub type LastLeaders = BTreeMap<u32, LastLeader>;

pub fn save(data_dir: &Path, leaders: &LastLeaders) {
    let line =
        |(group, last): (&u32, &LastLeader)| format!("{group} {} {}\n", last.term, last.node);
    let text: String = leaders.iter().map(line).collect();
    if let Err(error) = write_durably(&data_dir.join(NAME), &text) {
        tracing::warn!("the next start will wait for an election timeout: {error}");
    }
}

/// Reads the file and removes it. A damaged file counts as none.
pub fn take(data_dir: &Path) -> LastLeaders {
    let path = data_dir.join(NAME);
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    // There is none after a crash.
    let _ = std::fs::remove_file(&path);
    let leaders: Option<LastLeaders> = text.split_inclusive('\n').map(parse).collect();
    leaders.unwrap_or_default()
}

fn parse(line: &str) -> Option<(u32, LastLeader)> {
    let (group, rest) = line.strip_suffix('\n')?.split_once(' ')?;
    let (term, node) = rest.split_once(' ')?;
    let last = LastLeader {
        term: term.parse().ok()?,
        node: node.parse().ok()?,
    };
    Some((group.parse().ok()?, last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leaders_are_read_once_and_only_from_a_whole_file() {
        let dir = tempfile::tempdir().unwrap();
        let leaders = LastLeaders::from([(4, LastLeader { term: 7, node: 12 })]);
        save(dir.path(), &leaders);
        assert_eq!(take(dir.path()), leaders);
        assert!(take(dir.path()).is_empty());
        for damaged in ["4 7 1", "4 7 12\nrubbish\n", "4 7\n"] {
            std::fs::write(dir.path().join(NAME), damaged).unwrap();
            assert!(take(dir.path()).is_empty(), "{damaged:?}");
        }
    }
}
