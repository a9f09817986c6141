//! Serves the connections of other nodes. The links to them are in `kernel_host::peers`.

pub mod arrivals;
pub mod server;
