//! What bounds an experiment on this machine: where processor time went in this run, and what is known of what falls short.

use std::fmt::Write as _;

use bench::{Processors, Thread};

use crate::experiments::{Experiment, Finding, number};
use crate::profile::{self, Function};
use crate::record::{Metric, Results};
use crate::report::{Parts, escaped};
use crate::scale::Scale;

/// By experiment with a target: why it falls short if it does, and what was tried. docs/performance.md has the details.
const KNOWN: [(&str, &str); 22] = [
    (
        "engine",
        "A task takes the partition's thread 8 to 17 µs, depending on the machine: three statements with their rows and keys, and an \
         entry in the log. Apply and compaction take about half as much on the second processor. Tried: direct encoding and fewer \
         allocations (core 9.4–11.2 to 8.3–8.6 µs); spilled files merged eight at a time in place of four (compaction 2.0–2.6 to 0.9–1.5 \
         µs); shorter comparisons of keys, huge pages (nothing); less memory for rows, for the sake of the processor's caches (slower).",
    ),
    (
        "sched-load",
        "A call that meets nobody is handed on four times between sleeping threads (client, node, client; 8 to 19 µs each on this kind of \
         machine). The fewer calls share a wake-up, the more work each is: at half of the best rate one and a half times, at 1,000/s ten \
         times what it is at full load. The tail at half load is the virtual machine's, mostly: its processors stand still for 3 to 12 ms \
         at the same place of each tenth of a second, as if node, client and the host's work for disk and wake-ups had a quota together, \
         and the disk takes 5 to 94 ms for one or two fdatasyncs a second, whoever asks (docs/performance.md, Latency below full load). \
         Tried: calls offered every 1 ms in place of 0.2 ms (hardly any such pauses, p99 14–23 to 4–43 ms, median 8.3: the load generator \
         does so since); 0.7 to 1.5 ms between two fdatasyncs (a third of the pauses, but few callers in a closed loop are slower: \
         replicated nodes alone do so); no huge pages, whose first touch stops a processor for milliseconds (kept); the core appends to the log itself in durability memory (one hand-off less: 102 to 94 µs); log files filled before use, \
         and flushes one after another (on a quicker machine p99 at half load 16 to 5 ms); apply and compaction at lower priority \
         (nothing).",
    ),
    (
        "sched-schedulers",
        "Every call is a transaction: read from a socket, run, logged, made durable, applied, answered. One node's rate is bounded by the \
         thread that runs transactions and serves sockets, which is hardly ever idle; that of three nodes by the two processors, on which \
         log and apply are done three times, and on which the load generator runs too; an etcd put has no procedure to run. Tried: \
         another allocator (core 21.5 to 16.2 µs a call); direct encoding and fewer allocations (11.1 to 8.6 µs); state spilled as sorted \
         files (apply with RocksDB's threads 5.4–9.2 to 3.4–4.4 µs); short time slices (three nodes 12,678–18,418 to 14,936–19,692 \
         calls/s); joint flushes of all partitions, huge pages (nothing).",
    ),
    (
        "sched-multi",
        "A call over two partitions is prepared, decided and settled, and its body runs three times: that takes the core four times as \
         long as a call within one (measured with transfers). Tried: settlements told together every 10 ms, and calls that wait for a \
         lock parked at its leader (nothing to be seen); one batch in flight (as many entries).",
    ),
    (
        "transfers",
        "As sched-multi. Tried: transfers of one client side by side on its connection (three runs of each, all between partitions: 5,643 to \
         11,343–14,290/s); of those who wait for a row, only the oldest goes on when it is free (64 on one account: 3,115–4,553 to 5,325–7,003/s).",
    ),
    (
        "transfers-few",
        "A call over two partitions is prepared, decided and settled, and its body runs three times. A pair's ratio still has a spread of \
         some 10 %. Tried: transfers of one client side by side on its connection (all between partitions: 5,643 to 11,343–14,290/s).",
    ),
    (
        "reads",
        "A read needs no log write: what is left is the node's main thread, which serves sockets and runs all statements, where PostgreSQL uses \
         every core. Tried: mimalloc in place of the C library's allocator (that thread took 21.5 µs for a scheduling call, then 16.2).",
    ),
    (
        "sched-deaths",
        "A task that does not finish is a fault and no matter of speed. Tried: \
         `make torture`, which kills nodes under load and checks the histories.",
    ),
    (
        "ipc-ping-pong",
        "A round is two commits, and each client is answered twice (its send, its receive): more wake-ups than gRPC's four, and the \
         SQL of two sends and two receives, one after another on one core. Tried: both sides ask for the next message while their own is on \
         its way (no gain to be seen); a receive that waited runs twice a message in place of three times (not measured alone); no look for the \
         oldest message while a mailbox cannot be full (core 301 and 326 to 149 and 284 µs a round, mostly noise).",
    ),
    (
        "ipc-pairs",
        "As ping-pong: what a round costs in processor time bounds the rate of ten. Tried: what was tried for ping-pong.",
    ),
    (
        "ipc-batch",
        "Twenty messages and twenty answers are 40 rows inserted and deleted by SQL in four transactions; gRPC's stream moves bytes. \
         Unary gRPC makes a call of each message. Tried: no look for the oldest message while a mailbox cannot \
         be full (core 639 and 568 to 503 and 496 µs a round).",
    ),
    (
        "ipc-fan-out",
        "Forty receivers are forty calls that wait at a partition, run again when their message comes, and are answered; then forty \
         answers are sent. That is 81 transactions, gRPC's 40 calls. Tried: one transaction for all receivers of a partition (no gain to \
         be seen); who is woken runs behind all that arrived in the same turn (not measured, not kept).",
    ),
    (
        "fs-create",
        "A create is a transaction: read, run, logged, made durable, applied, answered. Without fsync ext4 changes memory only. Tried: \
         what was tried for scheduling calls; a create in the root does not look its directory up (not measured alone).",
    ),
    (
        "fs-delete",
        "A delete is a transaction of the same cost as a create (read, run, logged, applied, answered). ext4 joins the deletes of all \
         threads in one commit of its journal, and without fsync a delete is a change in memory. Tried: a file without content is deleted \
         by one statement in place of three, without looking for blocks (25,759 to 31,324/s once, nothing in later pairs).",
    ),
    (
        "fs-mixes",
        "A block is a row: it crosses a socket, is copied into a log entry, made durable, and written again by apply; the version before \
         it goes to the history. ext4's write is one copy into the page cache and one fdatasync. Reads ask the server for each block unless \
         the client keeps it. Tried: one call a block in place of two, and no read of a block that is replaced (core 74–95 to 55–79 µs a \
         block); blocks shared and looked up once in the client's cache (p50 4 and 5 µs, misses included, to about 1 µs for a hit).",
    ),
    (
        "fs-sizes",
        "As the random blocks: large blocks are copied and written twice (log, table), and once more as history when they are replaced; \
         ext4's once. Tried: large rows encoded where they stay, and byte strings that share the message they came in (64 KiB: core 206 to \
         132 µs a block).",
    ),
    (
        "fs-clients",
        "As the random blocks: with many clients processor time for a block bounds the rate. Tried: what was tried for random blocks.",
    ),
    (
        "fs-parallel",
        "Every replica writes a block twice (log, table) and sends it through its core: the processors are busy before the disk is. Tried: \
         a block that goes through two-phase commit is in the log once in place of twice (three nodes 26–30 to 31–42 MiB/s).",
    ),
    (
        "fs-aggregate",
        "SQL reads a row for each file, and its answer crosses a socket; the walk asks Linux for names that are in memory. \
         Tried: nothing for this query alone.",
    ),
    (
        "recovery",
        "A call fails if its partition has no leader for 30 s; a lost task is a fault. Neither is a matter of speed. \
         Tried: `make torture`, which kills nodes under load and checks the histories.",
    ),
    (
        "memory",
        "What has a bound fills up first: rows in memory and changes for RocksDB within a minute, the cache of state files (512 MiB) more \
         slowly under FIFO, whose rows nobody reads again. Beyond them is what the allocator keeps. Tried: rows of one age leave memory \
         together, so that whole pages come free; results that clients do not read have a bound; indexes and filters of state files are \
         in the block cache, and rows that are read to be kept are copies (file writes, measured once: at most 2,299 to 1,260 MiB).",
    ),
    (
        "code-size",
        "Lines are counted as they are. A clause that a policy changes is in its procedure twice, as that looks first past the workers that \
         others hold. Tried: nothing.",
    ),
];

