//! What the event loops of a node stand on: time, memory, the disk, the links to other nodes, and
//! the monitor's records.
//!
//! Nothing here knows an event loop or a gateway; those are in `kernel-node`. Each module imports
//! only modules above it in this table, and a test in `services/testing/tidy` checks that.
//!
//! | Module | Holds |
//! |---|---|
//! | `process` | the end after a fatal error, and the scheduling of threads |
//! | `huge_pages` | the refusal of transparent huge pages |
//! | `files` | small files that survive a crash |
//! | `tasks` | the spawning of tasks |
//! | `metronome` | one timer for all periodic work of an event loop |
//! | `steady_time` | the node's time, which does not follow a jump of the system clock |
//! | `clock` | the highest timestamp that the node has seen |
//! | `timer` | the clock of statements |
//! | `problems` | what needs an operator's attention |
//! | `timekeeper` | the correction of the node's time |
//! | `resources` | the memory budget, and the roles' shares of memory and processors |
//! | `disk` | the data directory, the log writer and the apply threads |
//! | `peers` | the links to other nodes, placement and protocol versions |
//! | `monitor` | events, samples, metrics and the log file |
//! | `restart` | a restart on request |
//! | `shared` | the state that all event loops of a node share |
//! | `storage` | the opening of the log, the state stores and the replicas |
//! | `recover` | a data directory from the survivors of a lost majority |

pub mod clock;
pub mod disk;
pub mod files;
pub mod huge_pages;
pub mod metronome;
pub mod monitor;
pub mod peers;
pub mod problems;
pub mod process;
pub mod recover;
pub mod resources;
pub mod restart;
pub mod shared;
pub mod steady_time;
pub mod storage;
pub mod tasks;
pub mod timekeeper;
pub mod timer;

use kernel_api::{Durability, NodeAddress, NodeConfig, protocol};

/// The state store of a real node.
pub type State = kernel_storage::replaceable::ReplaceableState;
