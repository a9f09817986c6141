//! Fills a report from a run's options and measurements.

use crate::load::{Load, Measured};
use crate::report::{Latency, Report};
use crate::{Kind, Options, Target, files, messages, queues, sched, workflow};

/// Bytes of a message or block, messages before their answers, and receivers, where that matters.
fn sizes(kind: &Kind) -> (Option<usize>, Option<u32>, Option<u32>) {
    use messages::Shape;
    match kind {
        Kind::Ipc(spec) => {
            let (batch, many) = (
                spec.shape == Shape::Batch,
                matches!(
                    spec.shape,
                    Shape::FanOut | Shape::FanOutShared | Shape::AllToAll
                ),
            );
            (
                Some(spec.size),
                batch.then_some(spec.outstanding),
                many.then_some(spec.receivers),
            )
        }
        Kind::Fs { shape, layout, .. } if shape.has_blocks() => (Some(layout.block), None, None),
        Kind::Queue(spec) if spec.shape == queues::Shape::Idle => {
            (Some(spec.size), None, Some(spec.consumers))
        }
        Kind::Queue(spec) => (Some(spec.size), Some(queues::BATCH as u32), None),
        _ => (None, None, None),
    }
}

/// The benchmark, its policy and its shape.
fn names(kind: &Kind) -> (&'static str, Option<String>, Option<String>) {
    fn name<T: PartialEq>(known: &[(&'static str, T)], value: &T) -> Option<String> {
        let found = known.iter().find(|(_, known)| known == value);
        found.map(|(name, _)| name.to_string())
    }
    match kind {
        Kind::Sched(spec) => ("sched", name(&sched::Policy::ALL, &spec.policy), None),
        Kind::Ipc(spec) => ("ipc", None, name(&messages::Shape::ALL, &spec.shape)),
        Kind::Fs { shape, .. } => ("fs", None, name(&files::Shape::ALL, shape)),
        Kind::Txn { hot, .. } => {
            let accounts = if *hot { "hot" } else { "uniform" };
            ("txn", None, Some(accounts.to_string()))
        }
        Kind::Read { .. } => ("read", None, Some("point".to_string())),
        Kind::Compute { steps } => ("compute", None, Some(format!("{steps} steps"))),
        Kind::Workflow(spec) => ("workflow", None, name(&workflow::Shape::ALL, &spec.shape)),
        Kind::Queue(spec) => ("queue", None, name(&queues::Shape::ALL, &spec.shape)),
    }
}

pub(crate) fn report(
    target: &Target,
    options: &Options,
    load: &Load,
    measured: &Measured,
) -> Report {
    let (bench, policy, shape) = names(&options.kind);
    let (connections, stored) = match options.kind {
        Kind::Workflow(spec) => (
            load.in_flight.min(workflow::CONNECTIONS_MAX),
            Some(spec.stored),
        ),
        Kind::Queue(spec) => (options.connections, Some(spec.stored)),
        _ => (options.connections, None),
    };
    let multi_partition = match options.kind {
        Kind::Txn {
            multi_partition, ..
        } => Some(multi_partition),
        _ => None,
    };
    let (size, outstanding, receivers) = sizes(&options.kind);
    Report {
        bench,
        target: target.name.clone(),
        policy,
        shape,
        multi_partition,
        size,
        outstanding,
        receivers,
        stored,
        connections,
        in_flight: load.in_flight,
        rate: load.rate,
        duration_s: load.duration.as_secs_f64(),
        throughput_per_s: measured.throughput_per_s(load),
        per_minute_per_s: Some(measured.per_minute(load))
            .filter(|minutes| minutes.len() > 1)
            .unwrap_or_default(),
        latency_us: Latency::from(&measured.latency),
        start_delay_us: (!measured.start_delay.is_empty()).then(|| (&measured.start_delay).into()),
        errors: measured.errors,
        nodes: target.nodes,
        replicas: target.replicas,
        partitions: target.partitions,
        durability: target.durability.clone(),
        ..Report::default()
    }
}
