//! Many seeds on all processors, their totals, and injected bugs.
//!
//! `make sim SEED=n RUNS=m [MUTATION=name]` and `make sim-mutations` call the ignored tests
//! `make_sim*` below.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, Once, PoisonError};

use super::kept::seed_of;
use super::plan::Plan;
use super::shrink::smallest;
use super::totals::Totals;
use super::world::{Failure, Lines, Summary, run};
use kernel_base::injected_bugs::InjectedBug;

/// What happens in any hundred runs: a count of zero means that something is not tried any more.
const EXPECTED: [&str; 48] = [
    "acknowledged",
    "calls in place",
    "conflicts",
    "deadlocks broken",
    "decisions told again",
    "elections won",
    "fault: answer lost",
    "fault: crash",
    "fault: crash at a write",
    "fault: fsync error",
    "fault: leader transfer",
    "fault: machine crash",
    "fault: message doubled",
    "fault: message late",
    "fault: message lost",
    "fault: message overtaken",
    "fault: one-way cut",
    "fault: partition",
    "fault: pause",
    "fault: request doubled",
    "fault: slow disk",
    "fault: slow link",
    "fault: stalled links",
    "fault: torn write",
    "fault: unsynced writes lost",
    "fault: wall clock jumps",
    "gateways lost in a transaction",
    "leaders opened",
    "lock queues reordered",
    "lock timeouts",
    "log truncations",
    "messages cut off",
    "notifications and locks",
    "orphaned prepares asked for",
    "outcome unknown",
    "quiet heartbeats",
    "refused",
    "restarts",
    "retries",
    "skipped ticks",
    "rounds of short reads",
    "short reads",
    "snapshot reads",
    "snapshots installed",
    "statements forwarded",
    "statements on threads",
    "statements timed out",
    "timers of held appends",
];
/// What happens beside in runs that are not plain.
const EXPECTED_BESIDE: [&str; 15] = [
    "changes of members made",
    "fault: disk lost",
    "fault: membership change",
    "kept rows recalled",
    "late steps refused",
    "messages there already",
    "messages waited for",
    "nodes added",
    "nodes removed",
    "ranges counted",
    "reads of kept rows",
    "receivers told that nothing came",
    "replicas dropped",
    "rollbacks",
    "rows kept",
];
/// Name of the threads that run seeds.
const THREAD: &str = "sim";
/// Lines of a failed run's transcript that are printed; `TRANSCRIPT=file` keeps all.
const LINES_MAX: usize = 300;

/// Runs a seed; a panic of the code under test is a failure like any other.
pub fn guarded(seed: u64, plan: &Plan, lines: Option<Lines>) -> Result<Summary, Failure> {
    let ran = catch_unwind(AssertUnwindSafe(|| run(seed, plan, lines)));
    ran.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(Failure {
            seed,
            error: format!("panic: {}", text.unwrap_or("of unknown kind")),
        })
    })
}

/// The test that starts a run reports its panics. Replicas are expected to panic while bugs are
/// injected.
fn quiet_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if std::thread::current().name() != Some(THREAD) {
                usual(panic);
            }
        }));
    });
}

/// Runs seeds on all processors until one fails or all are done. The failure of the lowest seed that failed is returned.
pub fn run_all(
    first: u64,
    runs: u64,
    plan: impl Fn(u64) -> Plan + Sync,
) -> Result<Totals, Failure> {
    let next = AtomicU64::new(first);
    let totals = Mutex::new((Totals::default(), None::<Failure>));
    let work = || loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= first + runs {
            return;
        }
        let result = guarded(seed, &plan(seed), None);
        let mut shared = totals.lock().unwrap();
        match result {
            Ok(summary) => shared.0.join(&summary.totals),
            Err(failure) => {
                next.store(first + runs, Ordering::Relaxed);
                if shared
                    .1
                    .as_ref()
                    .is_none_or(|other| failure.seed < other.seed)
                {
                    shared.1 = Some(failure);
                }
            }
        }
    };
    quiet_panics();
    std::thread::scope(|scope| {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        for _ in 0..runs.min(processors as u64) {
            let named = std::thread::Builder::new().name(THREAD.into());
            named.spawn_scoped(scope, work).unwrap();
        }
    });
    let (mut totals, failure) = totals.into_inner().unwrap();
    totals.add("runs", runs);
    failure.map_or(Ok(totals), Err)
}

