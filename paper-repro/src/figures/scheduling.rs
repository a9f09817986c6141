//! Figure 5: scheduling latency against throughput.

use bench::Kind;
use bench::sched::{Policy, Spec};

use super::data::{Data, bars};
use super::papers;
use super::view::Bound::{AtLeast, AtMost};
use super::view::{NEARLY, times};
use super::{Check, Figure, Part, Plan, View, rounded, runs};
use crate::plot::{Mark, Panel, Series, XAxis};
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::Durability::Memory;
use crate::systems::System;

const FIFO: &str = "DBOS, FIFO";
const LEAST_LOADED: &str = "DBOS, least-loaded";
/// Of the paper's two database hosts.
const PAPER_CORES: f64 = 80.0;
/// The throughput at which the paper gives the median.
const PAPER_LOADED_PER_S: f64 = 1e6;
const TAIL_US: f64 = 1000.0;

pub const FIGURE: Figure = Figure {
    name: "figure-5",
    aliases: &[],
    part: Part::Paper("Figure 5"),
    title: "Scheduling",
    claim: "750,000 tasks/s with p99 under 1 ms on 80 cores, or 9,375 per core.",
    papers: "FIFO and least-loaded; 40 schedulers; two database hosts of 40 cores; VoltDB in \
             memory. Tasks are placed, not run.",
    differ: "Throughput is judged per core, and here the load generator uses the same cores. The \
             loop is closed, so a stall delays only the calls in flight; the figure `sched-load` \
             has an open loop. Each call also inserts the task's row.",
    unit: "tasks/s",
    profiled: Some((FIFO, 40.0)),
    optional: false,
    plan,
    view,
};

fn plan(scale: Scale) -> Plan {
    let all = [1, 2, 4, 8, 16, 40, 80, 160, 320];
    let schedulers = scale.pick(&[1, 40], &[1, 4, 16, 40, 160], &all);
    let mut points = Vec::new();
    for count in &schedulers {
        for (series, policy) in [(FIFO, Policy::Fifo), (LEAST_LOADED, Policy::LeastLoaded)] {
            let kind = Kind::Sched(Spec {
                keys: 40,
                workers_per_key: 200,
                ..Spec::new(policy)
            });
            let duration = runs::duration(scale, 500);
            let load = runs::load(System::one(Memory), kind, *count, duration);
            points.push(runs::scheduling(series, f64::from(*count), load, 300));
        }
    }
    let ours = format!(
        "One node with memory durability and 8,000 workers on 40 keys. Each dot has more \
         schedulers, from 1 to {}, and each scheduler keeps one call in flight.",
        schedulers[schedulers.len() - 1]
    );
    Plan::new(ours, points, 2)
}

/// Throughput and latency at each number of schedulers.
fn curve(data: &Data<'_>, series: &str, metric: Metric) -> Vec<(Spread, Spread)> {
    let rates = data.results.spreads(series, Metric::Value).into_iter();
    let point = |(x, rate)| Some((rate, data.get((series, x), metric)?));
    rates.filter_map(point).collect()
}

fn panel(data: &Data<'_>, title: &'static str, metric: Metric, mark: Mark) -> Panel {
    let series = [FIFO, LEAST_LOADED].map(|name| {
        let points = curve(data, name, metric).into_iter();
        Series {
            name: name.into(),
            points: points.map(|(rate, us)| (rate.median, us)).collect(),
        }
    });
    Panel {
        title,
        x_label: "throughput, tasks/s",
        x: XAxis::Linear,
        log_y: true,
        marks: vec![mark],
        ..bars(&[], "latency, µs", series.into())
    }
}

/// The highest throughput per core with a p99 under 1 ms; zero if no load has such a tail.
fn under_tail(data: &Data<'_>) -> Option<Spread> {
    let tails = curve(data, FIFO, Metric::P99);
    let short = tails.iter().filter(|(_, p99)| p99.median < TAIL_US);
    let best = short.max_by(|a, b| a.0.median.total_cmp(&b.0.median));
    let rate = best.map_or(Spread::exactly(0.0), |(rate, _)| *rate);
    (!tails.is_empty()).then(|| rate.times(1.0 / data.cores as f64))
}

/// The median latency at the first load that reaches the paper's throughput per core. If none
/// does, the check fails on the throughput instead.
fn median_check(data: &Data<'_>) -> Check {
    let statement = "p50 is about 200 µs at 1,000,000 tasks/s, or 12,500 per core";
    let (medians, per_core) = (curve(data, FIFO, Metric::P50), 1.0 / data.cores as f64);
    let needed = PAPER_LOADED_PER_S / PAPER_CORES;
    match medians
        .iter()
        .find(|(rate, _)| rate.median * per_core >= needed)
    {
        Some((_, p50)) => {
            let quantity = "p50 at the lightest load with that throughput per core";
            let bound = AtMost(papers::FIFO_P50_US / NEARLY);
            Check::ratio(statement, quantity, bound, Some(*p50)).unit("µs")
        }
        None => {
            let peak = data.results.best(FIFO, Metric::Value);
            let peak = peak.map(|rate| rate.times(per_core));
            let quantity = "peak throughput per core";
            Check::ratio(statement, quantity, AtLeast(needed), peak).unit("tasks/s")
        }
    }
}

fn view(data: &Data<'_>) -> View {
    let per_core = under_tail(data);
    let peaks = data.best(LEAST_LOADED).zip(data.best(FIFO));
    let least_loaded = peaks.and_then(|(a, b)| data.ratio(a, b));
    let summary = per_core.zip(times(least_loaded)).map(|(rate, ratio)| {
        let [all, each] = [data.cores as f64, 1.0].map(|cores| rounded(rate.median * cores));
        let tail = match rate.median > 0.0 {
            true => format!("{all} tasks/s with p99 under 1 ms, or {each} per core"),
            false => "No load has a p99 under 1 ms".into(),
        };
        format!("{tail}. Least-loaded runs at {ratio} FIFO.")
    });
    let median = Mark::Level(papers::FIFO_P50_US, "paper: about 200 µs");
    let tail = Mark::Level(TAIL_US, "paper: under 1 ms");
    View {
        summary,
        panels: vec![
            panel(data, "(a) Median latency", Metric::P50, median),
            panel(data, "(b) p99 latency", Metric::P99, tail),
        ],
        checks: vec![
            Check::ratio(
                "750,000 tasks/s with p99 under 1 ms, or 9,375 per core",
                "highest throughput per core with p99 under 1 ms",
                AtLeast(papers::FIFO_PER_S / PAPER_CORES),
                per_core,
            )
            .unit("tasks/s"),
            median_check(data),
            Check::ratio(
                "Least-loaded is only slightly slower",
                "peak throughput ÷ FIFO's",
                AtLeast(NEARLY),
                least_loaded,
            ),
        ],
        ..View::default()
    }
}