/// An experiment that falls short.
pub struct Short<'a> {
    pub experiment: &'a Experiment,
    pub results: &'a Results,
    /// Its statements that do not hold.
    pub missed: Vec<Finding>,
    /// Why, and what was tried.
    pub known: &'static str,
}

/// All that fall short; a smoke test does not judge.
pub fn short<'a>(parts: &Parts<'a>) -> Vec<Short<'a>> {
    if parts.scale == Scale::Smoke {
        return Vec::new();
    }
    let all = parts.experiments.iter().zip(parts.results);
    let all = all.map(|(experiment, results)| {
        let mut missed = (experiment.conclude)(results);
        missed.retain(|finding| finding.holds == Some(false));
        let known = KNOWN.iter().find(|(name, _)| *name == experiment.name);
        Short {
            experiment,
            results,
            missed,
            known: known.map_or("Not looked into yet.", |(_, text)| *text),
        }
    });
    all.filter(|short| !short.missed.is_empty()).collect()
}

/// Statements that do not hold: what is known of the experiment, and the profile of this run.
pub fn shortfalls(page: &mut String, parts: &Parts<'_>) {
    let all = short(parts);
    if all.is_empty() {
        return;
    }
    *page += "<h3>What falls short, and why</h3><p>Processor time of all threads for one operation, at the point that the statement is \
        about; and where the nodes spend theirs: share of a function itself, without what it calls. What was tried, and what it gave: \
        docs/performance.md.</p><table><tr><th>what</th><th>why</th><th>processors busy</th><th>µs for an operation, by thread</th>\
        <th>functions</th></tr>";
    for short in all {
        let mut known = short.known;
        for finding in &short.missed {
            let _ = writeln!(
                page,
                "<tr><td><a href=\"#{}\">{}</a></td><td>{} {}</td>{}</tr>",
                short.experiment.name,
                escaped(&finding.what),
                escaped(known),
                escaped(finding.detail.as_deref().unwrap_or("")),
                profile(parts, short.experiment, short.results, finding)
            );
            known = "As above.";
        }
    }
    *page += "</table>";
}

