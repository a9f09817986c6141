//! The seeded simulator: the state machines of three or more nodes in one thread, over the
//! in-memory fakes.
//!
//! One seed decides everything: how many nodes, delays, losses, duplicates, cut connections, crashes between any two outputs
//! (which lose and tear what was not synced or flushed), disks that are slow or fail, pauses, clocks that are off and jump,
//! and what the clients do. Two runs of a seed give the same transcript. A run is sixty simulated seconds; then all faults
//! heal, and the history is checked: every acknowledged transaction happened exactly once, every refused one did not, those
//! of unknown outcome at most once; single keys are linearizable; transactions are serializable; reads are fresh; money
//! neither comes nor goes; snapshots stay as they were read; all replicas hold the same. Invariants are looked at on the
//! way.
//!
//! * `runs`: many seeds at a time, their totals, injected bugs; `make sim` and `make
//!   sim-mutations`.
//! * `shrink`: a failing run, made smaller. `kept`: such runs, for good.
//! * `plan`: what a run is like. * `world`, `network`, `faults`: events, links, faults. * `moves`:
//!   nodes that come and go. * `machine`, `member`: one node.
//! * `clients`: sessions that work and retry, and keep rows under read leases (`recalls`). * `gateway`: the production
//!   transaction manager of each node. * `load`, `ranks`: their
//!   transactions. * `verdict`, `check`: the end. * `watch`: invariants.
//! * `schema`: schema changes beside writers. `notify`: notifications and advisory locks.
//! * `slots`: slot moves beside writers. `standing`: standing calls and their clients.
//! * `branches`: branches and merges beside writers.
//! * `sequences`: values that leaders take below their ceilings.
//! * `absences`: nodes that stay away, and zones.
//! * `disk_stalls`: disks that stop, and replicas that stand aside.
//! * `late_followers`: appends that leave in bulk. `clean_stops`: elections after a quick restart.
//! * `stalls`: links that hold messages during an election. `votes`: the invariant of the lease.
//!
//! Tests named `quick_*` take a few seconds in all. Tests named `long_*` search hundreds of seeds,
//! and are ignored unless `make test-long` runs them.
//!
//! Left out: the SQL layer, and the row that holds the topology.

mod absences;
mod applies;
mod branches;
mod check;
mod clean_stops;
mod clients;
mod disk_stalls;
mod faults;
mod gateway;
mod kept;
mod late_followers;
mod load;
mod loops;
mod machine;
mod moves;
mod network;
mod notify;
mod plan;
mod ranks;
mod recalls;
mod rng;
mod runs;
mod schema;
mod sequences;
mod shrink;
mod slots;
mod stalls;
mod standing;
mod totals;
mod verdict;
mod votes;
mod watch;
mod world;

use kernel_sim::{member, transcript};
