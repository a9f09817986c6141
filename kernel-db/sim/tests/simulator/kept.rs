//! The smallest runs that find each injected bug, among them bugs of this kernel that the simulator
//! found: what `make sim-small` printed.
//!
//! Without the fault they are right, for good. With it they fail, so that they are known to look at the right place. A change of the kernel may
//! move a run elsewhere: then one of the next seeds fails under the same faults, or `make sim-small
//! MUTATION=name` finds a new run.

use super::plan::Plan;
use super::runs::{bug, number, run_all};
use super::shrink::Small;
use super::world::Failure;
use kernel_base::injected_bugs::InjectedBug;

/// Seeds tried with the faults of one.
const SEEDS: u64 = 60;

struct Kept {
    fault: &'static str,
    run: Small,
    /// Which of the seeds from `run.seed` on finds the bug, from 0.
    offset: u64,
}

fn kept(
    fault: &'static str,
    seed: u64,
    plain: bool,
    quiet: bool,
    length_ms: u64,
    faults: &[u64],
) -> Kept {
    let run = Small {
        seed,
        plain,
        quiet,
        length_us: length_ms * 1000,
        faults: faults.to_vec(),
    };
    Kept {
        fault,
        run,
        offset: 0,
    }
}

/// The seed that a fault was found with.
pub fn seed_of(fault: &str) -> u64 {
    let kept = all().into_iter().find(|kept| kept.fault == fault);
    kept.map_or(0, |kept| kept.run.seed)
}

/// All faults of a short run.
const FIRST: &[u64] = &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];

fn all() -> Vec<Kept> {
    let mut all = of_members();
    all.extend(of_groups());
    all
}

/// Faults of replicas that come and go, or take a checkpoint.
fn of_members() -> Vec<Kept> {
    vec![
        kept("late-step-taken", 77, false, false, 60000, &[]).at(16),
        kept("leader-stays", 13, false, true, 5625, &[]),
        kept(
            "campaign-amid-checkpoint",
            9,
            true,
            false,
            15000,
            &[9, 11, 15],
        )
        .at(2),
        kept("empty-voter", 133, false, false, 3750, &[0, 3]).at(1),
        kept("late-heartbeat", 1, false, false, 33750, &[17]).at(9),
        kept("late-ack-counts", 34, false, true, 40000, &[]),
        kept("turned-back-dropped", 133, false, true, 4506, &[]).at(6),
        kept("move-awaits-absent-node", 4, false, true, 12000, &[]).at(11),
        kept("back-to-lost-disk", 4, false, false, 9493, &[5, 6]).at(17),
    ]
}

/// All others.
fn of_groups() -> Vec<Kept> {
    vec![
        kept(
            "lease-without-margin",
            4,
            true,
            false,
            60000,
            &[
                16, 17, 18, 21, 22, 23, 24, 28, 29, 30, 32, 33, 34, 36, 37, 38, 39, 40, 41,
            ],
        )
        .at(7),
        kept("ack-before-fsync", 0, true, true, 200, &[]),
        kept("forgotten-session-write", 0, true, false, 1875, &[1]).at(6),
        kept("forgotten-read-ceiling", 2, true, true, 10000, FIRST).at(38),
        kept("sequence-ceiling-not-logged", 1, true, true, 12000, FIRST),
        kept("overlay-kept", 1, true, true, 5625, &[2, 3]).at(21),
        kept("reply-before-commit", 0, true, true, 9493, &[]).at(5),
        kept("truncation-before-flush", 0, true, true, 1055, &[]),
        kept("vote-not-synced", 1, true, true, 200, &[]),
        kept("early-lock-release", 0, true, false, 1407, &[]).at(10),
        kept("told-before-commit", 724, true, false, 7500, &[0, 1, 2, 3]).at(29),
        kept("settlement-refused", 0, true, true, 4000, &[]).at(145),
        kept("failure-kept", 0, true, true, 200, &[]).at(5),
        kept("opened-early", 0, true, true, 200, &[]),
        kept("prepare-without-read-locks", 0, true, true, 6000, &[]).at(9),
        kept("lease-not-awaited", 0, false, false, 1407, &[]).at(5),
        kept("renewal-forgotten", 0, false, true, 4000, &[]),
        kept("seen-forgotten", 0, true, true, 1500, &[]),
        kept("lost-wake-up", 0, false, true, 4219, &[]).at(1),
        kept("standing-call-rests-early", 0, true, true, 3000, &[]),
        kept("unstored-result-early", 0, true, true, 3000, &[]),
        kept("apply-overtakes", 0, true, true, 1000, &[]).at(22),
        kept("rollback-before-decided", 0, false, false, 4747, &[]).at(2),
        kept("leases-forgotten", 0, false, true, 10000, FIRST).at(2),
        kept("range-not-locked", 22, false, false, 9493, &[4, 5]).at(56),
        kept("rows-left-early", 0, true, true, 334, &[]).at(2),
        kept("vote-inside-lease", 1, true, true, 5625, &[2, 3]).at(5),
        kept("held-entries-counted", 1, true, true, 500, &[]),
        kept("late-follower-elected", 1, true, true, 2000, FIRST),
        kept("anyone-led-last", 1, true, true, 4000, FIRST).at(2),
        kept("local-deadlocks-only", 0, true, true, 5000, &[]).at(1),
        kept("abandoned-wait-kept", 0, true, true, 2000, &[]),
        kept("table-locked-in-one-partition", 0, true, true, 2000, &[]),
        kept("table-locked-outside-home", 0, true, true, 2000, &[]),
        kept("log-head-shared", 0, true, true, 3000, &[]).at(2),
        kept("snapshot-before-last-holder", 0, true, true, 3000, &[]).at(21),
        kept("resolved-writes-not-copied", 0, true, true, 6000, &[]),
        kept("base-follows-trunk", 2, true, true, 12000, FIRST),
        kept("late-unlock-obeyed", 0, true, true, 3000, &[]).at(2),
        kept("overlay-read-passes-prepared", 0, true, true, 6000, &[]).at(1),
        kept("overlay-read-ignores-changes", 0, true, true, 6000, &[]),
        kept("in-place-unconfirmed", 1, true, true, 12000, FIRST).at(37),
        kept(
            "lease-from-late-echo",
            7,
            true,
            false,
            33750,
            &[4, 5, 6, 7, 24, 25, 26],
        )
        .at(4),
        kept("attached-chunks-unread", 0, true, true, 6000, &[]),
        kept("escalation-misses-last-key", 0, true, true, 6000, &[]),
        kept("shipped-run-kept", 0, true, true, 3000, &[]),
        kept("forwarded-without-writes", 100, true, true, 3000, &[]).at(2),
        kept("segment-not-synced", 1, true, true, 12000, FIRST),
        kept("unsynced-segment-unmarked", 9, true, true, 11300, &[13]),
        kept("relocked-unchecked", 1, true, true, 12000, FIRST),
        kept("applied-unwritten", 0, true, true, 200, &[]),
        kept("locks-not-looked-at", 4, true, true, 12000, FIRST).at(7),
    ]
}

