//! The caches and queues that a node has as a whole, for `dbos.memory_uses`.

use std::sync::Mutex;

use super::lock;
use kernel_replication::partition::MemoryUse;

struct Gauge {
    name: &'static str,
    bound_bytes: u64,
    measure: Box<dyn Fn() -> usize + Send>,
}

#[derive(Default)]
pub struct Uses(Mutex<Vec<Gauge>>);

impl Uses {
    pub fn add(
        &self,
        name: &'static str,
        bound_bytes: u64,
        measure: impl Fn() -> usize + Send + 'static,
    ) {
        lock(&self.0).push(Gauge {
            name,
            bound_bytes,
            measure: Box::new(measure),
        });
    }

    pub fn measure(&self) -> Vec<MemoryUse> {
        let measured = |gauge: &Gauge| MemoryUse {
            name: gauge.name,
            bytes: (gauge.measure)() as u64,
            bound_bytes: Some(gauge.bound_bytes),
        };
        lock(&self.0).iter().map(measured).collect()
    }
}
