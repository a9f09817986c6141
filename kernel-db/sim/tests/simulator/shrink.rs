//! A run that fails, made smaller for as long as it fails: shorter, on a quiet network, with few
//! faults.

use super::plan::{LENGTH_US, Plan};
use super::runs::guarded;

/// More faults than any run has.
const FAULTS_MAX: u64 = 256;

/// What is left of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Small {
    /// Of the plan, and of all that is random beside the faults.
    pub seed: u64,
    /// Nodes stay, nobody waits or keeps anything, and nothing is rolled back.
    pub plain: bool,
    /// No message is lost, doubled or late, if no fault makes it so.
    pub quiet: bool,
    pub length_us: u64,
    /// Numbers of the faults that are left.
    pub faults: Vec<u64>,
}

impl Small {
    /// With what is injected in another plan, and looked at there.
    pub fn plan(&self, like: &Plan) -> Plan {
        let mut plan = match self.plain {
            true => Plan::plain(self.seed),
            false => Plan::of_seed(self.seed),
        };
        if self.quiet {
            (plan.loss, plan.double, plan.late) = (0, 0, 0);
        }
        Plan {
            length_us: self.length_us,
            only: Some(self.faults.clone()),
            bug: like.bug,
            sought: like.sought,
            watch: like.watch,
            ..plan
        }
    }

    fn error(&self, like: &Plan) -> Option<String> {
        let failed = guarded(self.seed, &self.plan(like), None).err();
        failed.map(|failure| failure.error)
    }
}

/// What is left of a seed that failed under a plan, and how that fails; nothing if it only fails when it is whole.
pub fn smallest(seed: u64, plan: &Plan) -> Option<(Small, String)> {
    let whole = Small {
        seed,
        plain: false,
        quiet: false,
        length_us: LENGTH_US,
        faults: (0..FAULTS_MAX).collect(),
    };
    let plain = Small {
        plain: true,
        ..whole.clone()
    };
    let mut found = [plain, whole].into_iter().find_map(|run| {
        let error = run.error(plan)?;
        Some((run, error))
    })?;
    let mut try_it = |change: &dyn Fn(&mut Small)| {
        let mut run = found.0.clone();
        change(&mut run);
        let error = (run != found.0).then(|| run.error(plan)).flatten();
        let fails = error.is_some();
        if let Some(error) = error {
            found = (run, error);
        }
        fails
    };
    while try_it(&|run| run.length_us /= 2) {}
    try_it(&|run| run.quiet = true);
    let mut step = FAULTS_MAX / 2;
    while step > 0 {
        for first in (0..FAULTS_MAX).step_by(step as usize) {
            let gone = first..first + step;
            try_it(&|run| run.faults.retain(|number| !gone.contains(number)));
        }
        step /= 2;
    }
    while try_it(&|run| run.length_us = run.length_us * 3 / 4) {}
    try_it(&|run| run.quiet = true);
    Some(found)
}
