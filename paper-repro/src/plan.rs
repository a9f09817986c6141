//! What is run: the figures of a scale, their points, and how long they should take.

use std::time::Duration;

use anyhow::bail;

use crate::action::{Action, Load};
use crate::figures::{self, Figure, PUBLISHED};
use crate::scale::Scale;
use crate::systems::System;

/// The default report starts no run after this many minutes, so that it ends within 30.
pub const DEFAULT_MINUTES_MAX: u64 = 29;
/// Ends the name of a series that runs on the binary of `--base`.
pub const BASE: &str = " (base)";

/// One series at one x. Each repeat runs it once.
pub struct Point {
    pub series: String,
    pub x: f64,
    pub label: String,
    pub action: Action,
    /// The load that the action offers, if the built-in load generator runs it.
    pub load: Option<Load>,
    /// The only system that may be running during a run. Without it, the others stay up.
    pub alone: Option<System>,
    /// A point that takes long has fewer runs than the report has repeats.
    pub runs_max: u32,
    /// No check needs it, so the default report and the group `published` leave it out.
    pub is_detail: bool,
    /// The expected time of one run.
    pub planned: Duration,
}

impl Point {
    pub fn new(series: impl Into<String>, x: f64, action: Action) -> Self {
        Self {
            series: series.into(),
            x,
            label: x.to_string(),
            action,
            load: None,
            alone: None,
            runs_max: u32::MAX,
            is_detail: false,
            planned: Duration::ZERO,
        }
    }

    pub fn once(self) -> Self {
        self.at_most(1)
    }

    pub fn at_most(self, runs_max: u32) -> Self {
        Self { runs_max, ..self }
    }

    pub fn detail_if(self, is_detail: bool) -> Self {
        Self { is_detail, ..self }
    }

    pub fn lasting(self, planned: Duration) -> Self {
        Self { planned, ..self }
    }

    pub fn labelled(mut self, label: impl Into<String>) -> Self {
        self.label = label.into();
        self
    }

    /// The number of its runs.
    pub fn runs(&self, repeats: u32) -> u32 {
        repeats.min(self.runs_max)
    }

    pub fn is_of_base(&self) -> bool {
        self.series.ends_with(BASE)
    }

    fn measures_dbos(&self) -> bool {
        let on_cluster = |load: &Load| matches!(load.system, System::Cluster { .. });
        self.series.starts_with("DBOS") || self.load.as_ref().is_some_and(on_cluster)
    }
}

/// A figure with its points at one scale.
pub struct Experiment {
    pub figure: &'static Figure,
    /// Describes the setup.
    pub ours: String,
    pub points: Vec<Point>,
}

impl Experiment {
    /// With `base`, each point of DBOS is followed by the same point on the base binary.
    pub fn new(figure: &'static Figure, scale: Scale, base: bool) -> Self {
        let plan = (figure.plan)(scale);
        let mut points = Vec::new();
        for (point, mut second) in plan.points.into_iter().zip((figure.plan)(scale).points) {
            points.push(point);
            if base && second.measures_dbos() {
                second.series += BASE;
                points.push(second);
            }
        }
        let ours = plan.ours;
        Self {
            figure,
            ours,
            points,
        }
    }

    pub fn name(&self) -> &'static str {
        self.figure.name
    }
}

/// Every figure. `ONLY=` may name any of them at any scale.
pub fn all(scale: Scale, base: bool) -> Vec<Experiment> {
    let experiment = |figure| Experiment::new(figure, scale, base);
    figures::ALL.into_iter().map(experiment).collect()
}

/// The figures that `only` names, or without names those of a whole report of this scale.
pub fn select(scale: Scale, base: bool, only: &[String]) -> anyhow::Result<Vec<Experiment>> {
    let mut all = all(scale, base);
    for name in only {
        if !all.iter().any(|e| e.figure.has_name(name)) {
            let known: Vec<&str> = all.iter().map(Experiment::name).collect();
            bail!(
                "no experiment {name:?}; choose from paper, beyond, further, costs, published, {}",
                known.join(", ")
            );
        }
    }
    all.retain(|e| match only {
        [] => e.figure.runs_at(scale),
        _ => only.iter().any(|name| e.figure.has_name(name)),
    });
    for experiment in &mut all {
        let names_it = |name: &String| name != PUBLISHED && experiment.figure.has_name(name);
        if scale == Scale::Default && !only.iter().any(names_it) {
            experiment.points.retain(|point| !point.is_detail);
        }
    }
    Ok(all)
}

