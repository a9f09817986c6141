//! The log writer and the apply thread, without an event loop.

use std::path::Path;

use crossbeam::channel::bounded;
use raft::eraftpb::{Entry, HardState};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::*;
use kernel_storage::StateStore;
use kernel_storage::format::Identity;
use kernel_storage::memory::MemLog;
use kernel_storage::overflow::OverflowLog;
use kernel_storage::rocks::RocksShared;

fn job(token: u64, sync: bool) -> WriteJob {
    let mut entry = Entry::default();
    (entry.index, entry.term, entry.data) = (token, 1, "data".into());
    let write = LogWrite {
        group: 1,
        entries: vec![entry],
        ..LogWrite::default()
    };
    WriteJob {
        group: 1,
        token,
        write,
        sync,
    }
}

fn start() -> (Arc<MemLog>, Threads, UnboundedReceiver<Report>) {
    let log = Arc::new(MemLog::new());
    let (sender, reports) = unbounded_channel();
    let threads = Threads::start(
        Arc::clone(&log) as Arc<dyn LogStore>,
        Duration::ZERO,
        sender,
    )
    .unwrap();
    (log, threads, reports)
}

fn tokens(report: Option<Report>) -> Vec<u64> {
    match report {
        Some(Report::Persisted(jobs)) => jobs.iter().map(|(_, token)| *token).collect(),
        _ => panic!("another report"),
    }
}

#[test]
fn what_need_not_be_synced_is_appended_at_once_and_synced_in_the_background() {
    let (log, threads, _reports) = start();
    for index in 1..=3 {
        let done = threads.write(vec![job(index, false)]);
        assert_eq!(tokens(done), [index]);
        assert_eq!(log.term_of(1, index, false), Some(1));
    }
    let until = Instant::now() + 50 * BACKGROUND_SYNC;
    while log.term_of(1, 3, true).is_none() {
        assert!(Instant::now() < until, "nobody syncs it");
        std::thread::sleep(BACKGROUND_SYNC / 10);
    }
}

#[test]
fn a_postponed_write_goes_ahead_of_the_next_write_of_another_loop() {
    let log = Arc::new(MemLog::new());
    let (senders, mut reports): (Vec<_>, Vec<_>) = (0..2).map(|_| unbounded_channel()).unzip();
    let store = Arc::clone(&log) as Arc<dyn LogStore>;
    let loops = Threads::start_all(&store, Duration::ZERO, senders).unwrap();
    loops[0].postpone(vec![job(1, true)]);
    assert_eq!(log.term_of(1, 1, false), None);
    // The log refuses a hole.
    assert!(loops[1].write(vec![job(2, false)]).is_none());
    assert_eq!(tokens(reports[0].blocking_recv()), [1]);
    assert_eq!(tokens(reports[1].blocking_recv()), [2]);
    loops[0].postpone(vec![job(3, true)]);
    loops[0].write_postponed();
    assert_eq!(tokens(reports[0].blocking_recv()), [3]);
    assert_eq!(log.term_of(1, 3, true), Some(1));
}

#[test]
fn behind_a_queued_write_all_are_queued_and_keep_their_order() {
    let (log, threads, mut reports) = start();
    assert!(threads.write(vec![job(1, true)]).is_none());
    // The log refuses a hole: in place this could come too early.
    assert!(threads.write(vec![job(2, false)]).is_none());
    let mut written = Vec::new();
    while written.len() < 2 {
        written.extend(tokens(reports.blocking_recv()));
    }
    assert_eq!(written, [1, 2]);
    threads.written(&[(1, 1), (1, 2)]);
    assert_eq!(log.term_of(1, 1, true), Some(1));
    assert_eq!(tokens(threads.write(vec![job(3, false)])), [3]);
}

#[test]
fn a_deferred_report_waits_for_the_loop_and_keeps_its_place() {
    let (log, threads, mut reports) = start();
    let await_sync = |index| {
        while log.term_of(1, index, true).is_none() {
            std::thread::yield_now();
        }
    };
    assert!(threads.write_deferred(vec![job(1, true)]).is_none());
    await_sync(1);
    assert!(reports.is_empty());
    threads.resume_reports();
    assert_eq!(tokens(reports.blocking_recv()), [1]);
    threads.written(&[(1, 1)]);

    threads.write_deferred(vec![job(2, true)]);
    await_sync(2);
    // The loop may have had the acknowledgement of the earlier entry, so nothing waits now.
    threads.write_deferred(vec![job(3, true)]);
    assert_eq!(tokens(reports.blocking_recv()), [2]);
    assert_eq!(tokens(reports.blocking_recv()), [3]);
}

