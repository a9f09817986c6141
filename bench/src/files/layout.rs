//! The users, files and blocks that a file benchmark works on.

use super::{MIX, Shape};

/// Bytes of all files whose blocks are written or read at random, roughly: of large blocks there are fewer, but what an operation needs.
const RANDOM_BYTES_MAX: usize = 64 << 20;

/// What is there before the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    pub users: u64,
    /// Files of a user.
    pub files: u64,
    /// Blocks of a file.
    pub blocks: u64,
    /// Bytes of a block.
    pub block: usize,
    /// Blocks that one sequential read or write covers. It divides `blocks`; other shapes need 1.
    pub request: u64,
    /// The files outlive the run, and later runs with the same layout reuse them. The caller
    /// removes the cluster, or the folder [`super::RETAINED`]. Not for `create` and `delete`.
    pub retained: bool,
}

impl Layout {
    /// With the papers' 40 users, and for the mixes their files: a gigabyte. Other files stay small, as they are filled before each run.
    pub fn of_papers(shape: Shape) -> Self {
        let mut layout = Self::of(shape, None);
        match shape {
            Shape::Write1x20 | Shape::Write20x1 | Shape::Read1x20 | Shape::Read20x1 => {
                (layout.users, layout.files, layout.blocks) = (40, 100, 128);
            }
            // One user's tree.
            Shape::Aggregate => {}
            _ => layout.users = 40,
        }
        layout
    }

    /// So much that filling it does not take longer than a short run; with blocks of `size` bytes, if it is given.
    pub fn of(shape: Shape, size: Option<usize>) -> Self {
        let (users, mut files, mut blocks, block) = match shape {
            // Files as long as the papers': of shorter ones 20 blocks are most, and go to the disk nearly in one piece.
            Shape::Write1x20 | Shape::Read1x20 => (8, 6, 128, 2048),
            Shape::Write20x1 | Shape::Read20x1 => (8, 24, 32, 2048),
            Shape::SeqWrite | Shape::SeqRead => (1, 0, 16, 1 << 20),
            Shape::Aggregate => (10, 100, 0, 4096),
            _ => (16, 4, 64, 4096),
        };
        let block = size.unwrap_or(block);
        // Of a user.
        let most = (RANDOM_BYTES_MAX / block.max(1)) as u64 / users;
        match shape {
            Shape::Write1x20 | Shape::Read1x20 => {
                blocks = blocks.min(most).max(MIX as u64);
                files = files.min(most / blocks).max(1);
            }
            Shape::Write20x1 | Shape::Read20x1 | Shape::Write | Shape::Read => {
                blocks = blocks.min(most / files).max(1);
            }
            _ => {}
        }
        Self {
            users,
            files,
            blocks,
            block,
            request: 1,
            retained: false,
        }
    }

    /// Names the retained files of this layout.
    pub(crate) fn key(&self) -> String {
        let (users, files, blocks, block) = (self.users, self.files, self.blocks, self.block);
        format!("{users}x{files}x{blocks}x{block}")
    }

    /// Whether a run that finds `files` files can use them in place of making its own.
    pub(crate) fn reuses(&self, files: u64) -> bool {
        self.retained && files > 0 && files == self.users * self.files
    }

    /// The block at which a stream starts. It is random, so that short runs cover the whole file.
    pub(crate) fn first_block(&self) -> u64 {
        // The files of `aggregate` have no blocks.
        let requests = (self.blocks / self.request).max(1);
        rand::random_range(0..requests) * self.request
    }

    /// Bytes of one sequential read or write.
    pub fn request_bytes(&self) -> usize {
        self.block * self.request as usize
    }
}
