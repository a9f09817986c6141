//! The schema `governance`, and the statements of `dbos governance` and `dbos forget`.
//!
//! Each file says what its parameters are.

mod session;

use dbos_client::Service;

pub use session::{Session, Spelling, subject};

/// Purposes, opt-outs and erasures. The commands install it when they first need it.
pub const SERVICE: Service = Service {
    name: "governance",
    tables: &[
        "governance.purpose",
        "governance.opt_out",
        "governance.forgotten",
    ],
    migrations: &[sql_file!("governance/0001_tables.sql")],
    procedures: &[sql_file!("governance/comments.sql")],
    replaceable: &[],
};

pub(crate) const ADD_LINKS: &str = include_str!("../../sql/governance/add_links.sql");
pub(crate) const ADD_UNCERTAIN: &str = include_str!("../../sql/governance/add_uncertain.sql");
pub(crate) const ARCHIVE_REQUEST: &str = include_str!("../../sql/governance/archive_request.sql");
pub(crate) const BACKUPS: &str = include_str!("../../sql/governance/backups.sql");
pub const DECLARE: &str = include_str!("../../sql/governance/declare.sql");
pub(crate) const DROPPED_TABLES: &str = include_str!("../../sql/governance/dropped_tables.sql");
pub(crate) const ERASED: &str = include_str!("../../sql/governance/erased.sql");
pub(crate) const HAS_ARCHIVE: &str = include_str!("../../sql/governance/has_archive.sql");
pub const MARK: &str = include_str!("../../sql/governance/mark.sql");
pub const PURPOSES: &str = include_str!("../../sql/governance/purposes.sql");
pub(crate) const REQUEST: &str = include_str!("../../sql/governance/request.sql");
pub(crate) const TABLES: &str = include_str!("../../sql/governance/tables.sql");
pub(crate) const TRAIL: &str = include_str!("../../sql/governance/trail.sql");
