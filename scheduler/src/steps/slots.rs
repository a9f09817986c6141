//! The processors and GPUs that the steps of an allocation hold.
//!
//! Each is one byte of a file, which a step's client locks. So a client that is killed frees its own.
//! The file's length counts the steps, and its first byte lets one client choose at a time.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::sys::lock_byte;

/// Processors and GPUs on one node.
pub type Need = [usize; 2];

pub struct Slots {
    file: File,
    /// What the job has on each node.
    size: Need,
}

impl Slots {
    pub fn open(path: &Path, size: Need) -> io::Result<Self> {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(path)?;
        Ok(Self { file, size })
    }

    fn alone<T>(&self, work: impl FnOnce() -> T) -> T {
        lock_byte(&self.file, 0, true, true);
        let result = work();
        lock_byte(&self.file, 0, false, false);
        result
    }

    pub fn next_step_id(&self) -> io::Result<u64> {
        self.alone(|| {
            let id = self.file.metadata()?.len();
            self.file.set_len(id + 1).map(|()| id)
        })
    }

    /// Meets each need on another of `nodes`, or takes nothing. Returns those nodes with their GPUs.
    pub fn take(&self, nodes: &[usize], needs: &[Need]) -> Option<Vec<(usize, Vec<usize>)>> {
        let free = |bytes: &[usize]| {
            bytes
                .iter()
                .for_each(|at| _ = lock_byte(&self.file, *at, false, false))
        };
        self.alone(|| {
            let (mut chosen, mut held) = (Vec::new(), Vec::new());
            for node in nodes {
                let Some(need) = needs.get(chosen.len()) else {
                    break;
                };
                let first = 1 + node * (self.size[0] + self.size[1]);
                let [cpus, gpus] = [(0, first), (1, first + self.size[0])].map(|(kind, from)| {
                    let all = from..from + self.size[kind];
                    Vec::from_iter(
                        all.filter(|at| lock_byte(&self.file, *at, true, false))
                            .take(need[kind]),
                    )
                });
                if [cpus.len(), gpus.len()] == *need {
                    chosen.push((
                        *node,
                        gpus.iter().map(|at| at - first - self.size[0]).collect(),
                    ));
                    held.extend([cpus, gpus].concat());
                } else {
                    free(&[cpus, gpus].concat());
                }
            }
            if chosen.len() < needs.len() {
                free(&held);
                return None;
            }
            Some(chosen)
        })
    }
}
