//! The report's section on where and how its numbers were measured.

use std::fmt::Write as _;

use super::{Parts, escaped};

/// Terms and their HTML; the same for every run.
pub const RULES: [(&str, &str); 8] = [
    (
        "Terms",
        "“fsync” means that every commit is on disk before its reply; “memory” means that replies \
         do not wait for the disk. A peer is a system that a user might choose instead. Clients \
         reach a node, PostgreSQL and gRPC over a Unix socket, unless a setup names TCP.",
    ),
    (
        "Ratios",
        "Each repeat gives one pair of runs and one ratio. The report shows the \
         median and the range of these ratios. Bars and dots are medians, and whiskers are ranges.",
    ),
    (
        "Order",
        "Each repeat runs all systems at the first x, then at the next, so peers alternate with \
         DBOS. One thread generates the load, with the same driver, SQL and pipelining for every \
         database, on the same cores as the servers unless a setup says otherwise. An experiment's \
         other systems are paused, stopped or without load. A run starts when the machine is at \
         least 90 % idle, or after two seconds. A node that is only without load may still compact \
         files; <code>dbos rocksdb</code> then appears in a peer's CPU time.",
    ),
    (
        "Check",
        "After each run the tables are compared with what was acknowledged, and a difference fails \
         the run. Failed runs are left out of the medians and listed at the top, even if they were \
         repeated.",
    ),
    (
        "Disk",
        "An fdatasync of 4 KiB is timed before and after each run, and the CSV files have the \
         times. Every run counts, however slow the disk was.",
    ),
    (
        "CPU time",
        "The CPU time of every thread on the machine is read from /proc and divided by the number \
         of operations. <code>dbos</code> is a node's event loop thread, <code>client</code> the \
         load generator, and <code>Linux</code> the kernel's threads. For some points \
         <code>perf</code> samples the nodes in an extra run that is not in the medians. A \
         function's share excludes the functions that it calls.",
    ),
    (
        "Papers",
        "The figures follow PVLDB 15(1); some further loads follow CIDR 2022. The papers' values \
         come from much larger machines, without replication or durability. Plots show them as \
         dashed lines.",
    ),
    (
        "Rerun",
        "<code>make repro</code> measures the default report, <code>FULL=1</code> every figure, and \
         <code>make repro ONLY=name AGAIN=1</code> repeats one experiment. \
         Raw histograms (HdrHistogram V2) are in <code>histograms/</code> in the \
         results folder.",
    ),
];

pub fn write(page: &mut String, parts: &Parts<'_>) {
    let (machine, scale) = (&parts.run.machine, parts.run.scale);
    let seconds: f64 = parts.run.experiments.iter().map(|of| of.seconds).sum();
    let _ = write!(
        page,
        "<h2 id=\"method\">Method</h2><dl><dt>Machine</dt><dd>{} × {}, {} GiB, {}, {}</dd>\
         <dt>Commit</dt><dd><code>{}</code>.{}</dd><dt>Versions</dt><dd>{}</dd>\
         <dt>Scale</dt><dd>{}: {} of each point, each after a warm-up of a fifth of its length. \
         All runs took {:.0} minutes, with their setup and checks. Runs are short, so the tables \
         stay small; the figure <code>memory</code> shows long runs.</dd>",
        machine.cores,
        escaped(&machine.processor),
        machine.memory_gib,
        escaped(&machine.kernel),
        escaped(&machine.file_system),
        escaped(&machine.commit),
        escaped(&parts.run.later_runs()),
        escaped(&versions(parts).join("; ")),
        scale.name(),
        parts.runs(),
        seconds / 60.0,
    );
    for (term, text) in RULES {
        let _ = write!(page, "<dt>{term}</dt><dd>{text}</dd>");
    }
    *page += "</dl>";
}

fn versions<'a>(parts: &Parts<'a>) -> Vec<&'a str> {
    let mut versions: Vec<&str> = Vec::new();
    for record in parts.results.iter().flat_map(|results| &results.records) {
        if !record.version.is_empty() && !versions.contains(&record.version.as_str()) {
            versions.push(&record.version);
        }
    }
    versions
}