/// Fails if something that must happen in a hundred runs never did.
fn complete(totals: &Totals, beside: &[&str]) -> Result<(), String> {
    let missing: Vec<_> = EXPECTED
        .iter()
        .chain(beside)
        .filter(|name| totals.get(name) == 0)
        .collect();
    if totals.get("runs") >= 100 && !missing.is_empty() {
        return Err(format!("never happened: {missing:?}"));
    }
    Ok(())
}

/// Runs the seed again, made as small as it gets, keeping the transcript, and prints its end.
fn show(failure: &Failure, plan: &Plan) {
    let seed = failure.seed;
    println!("\nseed {seed} failed: {}\n{plan:?}", failure.error);
    println!("what can be left out of the run? ...");
    let plan = &match smallest(seed, plan) {
        Some((small, _)) => {
            println!("it still fails as {small:?}");
            small.plan(plan)
        }
        None => plan.clone(),
    };
    let kept = Lines::default();
    let Err(again) = guarded(seed, plan, Some(kept.clone())) else {
        println!("the same run now passes: it is not deterministic");
        return;
    };
    let lines = kept.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(path) = std::env::var_os("TRANSCRIPT") {
        std::fs::write(&path, lines.join("\n")).unwrap();
        println!("the whole transcript is in {}", path.display());
    }
    let skipped = lines.len().saturating_sub(LINES_MAX);
    println!("the last lines of the transcript (TRANSCRIPT=file keeps all; {skipped} before):");
    for line in &lines[skipped..] {
        println!("{line}");
    }
    println!("\nseed {seed}: {}", again.error);
}

pub fn number(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) if !text.is_empty() => match text.parse() {
            Ok(number) => number,
            Err(_) => panic!("{name} is a number, not {text:?}"),
        },
        _ => default,
    }
}

/// The injected bug asked for by name; an unknown one is an error.
pub fn bug() -> Option<InjectedBug> {
    let name = std::env::var("MUTATION").unwrap_or_default();
    if name.is_empty() {
        return None;
    }
    let names: Vec<_> = InjectedBug::ALL.iter().map(|(name, _)| *name).collect();
    match InjectedBug::named(&name) {
        Some(bug) => Some(bug),
        None => panic!(
            "there is no mutation {name:?}; there are {}",
            names.join(", ")
        ),
    }
}

fn plan_with(
    bug: Option<InjectedBug>,
    watch: bool,
    plan: fn(u64) -> Plan,
) -> impl Fn(u64) -> Plan + Sync {
    move |seed| Plan {
        bug,
        sought: bug,
        watch,
        ..plan(seed)
    }
}

/// Whether to look at invariants, or (HISTORY_ONLY=1) only at what clients see.
fn watched() -> bool {
    number("HISTORY_ONLY", 0) == 0
}

#[test]
#[ignore = "make sim"]
fn make_sim() {
    let (first, runs) = (number("SEED", 0), number("RUNS", 100));
    let plan = plan_with(bug(), watched(), Plan::of_seed);
    let began = std::time::Instant::now();
    match run_all(first, runs, &plan) {
        Ok(totals) => {
            println!("\n{totals}");
            println!(
                "{runs} runs from seed {first} in {:.1?}: all right",
                began.elapsed()
            );
            complete(&totals, &EXPECTED_BESIDE).unwrap();
        }
        Err(failure) => {
            show(&failure, &plan(failure.seed));
            panic!("seed {} failed", failure.seed);
        }
    }
}

/// The plainest runs that can meet the fault.
fn plan_for(bug: InjectedBug) -> fn(u64) -> Plan {
    match bug {
        InjectedBug::LostWakeUp
        | InjectedBug::RollbackBeforeDecided
        | InjectedBug::LateStepTaken
        | InjectedBug::LeaseNotAwaited
        | InjectedBug::RenewalForgotten
        | InjectedBug::LeaderStays
        | InjectedBug::RangeNotLocked
        | InjectedBug::EmptyVoter
        | InjectedBug::LateHeartbeat
        | InjectedBug::LateAckCounts
        | InjectedBug::TurnedBackDropped
        | InjectedBug::BackToLostDisk
        | InjectedBug::MoveAwaitsAbsentNode
        | InjectedBug::LeasesForgotten => Plan::of_seed,
        _ => Plan::plain,
    }
}

