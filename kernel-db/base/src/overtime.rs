//! Extra time for a statement that writes much, so that the node's default timeout does not bound
//! the size of a transaction. The statement earns it by writing temporary files, by streaming its
//! result, or by its progress through a branch or a large commit.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;

use crate::error::Result;
use crate::scratch::ScratchFile;

/// The default value never grows.
#[derive(Clone, Debug, Default)]
pub struct Overtime(Option<Arc<Account>>);

#[derive(Debug)]
struct Account {
    earned_us: AtomicU64,
    max: Duration,
}

impl Overtime {
    pub fn up_to(max: Duration) -> Self {
        let earned_us = AtomicU64::new(0);
        Self(Some(Arc::new(Account { earned_us, max })))
    }

    pub fn earned(&self) -> Duration {
        self.0.as_ref().map_or(Duration::ZERO, |account| {
            Duration::from_micros(account.earned_us.load(Ordering::Relaxed)).min(account.max)
        })
    }

    /// Adds time, unless this is the default value.
    pub fn earn(&self, time: Duration) {
        if let Some(account) = &self.0 {
            let us = time.as_micros() as u64;
            account.earned_us.fetch_add(us, Ordering::Relaxed);
        }
    }

    /// Makes each byte that is written to `file` earn a microsecond.
    pub fn meter(&self, file: Box<dyn ScratchFile>) -> Box<dyn ScratchFile> {
        if self.0.is_none() {
            return file;
        }
        let overtime = self.clone();
        Box::new(Metered { file, overtime })
    }
}

struct Metered {
    file: Box<dyn ScratchFile>,
    overtime: Overtime,
}

impl ScratchFile for Metered {
    fn append(&mut self, data: &[u8]) -> Result<()> {
        self.overtime.earn(Duration::from_micros(data.len() as u64));
        self.file.append(data)
    }

    fn read(&self, offset: u64, length: usize) -> Result<Bytes> {
        self.file.read(offset, length)
    }
}
