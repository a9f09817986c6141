//! Divides the processors between a node and the load generator.
//!
//! Threads and processes inherit the affinity of the thread that starts them. Pinning this thread
//! therefore pins a node that it launches, and the threads of a load that it runs.

use bench::peers::NotInstalled;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// Restores the calling thread's affinity on drop.
pub struct Pinned {
    before: CpuSet,
    /// The share of the thread's earlier processors that it may use now.
    pub share: f64,
}

impl Pinned {
    /// Confines this thread to the node's processor, which is the last.
    pub fn as_node() -> anyhow::Result<Self> {
        Self::to(|all| &all[all.len() - 1..])
    }

    /// Confines this thread to all other processors.
    pub fn as_generator() -> anyhow::Result<Self> {
        Self::to(|all| &all[..all.len() - 1])
    }

    fn to(choose: fn(&[usize]) -> &[usize]) -> anyhow::Result<Self> {
        let before = sched_getaffinity(None)?;
        let all = processors(&before);
        if all.len() < 2 {
            return Err(NotInstalled("a second processor for the load generator".into()).into());
        }
        let (chosen, mut set) = (choose(&all), CpuSet::new());
        chosen.iter().for_each(|processor| set.set(*processor));
        sched_setaffinity(None, &set)?;
        let share = chosen.len() as f64 / all.len() as f64;
        Ok(Self { before, share })
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        let _ = sched_setaffinity(None, &self.before);
    }
}

fn processors(set: &CpuSet) -> Vec<usize> {
    (0..CpuSet::MAX_CPU).filter(|at| set.is_set(*at)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own() -> Vec<usize> {
        processors(&sched_getaffinity(None).unwrap())
    }

    #[test]
    fn the_node_gets_one_processor_and_the_generator_the_others() {
        let all = own();
        let inherited = |pinned: anyhow::Result<Pinned>| {
            pinned.map(|_pinned| std::thread::spawn(own).join().unwrap())
        };
        let node = inherited(Pinned::as_node());
        if all.len() == 1 {
            return assert!(node.unwrap_err().is::<NotInstalled>());
        }
        let (node, generator) = (node.unwrap(), inherited(Pinned::as_generator()).unwrap());
        assert_eq!(node.len(), 1);
        assert_eq!([generator, node].concat(), all);
        assert_eq!(own(), all);
    }
}