/// How many seeds from its first one on it took until each injected bug was found, told as soon as
/// it is known; returns those not found.
fn hunt(runs: u64, watch: bool, first: fn(&str) -> u64) -> Vec<&'static str> {
    let mut missed = Vec::new();
    for (name, bug) in InjectedBug::ALL {
        let first = first(name);
        let plan = plan_for(bug);
        match run_all(first, runs, plan_with(Some(bug), watch, plan)) {
            Err(failure) => {
                let seeds = failure.seed - first + 1;
                let line = failure.error.lines().next().unwrap_or("");
                let line: String = line.chars().take(150).collect();
                println!("{name:26} found after {seeds:4} seeds: {line}");
            }
            Ok(_) => {
                println!("{name:26} NOT FOUND in {runs} seeds");
                missed.push(name);
            }
        }
    }
    missed
}

#[test]
#[ignore = "make sim-mutations"]
fn make_sim_mutations() {
    let missed = hunt(number("RUNS", HUNT_RUNS), watched(), |_| number("SEED", 0));
    assert!(missed.is_empty(), "not found: {missed:?}");
}

/// Seeds tried for each injected bug: most take one or two, the rarest some hundreds.
const HUNT_RUNS: u64 = 1_600;

/// Runs these seeds without an injected bug, and shows the first that fails.
fn check_seeds(seeds: Range<u64>, plan: fn(u64) -> Plan) -> Totals {
    let plan = plan_with(None, true, plan);
    run_all(seeds.start, seeds.end - seeds.start, &plan).unwrap_or_else(|failure| {
        show(&failure, &plan(failure.seed));
        panic!("seed {} failed", failure.seed);
    })
}

#[test]
fn quick_a_few_seeds_give_correct_histories() {
    assert!(check_seeds(0..2, Plan::of_seed).get("acknowledged") > 0);
}

#[test]
fn more_seeds_give_correct_histories() {
    let totals = check_seeds(2..10, Plan::of_seed);
    assert!(totals.get("fault: stalled links") > 0);
}

#[test]
fn histories_hold_while_disks_stall() {
    let totals = check_seeds(1000..1008, |seed| Plan::of_seed(3 * seed));
    assert!(totals.get("replicas that stood aside") > 0);
}

#[test]
fn histories_hold_while_disks_fill_and_links_are_relayed() {
    let totals = check_seeds(1000..1004, |seed| Plan::of_seed(3 * seed + 2));
    for name in ["fault: full disk", "messages relayed"] {
        assert!(totals.get(name) > 0, "{name}");
    }
}

fn with_healing(seed: u64) -> Plan {
    Plan {
        moves: true,
        ..Plan::of_seed(3 * seed + 1)
    }
}

/// In this run, a transaction outlives the replica that has promised its snapshot.
#[test]
fn an_old_snapshot_reads_no_empty_successor_of_its_replica() {
    assert!(check_seeds(1071..1072, with_healing).get("replicas dropped") > 0);
}

fn check_healing(runs: u64) {
    let totals = check_seeds(1000..1000 + runs, with_healing);
    for name in ["absences healed", "returns during healing", "zones changed"] {
        assert!(totals.get(name) > 0, "{name}");
    }
}

#[test]
fn histories_hold_while_nodes_stay_away() {
    check_healing(5);
}

#[test]
#[ignore = "long: make test-long"]
fn long_histories_hold_while_nodes_stay_away() {
    check_healing(number("RUNS", 100));
}

/// Every run moves slots.
fn check_slot_moves(runs: u64) {
    let plan = |seed| Plan {
        sought: Some(InjectedBug::ResolvedWritesNotCopied),
        ..Plan::of_seed(seed)
    };
    let totals = run_all(number("SEED", 0), runs, plan).unwrap_or_else(|failure| {
        show(&failure, &plan(failure.seed));
        panic!("seed {} failed", failure.seed);
    });
    assert!(totals.get("slot moves") >= runs, "{totals}");
}

#[test]
fn slot_moves_lose_nothing() {
    check_slot_moves(3);
}

/// Every run takes values of sequences.
fn check_sequences(runs: u64) {
    let plan = |seed| Plan {
        sought: Some(InjectedBug::SequenceCeilingNotLogged),
        ..Plan::of_seed(seed)
    };
    let totals = run_all(number("SEED", 0), runs, plan).unwrap_or_else(|failure| {
        show(&failure, &plan(failure.seed));
        panic!("seed {} failed", failure.seed);
    });
    assert!(totals.get("sequence values") >= 100 * runs, "{totals}");
}

