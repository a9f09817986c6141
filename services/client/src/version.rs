//! The versions of this program and of a node.

use crate::error::{Error, Result};

/// This program's version.
pub const OWN: &str = env!("CARGO_PKG_VERSION");
/// A client works with the nodes of this version and of later ones.
const NODE_OLDEST: &str = "0.3.0";

/// The numbers of a version, which compare as versions do. None for any other text.
pub fn numbers(version: &str) -> Option<Vec<u32>> {
    version.split('.').map(|part| part.parse().ok()).collect()
}

/// Fails with 55000 if `server`, the result of `version()`, names a node that is too old.
pub fn require_recent_node(server: &str) -> Result<()> {
    let named = server.split_once("kernel-db ");
    let Some(version) = named.and_then(|(_, rest)| rest.split([')', ' ', ',']).next()) else {
        return Ok(());
    };
    if numbers(version).is_none_or(|found| Some(found) >= numbers(NODE_OLDEST)) {
        return Ok(());
    }
    let message =
        format!("the node runs dbos {version}, but dbos {OWN} needs {NODE_OLDEST} or later");
    Err(Error::request(message)
        .sqlstate_is(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE)
        .hint("finish the upgrade: run `dbos down` on all machines, then run `dbos up`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_from_before_the_last_release_is_refused() {
        let check =
            |version| require_recent_node(&format!("PostgreSQL 15.0 (DBOS kernel-db {version})"));
        for version in [NODE_OLDEST, OWN, "0.10.0", "1.0.0", "test"] {
            assert!(check(version).is_ok(), "{version}");
        }
        for version in ["0.1.0", "0.2.0"] {
            let error = check(version).unwrap_err().to_string();
            assert!(error.contains(version), "{error}");
            assert!(error.contains("finish the upgrade"), "{error}");
        }
        assert!(require_recent_node("PostgreSQL 15.18 (Debian 15.18-0+deb12u1)").is_ok());
    }

    #[test]
    fn the_oldest_node_is_of_the_release_before_this_one() {
        assert_eq!(
            numbers(NODE_OLDEST).unwrap()[1] + 1,
            numbers(OWN).unwrap()[1]
        );
    }
}
