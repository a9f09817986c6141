//! Extra time for a statement that writes much, so that the node's default timeout does not bound
//! the size of a transaction. The statement earns it by writing temporary files, by streaming its
//! result, or by its progress through a branch.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;

use crate::error::Result;
use crate::scratch::ScratchFile;

/// One microsecond for each byte. The default value never grows.
#[derive(Clone, Debug, Default)]
pub struct Overtime(Option<Arc<AtomicU64>>);

impl Overtime {
    pub fn allowed() -> Self {
        Self(Some(Arc::default()))
    }

    pub fn earned(&self) -> Duration {
        let bytes = self.0.as_ref().map(|bytes| bytes.load(Ordering::Relaxed));
        Duration::from_micros(bytes.unwrap_or(0))
    }

    /// Adds time, unless this is the default value.
    pub fn earn(&self, time: Duration) {
        if let Some(earned_us) = &self.0 {
            earned_us.fetch_add(time.as_micros() as u64, Ordering::Relaxed);
        }
    }

    /// Makes writes to `file` earn time.
    pub fn meter(&self, file: Box<dyn ScratchFile>) -> Box<dyn ScratchFile> {
        match self.0.clone() {
            Some(bytes) => Box::new(Metered { file, bytes }),
            None => file,
        }
    }
}

struct Metered {
    file: Box<dyn ScratchFile>,
    bytes: Arc<AtomicU64>,
}

impl ScratchFile for Metered {
    fn append(&mut self, data: &[u8]) -> Result<()> {
        self.bytes.fetch_add(data.len() as u64, Ordering::Relaxed);
        self.file.append(data)
    }

    fn read(&self, offset: u64, length: usize) -> Result<Bytes> {
        self.file.read(offset, length)
    }
}