#[test]
fn sequence_values_increase_and_never_repeat() {
    check_sequences(3);
}

#[test]
#[ignore = "long: make test-long"]
fn long_sequence_values_increase_and_never_repeat_whatever_fails() {
    check_sequences(number("RUNS", 100));
}

/// Every run that can has standing calls, of the kind in which `sought` could show.
fn check_standing_calls(runs: u64, sought: InjectedBug) {
    let plan = |seed| Plan {
        sought: Some(sought),
        ..Plan::of_seed(seed)
    };
    let totals = run_all(number("SEED", 0), runs, plan).unwrap_or_else(|failure| {
        show(&failure, &plan(failure.seed));
        panic!("seed {} failed", failure.seed);
    });
    assert!(totals.get("standing results") >= 100 * runs, "{totals}");
    // A consumer runs in vain when it registers, and not after each send.
    let (in_vain, sends) = (
        totals.get("standing runs in vain"),
        totals.get("standing sends"),
    );
    println!("{in_vain} empty runs for {sends} sends");
    assert!(2 * in_vain < sends, "{totals}");
    assert!(totals.get("standing calls left behind") > 0, "{totals}");
}

#[test]
fn standing_calls_deliver_each_result_once() {
    check_standing_calls(4, InjectedBug::StandingCallRestsEarly);
}

#[test]
fn at_most_once_delivers_no_result_twice_or_before_its_commit() {
    check_standing_calls(4, InjectedBug::UnstoredResultEarly);
}

#[test]
#[ignore = "long: make test-long"]
fn long_standing_calls_deliver_each_result_once_whatever_fails() {
    check_standing_calls(number("RUNS", 100), InjectedBug::StandingCallRestsEarly);
    check_standing_calls(number("RUNS", 100), InjectedBug::UnstoredResultEarly);
}

#[test]
#[ignore = "long: make test-long"]
fn long_slot_moves_lose_nothing_whatever_fails() {
    check_slot_moves(number("RUNS", 100));
}

#[test]
#[ignore = "long: make test-long"]
fn long_the_history_is_right_whatever_fails() {
    complete(&check_seeds(0..200, Plan::plain), &[]).unwrap();
}

#[test]
#[ignore = "long: make test-long"]
fn long_the_history_is_right_while_nodes_come_and_go() {
    complete(&check_seeds(0..100, Plan::of_seed), &EXPECTED_BESIDE).unwrap();
}

#[test]
#[ignore = "long: make test-long"]
fn long_every_injected_bug_is_found() {
    // The rarest take hundreds of seeds: one that found it comes first.
    let missed = hunt(HUNT_RUNS, true, seed_of);
    assert!(
        missed.is_empty(),
        "not found in {HUNT_RUNS} seeds: {missed:?}"
    );
}

/// The seed that finds each injected bug, or that of `MUTATION`, made small: for the list in
/// `kept.rs`.
#[test]
#[ignore = "make sim-small"]
fn make_sim_small() {
    quiet_panics();
    let one = bug();
    for (name, bug) in InjectedBug::ALL {
        if one.is_some_and(|one| one != bug) {
            continue;
        }
        let plan = plan_with(Some(bug), true, plan_for(bug));
        match run_all(number("SEED", 0), number("RUNS", HUNT_RUNS), &plan) {
            Err(failure) => {
                println!(
                    "// {name}: {:#?}",
                    smallest(failure.seed, &plan(failure.seed))
                );
            }
            Ok(_) => println!("// {name}: not found"),
        }
    }
}

#[test]
fn quick_an_injected_bug_has_a_name() {
    for (name, bug) in InjectedBug::ALL {
        assert_eq!(InjectedBug::named(name), Some(bug));
    }
    assert_eq!(InjectedBug::named("no-such-mutation"), None);
}

#[test]
fn the_same_seed_gives_the_same_transcript() {
    // With moves, waits, kept rows and rollbacks, and without.
    for plan in [Plan::plain(7), Plan::of_seed(7)] {
        let first = run(7, &plan, None).unwrap();
        assert_eq!(first, run(7, &plan, Some(Lines::default())).unwrap());
        assert_ne!(first.transcript, run(8, &plan, None).unwrap().transcript);
    }
}
