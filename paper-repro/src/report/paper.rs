//! The first page: the paper's nine results, for a reader who knows only its abstract.

use super::markdown::{Page, anchor};
use super::{COMPARISONS, DETAILS, Parts, SUMMARY, Shown, tally};
use crate::figures::{Check, Table, Verdict, ranged};

pub const TITLE: &str = "The DBOS paper, measured again";
pub const DOI: &str = "https://doi.org/10.14778/3485450.3485454";
const STOLEN_NOTED_MIN: f64 = 0.2;
const CITATION: &str = "Athinagoras Skiadopoulos, Qian Li, Peter Kraft, Kostis Kaffes and others. \
    *DBOS: A DBMS-oriented Operating System.* PVLDB 15(1): 21–30, 2022.";
const THESIS: &str = "The paper builds a cluster's scheduler, messages and file system from tables \
    and transactions of a distributed database. It claims that they perform competitively with \
    existing systems, and give better analytics. This report repeats the nine experiments of its \
    section 4 on an independent implementation, called DBOS below.";
const RULE: &str = "Each statement of the paper becomes a check on a measured median. A result is \
    reproduced if all its checks pass, partly reproduced if some do, and not reproduced if none \
    does. Doing better than the paper passes. Its numbers get no tolerance; words such as \
    “about”, “match” and “almost” get 20 %.";
const CONDITIONS: [&str; 4] = [
    "The paper ran the in-memory database VoltDB on \
     up to 8 machines of 40 cores, with a network of 25 Gbit/s. Here, \
     clients and servers share one machine. The checks therefore compare ratios, or rates per core.",
    "As in the paper, the data has one copy, and replies do not wait for the disk. Unlike the \
     paper's database, this one still writes its log and its rows to the disk.",
    "Brackets and whiskers show the range of the runs. Dashed lines mark the paper's values.",
    "The reasons for differences come from the setups and from profiles. No experiment isolates \
     them.",
];
const TERMS: [&str; 6] = [
    "A **node** is one database server. A **partition** is a share of the rows, chosen by a key.",
    "**FIFO** (first in, first out) places each task, as it arrives, on the first worker with free \
     capacity. **Least-loaded** places it on the worker with the most free capacity.",
    "**p50** is the median latency, and **p99** the latency that 99 % of the calls stay under.",
    "A **round** is one exchange of messages and their replies. **gRPC** is a library for direct \
     calls between processes, and **NATS** is a message broker.",
    "A **standing call** is a query that a receiver sends once. The node runs it again whenever a \
     message arrives. The paper's receivers poll instead.",
    "**ext4** is Linux's local file system, and **IOPS** are blocks read or written per second. To \
     **sync** (fsync) is to wait until a write is on the disk.",
];

/// `shown` has the paper's figures.
pub fn page(parts: &Parts<'_>, shown: &[&Shown<'_>]) -> Page {
    let mut page = Page::new(SUMMARY, TITLE);
    page.paragraph(format!("{CITATION} [doi:10.14778/3485450.3485454]({DOI})"));
    page.paragraph(THESIS);
    problems(&mut page, parts);
    if shown.is_empty() {
        page.paragraph(format!(
            "This run's results are on the [second page]({COMPARISONS})."
        ));
        return page;
    }
    page.heading("Verdicts");
    page.paragraph(format!(
        "Of the paper's results, DBOS reproduces **{}**.",
        tally(shown)
    ));
    page.table(&verdicts(shown));
    page.paragraph(RULE);
    page.paragraph(format!(
        "The abstract also claims less code and high availability, which no check covers. The \
         [second page]({COMPARISONS}) counts the lines of code, kills nodes, and compares DBOS \
         with what users would pick instead. The [third page]({DETAILS}) has every setup."
    ));
    page.heading("Conditions and terms");
    page.list([parts.origin(shown).as_str()].into_iter().chain(CONDITIONS));
    page.paragraph("The results use these terms:");
    page.list(TERMS);
    for shown in shown {
        result(&mut page, shown);
    }
    page
}

/// Says first what is missing or has failed.
fn problems(page: &mut Page, parts: &Parts<'_>) {
    if !parts.missing.is_empty() {
        page.paragraph(format!("Not measured yet: {}.", parts.missing.join(", ")));
    }
    for (what, all) in super::details::failures(parts) {
        let list = format!("{DETAILS}#{}", anchor(what));
        page.paragraph(format!(
            "**{what}: {}.** See [the list]({list}).",
            all.len()
        ));
    }
}

fn verdicts(shown: &[&Shown<'_>]) -> Table {
    let row = |Shown { figure, view, .. }: &&Shown<'_>| {
        let heading = figure.heading();
        let passed = view
            .checks
            .iter()
            .filter(|check| check.passed() == Some(true));
        vec![
            format!("[{heading}](#{})", anchor(&heading)),
            figure.claim.into(),
            format!("**{}**", view.verdict().name()),
            format!("{} of {}", passed.count(), view.checks.len()),
        ]
    };
    Table {
        head: vec![
            "Experiment",
            "The paper's result",
            "Verdict",
            "Checks passed",
        ],
        rows: shown.iter().map(row).collect(),
    }
}

fn result(page: &mut Page, shown: &Shown<'_>) {
    let Shown { figure, view, .. } = shown;
    page.heading(&figure.heading());
    page.paragraph(figure.papers);
    if let Some(summary) = &view.summary {
        page.paragraph(format!("**Result: {}.** {summary}", view.verdict().name()));
    }
    shown.show(page);
    page.table(&Table {
        head: vec!["The paper states", "Check", "Needs", "Measured", "Result"],
        rows: view.checks.iter().map(check_row).collect(),
    });
    page.paragraph(format!("**Why it differs from the paper.** {}", figure.why));
    let rows = shown.results.records.iter().flat_map(|record| &record.rows);
    let stolen = rows.filter_map(|row| Some(row.processors.as_ref()?.stolen));
    if let Some(note) = disturbance(stolen.fold(0.0, f64::max)) {
        page.paragraph(note);
    }
}

/// A warning if the hypervisor has withheld much of the processors' time in any run.
pub(super) fn disturbance(stolen_max: f64) -> Option<String> {
    (stolen_max >= STOLEN_NOTED_MIN).then(|| {
        format!(
            "The hypervisor withheld up to {:.0} % of the processors' time during these runs.",
            stolen_max * 100.0
        )
    })
}

fn check_row(check: &Check) -> Vec<String> {
    let measured = check.measured.map(|value| ranged(value, check.unit));
    let result = match check.passed() {
        Some(true) => "passes",
        Some(false) => "fails",
        None => Verdict::NotMeasured.name(),
    };
    vec![
        check.statement.into(),
        check.quantity.into(),
        check.needed(),
        measured.unwrap_or_default(),
        result.into(),
    ]
}
