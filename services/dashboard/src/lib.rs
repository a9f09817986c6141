//! The web dashboard: an HTTP server that is one more stateless SQL client of the cluster.
//!
//! The pages in `web/` run in the browser. Each panel names a query in `sql/` and sends its
//! parameters, and the server returns the rows with the query's text. Both folders are embedded in
//! the binary. The server keeps only idle connections and logins, so killing it loses no data.
//!
//! * Values reach the database only as parameters, and the browser only as JSON.
//! * Panels run on read-only connections, and move to another node if theirs stops responding.
//! * [`Access`] decides which requests are served. Actions and the console need its token.
//! * On a secure cluster a user may log in instead, and then has exactly the rights of that role.

mod access;
mod actions;
mod assets;
mod cluster;
mod console;
mod database;
mod download;
mod error;
mod export;
mod file_diff;
mod listener;
mod logins;
mod panels;
mod routes;
mod table;

pub use access::{Access, new_token};
pub use cluster::{Cluster, NodeAction, Process, ProcessState};
pub use listener::check_certificate;
pub use panels::names as panel_names;
pub use routes::serve;
