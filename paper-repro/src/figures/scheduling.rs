//! Figure 5: scheduling latency against throughput.
//!
//! The paper's 80 cores are those of its database hosts, and its clients run elsewhere. Here the
//! node therefore gets one core, and the load generator the others. The loop is open, so a stall
//! delays every call that is due during it. Each run has a new node, because an overloaded run
//! would leave its compactions to the next. The runs of the search are long enough to include the
//! node's first spills of rows to RocksDB.

use std::time::Duration;

use bench::Kind;
use bench::sched::{Policy, Spec};

use super::data::{Data, bars};
use super::papers;
use super::view::Bound::{AtLeast, AtMost};
use super::view::{NEARLY, times};
use super::{Check, Figure, Part, Plan, View, number, rounded, runs};
use crate::action::{Load, Outcome};
use crate::plan::Point;
use crate::plot::{Mark, Panel, Series, XAxis};
use crate::record::{Metric, Spread};
use crate::scale::Scale;
use crate::systems::{System, Systems};

/// The x of these two series is the offered rate.
pub const FIFO: &str = "DBOS, FIFO";
const LEAST_LOADED: &str = "DBOS, least-loaded";
/// This series has one point, at x = 0.
pub const SEARCH: &str = "DBOS, FIFO, highest rate with p99 under 1 ms";
/// The x of these two series is the number of calls in flight.
const FIFO_PEAK: &str = "DBOS, FIFO, closed loop";
pub const LEAST_LOADED_PEAK: &str = "DBOS, least-loaded, closed loop";
/// Of the paper's two database hosts.
const PAPER_CORES: f64 = 80.0;
/// The paper's rate per core with a p99 under 1 ms.
const UNDER_TAIL_PER_S: f64 = papers::FIFO_PER_S / PAPER_CORES;
/// The rate per core at which the paper gives the median.
const LOADED_PER_S: f64 = 1e6 / PAPER_CORES;
const TAIL_US: f64 = 1000.0;
/// Calls that may be outstanding in the open loop before later ones wait.
const OUTSTANDING_MAX: u32 = 1024;
/// The paper has 40 schedulers, each with one call in flight.
const PAPER_IN_FLIGHT: u32 = 40;
/// With several calls for each key, a batch merges FIFO's writes of one worker's row.
const PEAK_IN_FLIGHT: u32 = 160;
/// The median of this many runs decides a probe of the search.
const RUNS_PER_PROBE: usize = 3;
/// The planned number. The third run is needed only if the first two disagree.
const PLANNED_RUNS_PER_PROBE: f64 = 2.2;
/// Of the load generator.
const WARM_UP_MAX: Duration = Duration::from_secs(2);
/// The planned time to start a node, register its workers, check its rows and remove it.
const SETUP_MS: u64 = 1000;

pub const FIGURE: Figure = Figure {
    name: "figure-5",
    part: Part::Paper("Figure 5"),
    title: "Scheduling tasks",
    claim: "750,000 tasks/s on 80 cores, or 9,375 per core, with 99 % of the calls under 1 ms.",
    papers: "Schedulers place tasks on workers, with one transaction for each task. The tasks do \
             not run. The paper has 40 schedulers, and a database on two hosts of 40 cores. Here \
             the node gets one core, and must reach the paper's rate per core.",
    why: "The node's work on its log and disk shares its one core, and a virtual machine sometimes \
          pauses, so the slowest calls wait longer.",
    differ: "As in the paper, only the database's cores count. In DBOS's favour, one core need not \
             scale to 80, a Unix socket replaces the network, and calls arrive at even intervals. \
             Against it, each call also inserts the task's row and is written to a log.",
    unit: "tasks/s",
    profiled: Some((FIFO, LOADED_PER_S)),
    optional: false,
    is_durable: false,
    plan,
    view,
};

fn load(policy: Policy, rate: Option<f64>, duration: Duration) -> Load {
    let kind = Kind::Sched(Spec {
        keys: 40,
        workers_per_key: 200,
        rows_stay: true,
        ..Spec::new(policy)
    });
    Load {
        rate,
        ..runs::load(System::OwnCore, kind, OUTSTANDING_MAX, duration)
    }
}

fn on_new_node(systems: &mut Systems, load: Load, x: f64) -> anyhow::Result<Outcome> {
    let outcome = load.action(x)(systems);
    systems.stop(&System::OwnCore);
    outcome
}

fn point(series: &str, x: f64, load: Load) -> Point {
    let point = runs::point(series, x, load.clone(), SETUP_MS);
    Point {
        action: Box::new(move |systems| on_new_node(systems, load.clone(), x)),
        ..point
    }
}

