//! Which nodes hold the replicas of each group, and how a group moves to other nodes.

mod damage;
mod growth;
mod steps;
mod topology;

pub use steps::{Step, Stepper};
pub use topology::{Move, NodeAddress, SYSTEM, Topology};
