//! What a snapshot does about a large transaction that has committed below it.

/// The leaders attach such a transaction's chunks with one entry, and then move them into their
/// tables. That takes seconds or minutes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LargeCommits {
    /// The snapshot waits until the tables and the journal have all writes. This is for readers of
    /// whole stores, such as backups.
    #[default]
    Await,
    /// The snapshot waits only until the chunks are attached (`partition::attached`).
    Pass,
}
