//! Password logins, and the bounds on clients that have not logged in.

mod lobby;
pub mod scram;
mod throttle;

pub use lobby::{Guest, Lobby};
pub use throttle::Throttle;
