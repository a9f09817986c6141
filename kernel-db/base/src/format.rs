//! The formats that a node may write only after an upgrade has finished.
//!
//! A program writes the formats of the protocol version before its own at any time, so those need
//! no entry here. `docs/internals/upgrades.md` describes the switch.

/// Something stored or sent that the previous release cannot handle. Each new format is a variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {}

impl Format {
    /// The protocol version that introduced the format.
    pub const fn since(self) -> u32 {
        match self {}
    }

    /// True if a node may write the format while the protocol version `active` is active.
    pub const fn is_writable(self, active: u32) -> bool {
        active >= self.since()
    }
}