/// The highest rate that `passes` within `probes` tries, or zero. The search starts at the paper's
/// rate. It doubles or halves the rate until the result changes, and then bisects.
fn search(probes: u32, mut passes: impl FnMut(f64) -> anyhow::Result<bool>) -> anyhow::Result<f64> {
    let (mut passed, mut failed): (Option<f64>, Option<f64>) = (None, None);
    for _ in 0..probes {
        let rate = match (passed, failed) {
            (None, None) => UNDER_TAIL_PER_S,
            (Some(low), None) => low * 2.0,
            (None, Some(high)) => high / 2.0,
            (Some(low), Some(high)) => low.midpoint(high),
        };
        if passes(rate)? {
            passed = Some(rate);
        } else {
            failed = Some(rate);
        }
    }
    Ok(passed.unwrap_or(0.0))
}

fn is_under_tail(outcome: &Outcome) -> bool {
    let p99 = Metric::P99.of(&outcome.rows[0]);
    p99.is_some_and(|us| us < TAIL_US)
}

/// The run with the median p99. Once a majority of the runs agree, further runs cannot move the
/// median across the bound. They are left out, and the slowest of the majority stands for it.
fn probe(mut run: impl FnMut() -> anyhow::Result<Outcome>) -> anyhow::Result<Outcome> {
    let mut outcomes = Vec::new();
    let mut passed = 0;
    while passed.max(outcomes.len() - passed) <= RUNS_PER_PROBE / 2 {
        let outcome = run()?;
        anyhow::ensure!(outcome.rows[0].errors == 0, "{}", outcome.errors.join("; "));
        passed += usize::from(is_under_tail(&outcome));
        outcomes.push(outcome);
    }
    outcomes.sort_by_key(|outcome| outcome.rows[0].latency.map_or(u64::MAX, |l| l.p99));
    Ok(outcomes.swap_remove(RUNS_PER_PROBE / 2))
}

/// The row has the rate that was found, with the latencies of its probe. If no rate passes, it has
/// those of the last probe.
fn search_point(probes: u32, duration: Duration) -> Point {
    let action = move |systems: &mut Systems| {
        let (mut best, mut last) = (None, None);
        let rate = search(probes, |rate| {
            let load = load(Policy::Fifo, Some(rate), duration);
            let outcome = probe(|| on_new_node(systems, load.clone(), 0.0))?;
            let passes = is_under_tail(&outcome);
            *(if passes { &mut best } else { &mut last }) = Some(outcome);
            Ok(passes)
        })?;
        let mut outcome = best.or(last).expect("a search has a run");
        outcome.rows[0].value = rate;
        Ok(outcome)
    };
    let each = duration + (duration / 5).min(WARM_UP_MAX) + Duration::from_millis(SETUP_MS);
    let all = (each * probes).mul_f64(PLANNED_RUNS_PER_PROBE);
    runs::planned(Point::new(SEARCH, 0.0, Box::new(action)).once(), all, 0)
}

fn plan(scale: Scale) -> Plan {
    let rates = scale.pick(&[1.0], &[0.25, 1.0, 2.0], &[0.25, 0.5, 1.0, 1.5, 2.0, 3.0]);
    let probes = scale.pick(&[2], &[5], &[7])[0];
    let open = Duration::from_millis(scale.pick(&[200], &[5000], &[10_000])[0]);
    let probed = Duration::from_millis(scale.one_of(200, 15_000));
    let mut points = vec![search_point(probes, probed)];
    for (policy, series, peak) in [
        (Policy::Fifo, FIFO, FIFO_PEAK),
        (Policy::LeastLoaded, LEAST_LOADED, LEAST_LOADED_PEAK),
    ] {
        for rate in rates.iter().map(|factor| factor * LOADED_PER_S) {
            let point = point(series, rate, load(policy, Some(rate), open));
            points.push(point.detail_if((series, rate) != (FIFO, LOADED_PER_S)));
        }
        for in_flight in [PAPER_IN_FLIGHT, PEAK_IN_FLIGHT] {
            let closed = Load {
                in_flight,
                ..load(policy, None, runs::duration(scale, 2000))
            };
            points.push(point(peak, in_flight.into(), closed));
        }
    }
    let ours = format!(
        "One node with memory durability and 8,000 workers on 40 keys. All its threads share one \
         core, and the load generator has the others. Each run of the open loop has a new node, \
         and latency counts from a call's scheduled start. A search of {probes} probes finds the \
         highest rate with a p99 under 1 ms, and the median of {RUNS_PER_PROBE} runs decides each \
         probe. The open loop at fixed rates runs for {} s. Closed loops compare the policies: with the paper's \
         {PAPER_IN_FLIGHT} calls in flight, and with {PEAK_IN_FLIGHT}.",
        open.as_secs_f64()
    );
    Plan::new(ours, points, 0)
}