/// The time that the selected points should take on two cores.
pub fn planned(selected: &[Experiment], scale: Scale, repeats: u32) -> Duration {
    let runs =
        |points: &[Point]| -> Duration { points.iter().map(|p| p.planned * p.runs(repeats)).sum() };
    let time = |experiment: &Experiment| {
        let all = (experiment.figure.plan)(scale).points;
        experiment.figure.planned(scale, repeats) + runs(&experiment.points) - runs(&all)
    };
    selected.iter().map(time).sum()
}

fn minutes(time: Duration) -> f64 {
    time.as_secs_f64() / 60.0
}

/// A figure's line in `--list`. It has every name under which ONLY= selects the figure.
fn list_line(figure: &Figure, scale: Scale, repeats: u32) -> String {
    let time = minutes(figure.planned(scale, repeats));
    let mut groups = figure.part.group().to_owned();
    if figure.is_published() {
        groups = format!("{groups}, {PUBLISHED}");
    }
    let title = figure.heading();
    format!("{:18} {time:5.1} min  {groups:18}  {title}", figure.name)
}

/// Prints one line for each figure, and the planned time of the selected ones to standard error.
pub fn list(selected: &[Experiment], scale: Scale, repeats: u32) {
    for figure in figures::ALL {
        println!("{}", list_line(figure, scale, repeats));
    }
    eprintln!(
        "the run is planned to take {:.1} minutes",
        minutes(planned(selected, scale, repeats))
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(scale: Scale, only: &[&str]) -> Vec<&'static str> {
        let only: Vec<String> = only.iter().map(ToString::to_string).collect();
        let selected = select(scale, false, &only).unwrap();
        selected.iter().map(Experiment::name).collect()
    }

    #[test]
    fn the_default_report_is_planned_for_about_28_minutes() {
        let minutes_of = |only: &[String]| {
            let selected = select(Scale::Default, false, only).unwrap();
            minutes(planned(&selected, Scale::Default, Scale::Default.repeats()))
        };
        let whole = minutes_of(&[]);
        assert!((25.0..28.5).contains(&whole), "{whole}");
        assert!(minutes_of(&[PUBLISHED.into()]) > whole);
        assert!(minutes_of(&["figure-8".into()]) < whole / 2.0);
    }

    #[test]
    fn only_figures_and_groups_can_be_named() {
        let twice = ["figure-8", "figure-8", "disk-share"];
        assert_eq!(selected(Scale::Default, &twice), ["figure-8", "disk-share"]);
        let refused = select(Scale::Default, false, &["ipc-fan-out".into()]);
        assert!(refused.is_err_and(|error| error.to_string().contains("figure-8")));
    }

    #[test]
    fn the_list_shows_each_name_that_selects_a_figure() {
        let groups = ["paper", "beyond", "further", "costs", PUBLISHED];
        for figure in figures::ALL {
            let line = list_line(figure, Scale::Default, 5);
            let words: Vec<&str> = line.split([' ', ',', '(', ')']).collect();
            assert_eq!(words[0], figure.name);
            for name in &groups {
                assert_eq!(words.contains(name), figure.has_name(name), "{line}");
            }
        }
    }

    #[test]
    fn the_group_published_has_the_points_of_the_default_report() {
        let points = |only: &[String]| -> usize {
            let selected = select(Scale::Default, false, only).unwrap();
            selected[..9].iter().map(|e| e.points.len()).sum()
        };
        assert_eq!(points(&[PUBLISHED.into()]), points(&[]));
        assert!(points(&["paper".into()]) > points(&[]));
    }

    #[test]
    fn only_the_default_report_leaves_figures_out() {
        assert_eq!(
            selected(Scale::Default, &[]),
            selected(Scale::Default, &["paper"])
        );
        assert_eq!(
            selected(Scale::Default, &["beyond", "further", "costs"]).len(),
            figures::ALL.len() - 9
        );
        for scale in [Scale::Smoke, Scale::Full] {
            assert_eq!(selected(scale, &[]).len(), figures::ALL.len());
        }
    }

    #[test]
    fn the_base_binary_repeats_the_points_of_dbos_but_not_those_of_peers() {
        let only = ["table-2".to_string()];
        let points = select(Scale::Smoke, true, &only).unwrap().remove(0).points;
        let series: Vec<&str> = points.iter().map(|point| point.series.as_str()).collect();
        assert_eq!(
            series,
            [
                "DBOS",
                "DBOS (base)",
                "ext4, the paper's calls",
                "ext4, relative calls"
            ]
        );
    }
}
