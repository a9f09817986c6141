//! What the monitor and the metrics read from each event loop.

use std::future::ready;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use crate::event_loop::loops::Loops;
use crate::parts::Parts;
use kernel_host::monitor::metrics::Sample;
use kernel_host::monitor::{LoopSecond, Sampler};
use kernel_host::peers::placement::SYSTEM;
use kernel_storage::StateStore;

/// Calls `read` on every loop.
pub fn sampler<T: Send + 'static>(loops: &Arc<Loops>, read: fn(&Parts) -> T) -> Sampler<T> {
    let loops = Arc::clone(loops);
    Box::new(move || {
        let loops = Arc::clone(&loops);
        let read = move |parts: Rc<Parts>| ready(read(&parts));
        Box::pin(async move { loops.ask_each(0..loops.count(), read).await })
    })
}

pub fn metrics(parts: &Parts) -> Sample {
    let event_loop = &parts.cluster.event_loop;
    let groups = event_loop.groups();
    let groups = groups.iter().filter_map(|(number, group)| {
        Some((event_loop.status(*number)?, group.store.size_bytes()))
    });
    Sample {
        counters: event_loop.counters().clone(),
        waiting: event_loop.waiting(),
        log_disk_bytes: event_loop.log_disk_bytes(),
        groups: groups.collect(),
        links: parts.cluster.peers.loads(),
    }
}

/// Takes the loop's counts of the last second.
pub fn end_second(parts: &Parts) -> LoopSecond {
    let event_loop = &parts.cluster.event_loop;
    let groups = event_loop.groups();
    let partitions = groups.keys().filter(|group| **group != SYSTEM);
    let replicas = partitions.filter_map(|group| event_loop.status(*group));
    let mut usage = parts.counter.usage.borrow_mut();
    let busy = event_loop.activity().busy_time();
    usage.utilisation.end_second(Instant::now(), busy);
    LoopSecond {
        statements: usage.end_second(),
        replicas: replicas.collect(),
    }
}