/// Its synced appends wait until the test drops the sender.
struct Gated(MemLog, Receiver<()>);

impl LogStore for Gated {
    fn append(&self, writes: Vec<LogWrite>, sync: bool) -> Result<()> {
        // A message tells the test that the sync has begun.
        while sync && self.1.recv().is_ok() {}
        self.0.append(writes, sync)
    }
    fn load(&self, group: u32) -> Result<(u64, u64, HardState)> {
        self.0.load(group)
    }
    fn member(&self, group: u32) -> Result<Option<u64>> {
        self.0.member(group)
    }
    fn entries(&self, group: u32, low: u64, high: u64, bytes: u64) -> Result<Vec<Entry>> {
        self.0.entries(group, low, high, bytes)
    }
    fn truncate(&self, group: u32, index: u64) -> Result<()> {
        self.0.truncate(group, index)
    }
    fn size_bytes(&self) -> u64 {
        0
    }
}

#[test]
fn i12_a_write_does_not_overtake_one_that_another_loop_has_queued() {
    let (gate, gated) = bounded(0);
    let log: Arc<dyn LogStore> = Arc::new(Gated(MemLog::new(), gated));
    let (senders, mut reports): (_, Vec<_>) = (0..2).map(|_| unbounded_channel()).unzip();
    let threads = Threads::start_all(&log, Duration::ZERO, senders).unwrap();
    let queued = threads[0].write(vec![job(1, true)]);
    let behind = threads[1].write(vec![job(2, false)]);
    drop(gate);
    assert!(queued.is_none() && behind.is_none());
    assert_eq!(tokens(reports[0].blocking_recv()), [1]);
    assert_eq!(tokens(reports[1].blocking_recv()), [2]);
}

/// Threads whose log writer is stuck in the sync of a vote of group 2, until the sender is dropped.
fn stuck_in_a_vote(
    dir: &Path,
    may_defer: bool,
) -> (Threads, UnboundedReceiver<Report>, Sender<()>) {
    let (gate, gated) = bounded(0);
    let inner = Arc::new(Gated(MemLog::new(), gated));
    let mut log = OverflowLog::open(inner, &dir.join("overflow"), "boot").unwrap();
    if !may_defer {
        log = log.with_bound(0);
    }
    let (sender, reports) = unbounded_channel();
    let threads = Threads::start(Arc::new(log), Duration::ZERO, sender).unwrap();
    let mut vote = job(9, true);
    (vote.group, vote.write.group, vote.write.entries) = (2, 2, Vec::new());
    assert!(threads.write(vec![vote]).is_none());
    gate.send(()).unwrap();
    (threads, reports, gate)
}

#[test]
fn a_write_does_not_wait_for_the_vote_of_another_group() {
    let dir = tempfile::tempdir().unwrap();
    let (threads, mut reports, gate) = stuck_in_a_vote(dir.path(), true);
    let done = threads.write(vec![job(1, false)]);
    drop(gate);
    assert_eq!(tokens(done), [1]);
    assert_eq!(tokens(reports.blocking_recv()), [9]);
}

#[test]
fn what_the_busy_log_refuses_in_place_goes_to_the_log_writer() {
    let dir = tempfile::tempdir().unwrap();
    let (threads, mut reports, gate) = stuck_in_a_vote(dir.path(), false);
    let done = threads.write(vec![job(1, false)]);
    drop(gate);
    assert!(done.is_none());
    assert_eq!(tokens(reports.blocking_recv()), [9]);
    assert_eq!(tokens(reports.blocking_recv()), [1]);
    threads.written(&[(2, 9), (1, 1)]);
    assert_eq!(tokens(threads.write(vec![job(2, false)])), [2]);
}

