//! A compute-heavy procedure on one event loop and on two.

use bench::Kind;

use super::data::{Data, bars};
use super::view::ranged;
use super::{BEYOND, Figure, Plan, View, runs};
use crate::scale::Scale;
use crate::systems::System;

const DBOS: &str = "DBOS, memory";
/// Iterations of the procedure's loop.
const STEPS: u32 = 5000;

pub const FIGURE: Figure = Figure {
    name: "cores",
    title: "One core and two",
    differ: "On a machine with two cores, the load generator takes its time from the event loops.",
    unit: "calls/s",
    plan,
    view,
    ..BEYOND
};

fn plan(scale: Scale) -> Plan {
    let point = |cores: u32| {
        let (kind, duration) = (Kind::Compute { steps: STEPS }, runs::duration(scale, 1000));
        let load = runs::load(System::Cores(cores), kind, 64, duration);
        runs::point(DBOS, f64::from(cores - 1), load, 0).labelled(cores.to_string())
    };
    let ours = format!(
        "`dbos bench compute`: a PL/pgSQL loop of {STEPS} steps, with 64 calls in flight over \
         all partitions of one node."
    );
    Plan::new(ours, [1, 2].map(point).into(), 3)
}

fn view(data: &Data<'_>) -> View {
    let ratio = data.ratio((DBOS, 1.0), (DBOS, 0.0));
    View {
        summary: ratio.map(|ratio| {
            format!(
                "Two event loops run at {} the rate of one.",
                ranged(ratio, "×")
            )
        }),
        panels: vec![bars(&["cores = 1", "cores = 2"], "calls/s", data.values())],
        ..View::default()
    }
}
