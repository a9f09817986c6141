//! Where an experiment's CPU time went: by thread for every point, and by function where profiled.

use std::fmt::Write as _;

use super::escaped;
use crate::figures::number;
use crate::plan::Experiment;
use crate::profile::{Function, Profile};
use crate::run_info::CpuUse;

pub fn threads(page: &mut String, points: &[CpuUse]) {
    if points.is_empty() {
        return;
    }
    *page += "<details><summary>CPU time by thread</summary><table><tr><th>Series</th><th>x</th>\
        <th>CPU busy</th><th>Stolen by the hypervisor</th><th>Wake-ups per operation</th>\
        <th>Wait for a CPU, µs per operation</th><th>CPU time, µs per operation</th></tr>";
    for point in points {
        let _ = writeln!(
            page,
            "<tr><td>{}</td><td>{}</td><td>{:.0} %</td><td>{:.0} %</td><td>{}</td><td>{}</td>\
             <td>{}</td></tr>",
            escaped(&point.series),
            escaped(&point.label),
            point.busy * 100.0,
            point.stolen * 100.0,
            number(point.wakeups),
            number(point.wait_us),
            escaped(&point.threads),
        );
    }
    *page += "</table></details>";
}

pub fn functions(page: &mut String, experiment: &Experiment, profiles: &[Profile]) {
    for profile in profiles
        .iter()
        .filter(|p| p.experiment == experiment.name())
    {
        let mut points = experiment.points.iter();
        let point = points.find(|p| p.series == profile.series && p.x == profile.x);
        let label = point.map_or_else(|| profile.x.to_string(), |point| point.label.clone());
        let line = |function: &Function| {
            let (thread, name) = (escaped(&function.thread), escaped(&function.name));
            format!("{:.1} % {thread}: <code>{name}</code>", function.percent)
        };
        let lines = match &profile.functions {
            Ok(functions) => functions.iter().map(line).collect::<Vec<_>>().join("<br>"),
            Err(why) => escaped(why),
        };
        let _ = writeln!(
            page,
            "<details><summary>CPU time by function: {} (x = {})</summary>{lines}</details>",
            escaped(&profile.series),
            escaped(&label),
        );
    }
}