#[test]
fn jobs_of_two_groups_share_a_sync_and_the_next_one_comes_a_round_later() {
    const ROUND: Duration = Duration::from_millis(100);
    let (log, state) = (MemLog::new(), LogState::default());
    let (sender, mut reports) = unbounded_channel();
    let (queue, jobs) = bounded(2);
    let sender = [Arc::new(Reporter::new(sender))];
    let mut of_other_group = job(2, true);
    of_other_group.group = 2;
    queue.send((0, job(1, true))).unwrap();
    queue.send((0, of_other_group)).unwrap();
    let began = Instant::now();
    std::thread::scope(|scope| {
        let writer =
            scope.spawn(|| write_loop(&log, &state, GroupCommit::new(ROUND), &jobs, &sender));
        let first = reports.blocking_recv();
        queue.send((0, job(3, true))).unwrap();
        drop(queue);
        writer.thread().unpark();
        assert_eq!(tokens(first), [1, 2]);
    });
    assert!(began.elapsed() >= ROUND);
    assert_eq!(tokens(reports.blocking_recv()), [3]);
    assert_eq!(log.term_of(1, 3, true), Some(1));
}

#[test]
fn apply_is_hurried_though_the_wake_up_was_used_up() {
    let (hurried, end) = (
        AtomicBool::new(true),
        Instant::now() + Duration::from_secs(60),
    );
    rest_until(end, &hurried);
    assert!(Instant::now() < end);
    assert!(!hurried.into_inner(), "once");
}

/// As raft-engine when a file cannot be written.
struct Broken;

impl LogStore for Broken {
    fn append(&self, _: Vec<LogWrite>, _: bool) -> Result<()> {
        panic!("the disk is gone");
    }
    fn load(&self, _: u32) -> Result<(u64, u64, HardState)> {
        Ok((1, 0, HardState::default()))
    }
    fn member(&self, _: u32) -> Result<Option<u64>> {
        Ok(None)
    }
    fn entries(&self, _: u32, _: u64, _: u64, _: u64) -> Result<Vec<Entry>> {
        Ok(Vec::new())
    }
    fn truncate(&self, _: u32, _: u64) -> Result<()> {
        Ok(())
    }
    fn size_bytes(&self) -> u64 {
        0
    }
}

fn state(dir: &Path, group: u32) -> Arc<State> {
    let identity = Identity {
        cluster: 1,
        number: group,
    };
    let shared = RocksShared::new(1 << 20, 1 << 20);
    let dir = dir.join(group.to_string());
    Arc::new(State::open(&dir, &shared, identity).unwrap())
}

/// What the apply thread tells about entries, each of a group, with index and data.
fn applied(jobs: &[(u32, &Arc<State>, u64, &'static [u8])]) -> UnboundedReceiver<Report> {
    let (sender, reports) = unbounded_channel();
    let (queue, waiting) = bounded(jobs.len());
    for &(group, store, index, data) in jobs {
        let mut entry = Entry::default();
        (entry.index, entry.term, entry.data) = (index, 1, data.into());
        let job = ApplyJob {
            group,
            entries: vec![entry],
            ..ApplyJob::default()
        };
        queue.send((Arc::clone(store), job)).unwrap();
    }
    drop(queue);
    apply_loop(
        &waiting,
        &AtomicBool::new(false),
        &DiskWatch::default(),
        &sender,
    );
    reports
}

/// Left out, it would make this replica another one than the others.
#[test]
fn i7_an_entry_that_cannot_be_applied_is_fatal() {
    let dir = tempfile::tempdir().unwrap();
    let store = state(dir.path(), 1);
    let mut reports = applied(&[(1, &store, 1, b"rubbish"), (1, &store, 2, b"")]);
    assert!(matches!(reports.blocking_recv(), Some(Report::Fatal(_))));
    assert!(reports.blocking_recv().is_none());
    assert_eq!(store.durable_index(), 0);
}

/// Its directory has another name, so that what it writes to the disk fails.
#[test]
fn a_dropped_replica_that_cannot_apply_stops_nobody() {
    let dir = tempfile::tempdir().unwrap();
    let (dropped, other) = (state(dir.path(), 1), state(dir.path(), 2));
    dropped.doom().unwrap();
    let mut reports = applied(&[(1, &dropped, 1, b"rubbish"), (2, &other, 1, b"")]);
    let report = reports.blocking_recv();
    assert!(matches!(report, Some(Report::Applied { group: 2, .. })));
    assert!(reports.blocking_recv().is_none());
}

#[test]
fn a_log_that_breaks_in_place_is_fatal() {
    let (sender, _reports) = unbounded_channel();
    let threads = Threads::start(Arc::new(Broken), Duration::ZERO, sender).unwrap();
    let Some(Report::Fatal(error)) = threads.write(vec![job(1, false)]) else {
        panic!("not fatal");
    };
    assert!(error.message().contains("the disk is gone"));
}