/// Runs of at most this length belong to the quick tier.
const QUICK_US: u64 = 2_000_000;

impl Kept {
    fn at(self, offset: u64) -> Self {
        Self { offset, ..self }
    }

    fn seed(&self) -> u64 {
        self.run.seed + self.offset
    }

    fn plan(&self, bug: Option<InjectedBug>) -> Plan {
        self.run.plan(&Plan {
            bug,
            sought: InjectedBug::named(self.fault),
            ..Plan::plain(self.run.seed)
        })
    }

    /// The failure of the first of `seeds` seeds that finds the bug.
    fn find(&self, seeds: u64) -> Option<Failure> {
        let plan = |_| self.plan(InjectedBug::named(self.fault));
        // The run's own seed first, so that no other is started in vain.
        let own = run_all(self.seed(), 1, plan).err();
        own.or_else(|| run_all(self.seed() + 1, seeds - 1, plan).err())
    }
}

/// Each chosen run must pass without its bug, and fail with it.
fn check(chosen: impl Fn(&Small) -> bool) {
    let mut lost = Vec::new();
    for kept in all().into_iter().filter(|kept| chosen(&kept.run)) {
        let fault = kept.fault;
        let right = run_all(kept.seed(), 1, |_| kept.plan(None));
        assert!(right.is_ok(), "{fault}: {}", right.unwrap_err().error);
        if kept.find(SEEDS).is_none() {
            lost.push(fault);
        }
    }
    assert!(
        lost.is_empty(),
        "not found any more: {lost:?}; make sim-small MUTATION=name finds new runs"
    );
}

/// Tells which runs still find their bugs within `RUNS` seeds, after a change of the kernel.
/// `SEED` tries another plan.
#[test]
#[ignore = "run it by name"]
fn report_kept_runs() {
    let one = bug();
    let is_chosen = |kept: &Kept| one.is_none() || one == InjectedBug::named(kept.fault);
    for mut kept in all().into_iter().filter(is_chosen) {
        kept.run.seed = number("SEED", kept.run.seed);
        let found = kept.find(number("RUNS", SEEDS).max(1)).map(|failure| {
            let error: String = failure.error.chars().take(120).collect();
            (failure.seed - kept.run.seed, error)
        });
        let seed = found
            .as_ref()
            .map_or(kept.seed(), |(offset, _)| kept.run.seed + offset);
        let without = run_all(seed, 1, |_| kept.plan(None)).err().map(|f| f.error);
        println!(
            "{:26} at {found:?}; without the bug: {without:?}",
            kept.fault
        );
    }
}

#[test]
fn quick_short_kept_runs_pass_and_find_their_bugs() {
    check(|run| run.length_us <= QUICK_US);
}

#[test]
fn other_kept_runs_pass_and_find_their_bugs() {
    check(|run| run.length_us > QUICK_US);
}

#[test]
fn quick_every_fault_has_its_run() {
    for (name, _) in InjectedBug::ALL {
        assert!(all().iter().any(|kept| kept.fault == name), "{name}");
    }
}