/// The last three cells of a statement.
fn profile(
    parts: &Parts<'_>,
    experiment: &Experiment,
    results: &Results,
    finding: &Finding,
) -> String {
    let Some((series, x)) = &finding.point else {
        return "<td>–</td><td>–</td><td>–</td>".into();
    };
    let processors = results.processors(series, *x);
    let busy = processors.map_or("–".into(), |p| format!("{:.0} %", p.busy * 100.0));
    let threads = processors.map_or("–".into(), |p| {
        let time = |thread: &Thread| format!("{} {:.1}", escaped(&thread.name), thread.run_us);
        p.threads.iter().map(time).collect::<Vec<_>>().join("<br>")
    });
    let at = (series.clone(), *x);
    let found = profile::of(parts.profiles, experiment.name, &at);
    let functions = match found.map(|profile| &profile.functions) {
        None => "no profile was taken".into(),
        Some(Err(why)) => escaped(why),
        Some(Ok(functions)) => {
            let function = |f: &Function| {
                let (thread, name) = (escaped(&f.thread), escaped(&f.name));
                format!("{:.1} % {thread}: <code>{name}</code>", f.percent)
            };
            let functions: Vec<String> = functions.iter().map(function).collect();
            format!(
                "<details><summary>{}</summary>{}</details>",
                functions.first().map_or("", String::as_str),
                functions[1..].join("<br>")
            )
        }
    };
    format!("<td class=\"n\">{busy}</td><td>{threads}</td><td>{functions}</td>")
}

fn turns(processors: &Processors) -> f64 {
    processors.threads.iter().map(|thread| thread.turns).sum()
}

fn waits(processors: &Processors) -> f64 {
    processors.threads.iter().map(|thread| thread.wait_us).sum()
}

/// Every point's profile.
pub fn table(page: &mut String, experiment: &Experiment, results: &Results) {
    let mut lines = String::new();
    for series in results.series() {
        for (x, _) in results.spreads(series, Metric::Value) {
            let Some(processors) = results.processors(series, x) else {
                continue;
            };
            let point = experiment
                .points
                .iter()
                .find(|p| p.series == series && p.x == x);
            let _ = writeln!(
                lines,
                "<tr><td>{}</td><td>{}</td><td>{:.0} %</td><td>{:.0} %</td><td>{}</td><td>{}</td><td>{}</td></tr>",
                escaped(series),
                escaped(&point.map_or_else(|| x.to_string(), |point| point.label.clone())),
                processors.busy * 100.0,
                processors.stolen * 100.0,
                number(turns(processors)),
                number(waits(processors)),
                escaped(&processors.to_string()),
            );
        }
    }
    if !lines.is_empty() {
        let _ = write!(
            page,
            "<details><summary>Where the time goes</summary><table><tr><th>series</th><th>x</th><th>processors busy</th>\
             <th>taken by the hypervisor</th><th>wake-ups for an operation</th><th>µs waiting for a processor</th><th>µs on a processor, by thread</th></tr>\
             {lines}</table></details>"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::experiments::{self, Point};
    use crate::record::Record;
    use crate::record::tests::{record, results};

    /// A run with every number that a statement may look at.
    fn measured(point: &Point) -> Record {
        let mut record = record(&point.series, point.x, 1, 1e6, 100);
        let row = &mut record.rows[0];
        row.fdatasync_p99 = Some((100, 100));
        row.latency = Some(bench::Latency {
            p50: 1,
            p95: 1,
            p99: 1,
            p999: 1,
            max: 1,
        });
        record
    }

    #[test]
    fn whatever_has_a_target_is_in_the_short_summary() {
        for experiment in experiments::all(Scale::Default) {
            let results = results(experiment.points.iter().map(measured).collect());
            for finding in (experiment.conclude)(&results) {
                let aimed = finding.stated.contains("target");
                assert!(!aimed || finding.headline.is_some(), "{}", finding.what);
            }
        }
    }

    #[test]
    fn whatever_has_a_target_says_what_was_tried() {
        for experiment in experiments::all(Scale::Default) {
            let results = results(experiment.points.iter().map(measured).collect());
            let findings = (experiment.conclude)(&results);
            if findings.iter().all(|finding| finding.holds.is_none()) {
                continue;
            }
            let known = KNOWN.iter().find(|(name, _)| *name == experiment.name);
            let tried = known.is_some_and(|(_, text)| text.contains("Tried: "));
            assert!(tried, "{}", experiment.name);
        }
    }
}