fn panel(data: &Data<'_>, title: &'static str, metric: Metric, mark: Mark) -> Panel {
    let series = [FIFO, LEAST_LOADED, SEARCH].map(|name| {
        let rates = data.results.spreads(name, Metric::Value).into_iter();
        let point = |(x, rate): (f64, Spread)| Some((rate.median, data.get((name, x), metric)?));
        let points = rates.filter_map(point).filter(|(rate, _)| *rate > 0.0);
        Series {
            name: name.into(),
            points: points.collect(),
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

/// The length of a run of the search: its calls divided by its rate.
fn probed_seconds(data: &Data<'_>) -> Option<f64> {
    let records = data.results.counting(SEARCH);
    let row = records.first()?.rows.first()?;
    (row.value > 0.0).then(|| (row.count as f64 / row.value * 10.0).round() / 10.0)
}

fn view(data: &Data<'_>) -> View {
    let length = probed_seconds(data).map(|s| format!(" Each run lasts {} s.", number(s)));
    let under_tail = data.value((SEARCH, 0.0));
    let least_loaded = |in_flight: u32| {
        let x = f64::from(in_flight);
        data.ratio((LEAST_LOADED_PEAK, x), (FIFO_PEAK, x))
    };
    let fifo = |in_flight: u32| Some(rounded(data.value((FIFO_PEAK, in_flight.into()))?.median));
    let paused = data.get((SEARCH, 0.0), Metric::StartDelayP99).map(|us| {
        let us = number(us.median);
        format!(" The generator's own pauses have a p99 of {us} µs there.")
    });
    let bounded = under_tail.map(|rate| {
        let tasks = if rate.median > 0.0 {
            format!("{} tasks/s", rounded(rate.median))
        } else {
            "no tasks".into()
        };
        format!(
            "With 99 % of calls under 1 ms and no syncs, one core schedules {tasks}, against \
             the paper's {}.",
            number(UNDER_TAIL_PER_S)
        )
    });
    let summary = || {
        Some(format!(
            "{}{}{} In a closed loop of {PAPER_IN_FLIGHT} calls, it reaches {} tasks/s with FIFO, \
             and {} as many with least-loaded. With {PEAK_IN_FLIGHT} calls, these figures are {} \
             and {}. In DBOS's favour, there is no network, and one core need not scale to 80.",
            bounded.as_ref()?,
            length.as_deref().unwrap_or_default(),
            paused.as_deref().unwrap_or_default(),
            fifo(PAPER_IN_FLIGHT)?,
            times(least_loaded(PAPER_IN_FLIGHT))?,
            fifo(PEAK_IN_FLIGHT)?,
            times(least_loaded(PEAK_IN_FLIGHT))?
        ))
    };
    let median = Mark::Level(papers::FIFO_P50_US, "paper: about 200 µs");
    let tail = Mark::Level(TAIL_US, "paper: under 1 ms");
    View {
        summary: summary(),
        panels: vec![
            panel(data, "(a) Median latency", Metric::P50, median),
            panel(data, "(b) p99 latency", Metric::P99, tail),
        ],
        checks: vec![
            Check::ratio(
                "750,000 tasks/s with p99 under 1 ms, or 9,375 per core",
                "highest rate on one core with p99 under 1 ms",
                AtLeast(UNDER_TAIL_PER_S),
                under_tail,
            )
            .unit("tasks/s"),
            Check::ratio(
                "p50 is about 200 µs at 1,000,000 tasks/s, or 12,500 per core",
                "p50 with 12,500 tasks/s offered to one core",
                AtMost(papers::FIFO_P50_US / NEARLY),
                data.get((FIFO, LOADED_PER_S), Metric::P50),
            )
            .unit("µs"),
            Check::ratio(
                "Least-loaded is only slightly slower",
                "throughput ÷ FIFO's, with 40 calls in flight",
                AtLeast(NEARLY),
                least_loaded(PAPER_IN_FLIGHT),
            ),
        ],
        ..View::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_has_a_third_run_only_if_two_disagree() {
        let probed = |tails: &[u64]| {
            let mut tails = tails.iter();
            let outcome = probe(|| {
                let p99 = *tails.next().expect("a run too many");
                let mut outcome = runs::outcome(1, [(0.0, 1.0)], "");
                outcome.rows[0].latency = Some(bench::Latency {
                    p50: 1,
                    p95: 1,
                    p99,
                    p999: p99,
                    max: p99,
                });
                Ok(outcome)
            });
            assert_eq!(tails.next(), None);
            outcome.unwrap().rows[0].latency.unwrap().p99
        };
        assert_eq!(probed(&[900, 300]), 900);
        assert_eq!(probed(&[1000, 4000]), 4000);
        assert_eq!(probed(&[4000, 300, 900]), 900);
        assert_eq!(probed(&[300, 4000, 1000]), 1000);
    }

    #[test]
    fn the_search_returns_the_highest_rate_that_passed() {
        let found = |capacity: f64| search(5, |rate| Ok(rate <= capacity)).unwrap();
        assert_eq!(found(9375.0), 9375.0);
        assert_eq!(found(30_000.0), 28_125.0);
        assert_eq!(found(6000.0), 5859.375);
        assert_eq!(found(1e9), 150_000.0);
        assert_eq!(found(100.0), 0.0);
    }
}
