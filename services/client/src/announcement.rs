//! What a node says about its cluster when it greets a connection.

use crate::cluster::{Node, Topology};
use crate::key::SLOTS;

/// The ParameterStatus that holds the node's version, the number of partitions, the cluster's
/// fingerprint, and `ID=ADDRESS` of some nodes, with spaces between them.
pub const PARAMETER: &str = "dbos.cluster";

pub struct Announcement {
    /// The part of `version()` that names the kernel.
    pub version: String,
    pub fingerprint: String,
    /// No partition has a leader in it, and no node counts as alive.
    pub topology: Topology,
}

impl Announcement {
    pub fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split(' ');
        let version = format!("kernel-db {}", fields.next()?);
        let partitions: u16 = fields.next()?.parse().ok()?;
        let fingerprint = fields.next()?.to_owned();
        let node = |field: &str| {
            let (node_id, address) = field.split_once('=')?;
            Some(Node {
                node_id: node_id.parse().ok()?,
                address: address.to_owned(),
                alive: false,
            })
        };
        let topology = Topology {
            nodes: fields.map(node).collect::<Option<_>>()?,
            leaders: vec![None; partitions.into()],
        };
        let is_valid = (1..=SLOTS).contains(&partitions);
        is_valid.then_some(Self {
            version,
            fingerprint,
            topology,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_well_formed_announcement_is_used() {
        let parsed = Announcement::parse("0.4.0 4 c0de 1=127.0.0.1:5440 7=[::1]:9").unwrap();
        assert_eq!(parsed.version, "kernel-db 0.4.0");
        assert_eq!(parsed.fingerprint, "c0de");
        assert_eq!(parsed.topology.partitions(), 4);
        assert_eq!(parsed.topology.nodes[1].address, "[::1]:9");
        for text in [
            "",
            "0.4.0 4",
            "0.4.0 0 c0de",
            "0.4.0 1025 c0de",
            "0.4.0 4 c0de x=h:1",
        ] {
            assert!(Announcement::parse(text).is_none(), "{text}");
        }
    }
}
