//! The certificates of a secure cluster.
//!
//! | File in the cluster's directory | Content |
//! |---|---|
//! | `tls/authority.pem` | the authority's certificate and key |
//! | `tls/next-authority.pem` | its successor, during `cert rotate --authority` |
//! | `tls/ca.crt`, `node-N/tls/ca.crt` | the certificates of both |
//! | `tls/admin.pem` | the certificate and key of the role `dbos` |
//! | `tls/worker.pem` | those of the role `dbos_cluster_worker` |
//! | `tls/owners/ROLE.pem` | a short-lived login as the owner of workflow tables |
//! | `node-N/tls/node.pem` | the node's certificate and key |
//!
//! A certificate shares a file with its key, so one rename replaces both.

mod authority;
mod enable;
mod files;
mod rotation;
mod setup;

pub(crate) use authority::Authority;
pub(crate) use enable::enable;
pub use files::{ADMINISTRATOR, Credentials, ROOTS, expiry, issue_server, write_private};
pub(crate) use files::{adopt, authority, create, equip_node, renew_if_due};
pub use rotation::{Issued, RELOAD, issue, rotate};
pub(crate) use setup::set_up;
