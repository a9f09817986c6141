//! Client of the kernel and, for the same SQL, of any PostgreSQL.
//!
//! * [`Target`]: where to connect: a URL, several URLs of one cluster separated by commas, any `postgres://` server.
//! * [`Client`]: `connect`, then `call` for statements that may write, `read` for those that do not, `read_all` for reads
//!   over all partitions, `install_schema`. All are `async`, take `&self`, and are pipelined when polled together.
//!   On a cluster a call goes straight to the leader of its key's partition and follows it when it moves; calls are
//!   numbered within a session, so that one whose outcome is unknown is retried and runs at most once (I11).
//!   A slow call is not repeated while its node responds to pings.
//! * [`Client::connect_briefly`]: a client for a command, which starts with the fewest connections and
//!   round trips.
//! * [`Client::call_rows`]: as `call`, over a lean connection that costs the client less.
//! * [`Client::stand`] and [`Client::watch`]: a [`StandingCall`] gets results as the leader commits them.
//! * [`Options`]: connections, calls in flight, deadline. [`Stats`]: retries and reconnects so far, for benchmarks.
//! * [`Client::read_cached`]: rows read by their whole primary keys stay in memory until somebody changes them;
//!   [`Client::kept`] takes them from there at once.
//! * [`Transport`]: a node on this machine is reached over its Unix socket, unless TCP is selected.
//! * [`Login`]: the settings of a connection, from libpq's [`Parameters`] and variables.
//! * [`Error`] says which class it is: wrong request, try again (retries exhausted), outcome unknown.
//! * [`local_postgres::LocalPostgres`]: a private PostgreSQL for tests and benchmarks.
//!
//! Order: calls with keys of one partition that are first polled in order are sent in order, and without a failure they
//! run in that order, but for those that write in several partitions: these run side by side with what is sent after them.
//! `call` and `call_rows` have separate connections, and no order between them. A retry may run behind later calls.
//! A caller that needs an order awaits the earlier call.
//!
//! Left out: transaction blocks, COPY, notifications.

mod announcement;
mod answer;
pub mod attribution;
mod cache;
mod client;
mod cluster;
mod connection;
mod error;
#[doc(hidden)]
pub mod full_cache;
mod key;
mod lane;
#[doc(hidden)]
pub mod launcher;
pub mod listener;
pub mod local_postgres;
mod login;
mod migrations;
mod mount_label;
mod numbers;
#[doc(hidden)]
pub mod periods;
mod pings;
pub mod ports;
mod recalls;
mod retry;
mod rows;
mod stagger;
mod target;
mod transport;
mod unix_socket;
mod version;
mod window;
mod wire;

pub use answer::Rows;
pub use cache::{CacheStats, Kept, Lease, LeaseId, RecallHook};
pub use client::{
    Call, Client, Options, RangeLeases, StandOptions, StandingCall, Stats, WAIT_FOR_CHANGE, Writes,
};
pub use cluster::{Node, ServerKind, Topology};
pub use connection::{OwnedParams, Params};
pub use error::{Class, Error, Result};
pub use key::{PartitionKey, SLOTS};
pub use login::{
    CREDENTIAL_VARIABLES, Driver, Login, Parameters, cancel, first_login,
    remove_connection_variables, reserve_ports, url_encode, whole_urls, with_parameters,
    with_setting, without_inherited_demands, without_password,
};
pub use migrations::{MIGRATION_COMMENTS, NO_MIGRATION, Service, SqlFile};
pub use mount_label::MountLabel;
pub use rows::{field, first_field, first_row};
pub use stagger::first_success;
pub use target::{RELAY_ADDRESS, RELAY_DIRECTORY, Target};
pub use tokio_postgres::Row;
pub use tokio_postgres::types::{FromSql, ToSql};
pub use transport::{Connected, LocalNode, Transport};
#[doc(hidden)]
pub use wire::sending_here;
