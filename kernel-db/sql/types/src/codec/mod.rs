//! Values as stored bytes: ordered keys, compact rows, and the slot of a partition key.

pub mod key;
pub mod row;
mod slot;
pub mod value;

pub use slot::{slot, slot_of_entry, slot_of_key};
