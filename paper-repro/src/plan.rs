//! Which experiments a scale runs, and how long they should take.

use std::time::Duration;

use crate::experiments::{self, Experiment};
use crate::figures;
use crate::scale::Scale;

/// The default report starts no run after this many minutes, so that it ends within thirty.
pub const DEFAULT_MINUTES_MAX: u64 = 27;

/// The figures, then the sweeps. `ONLY=` may name any of them at any scale.
pub fn all(scale: Scale) -> Vec<Experiment> {
    let figures = figures::ALL.iter().map(|figure| figure.experiment(scale));
    figures.chain(experiments::all(scale)).collect()
}

/// Whether a whole report of this scale has the experiment. The default one has no sweeps.
pub fn includes(scale: Scale, experiment: &str) -> bool {
    scale != Scale::Default || figures::find(experiment).is_some()
}

fn planned(scale: Scale, repeats: u32) -> Duration {
    let figures = figures::ALL.iter();
    figures.map(|figure| figure.planned(scale, repeats)).sum()
}

/// Prints one line for each experiment, and the planned time of all figures to standard error.
pub fn list(scale: Scale, repeats: u32) {
    let minutes = |time: Duration| time.as_secs_f64() / 60.0;
    for experiment in all(scale) {
        let (time, title) = match figures::find(experiment.name) {
            Some(figure) => {
                let time = minutes(figure.planned(scale, repeats));
                (format!("{time:.1} min"), figure.heading())
            }
            None => ("sweep".into(), experiment.title.into()),
        };
        println!("{:18} {time:>8}  {title}", experiment.name);
    }
    eprintln!(
        "the figures are planned to take {:.1} minutes",
        minutes(planned(scale, repeats))
    );
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_default_report_is_planned_for_about_23_minutes() {
        let minutes = planned(Scale::Default, Scale::Default.repeats()).as_secs_f64() / 60.0;
        assert!((21.0..24.0).contains(&minutes), "{minutes}");
    }

    #[test]
    fn sweeps_keep_their_names_and_run_at_full_scale_only() {
        let all = all(Scale::Default);
        let names: BTreeSet<&str> = all.iter().map(|experiment| experiment.name).collect();
        assert_eq!(names.len(), all.len());
        assert!(names.contains("ipc-fan-out") && !includes(Scale::Default, "ipc-fan-out"));
        assert!(includes(Scale::Full, "ipc-fan-out") && includes(Scale::Default, "figure-8"));
    }
}
