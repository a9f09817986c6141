//! The second page: DBOS against other systems, and the table of what features cost.
//!
//! The report of a local run also shows the figures that are not published, after the others.

use super::markdown::{Page, anchor};
use super::{COMPARISONS, DETAILS, Parts, SUMMARY, Shown, sync_time};
use crate::figures::{COMPARED, Part, Table};

const CONDITIONS: [&str; 4] = [
    "Clients and servers share the cores and one disk. DBOS has one node unless a setup names more.",
    "With “fsync”, or on a durable node, every commit is on disk before its reply. With “memory”, \
     replies do not wait for the disk. Calls “in flight” are sent but not yet answered.",
    "The systems run in turns. A ratio is the median of these pairs of runs, with their range in \
     brackets. Above 1, DBOS is faster.",
    "The ratios of durable loads depend on how long the disk takes to sync, so each such figure \
     states that time. It is the median of an fdatasync after 4 KiB, before and after each run.",
];

/// `shown` has all figures but the paper's.
pub fn page(parts: &Parts<'_>, shown: &[&Shown<'_>]) -> Page {
    let mut page = Page::new(COMPARISONS, "DBOS against the alternatives");
    page.paragraph(format!(
        "This page compares DBOS with the systems that users would pick instead, and gives what its \
         features cost. The [first page]({SUMMARY}) has the paper's experiments, and defines FIFO \
         and other terms. The [third page]({DETAILS}) has the numbers of each point."
    ));
    if shown.is_empty() {
        page.paragraph("This run has no such figure. `make repro ONLY=published` measures them.");
        return page;
    }
    page.list([parts.origin(shown).as_str()].into_iter().chain(CONDITIONS));
    let (costs, mut figures): (Vec<&Shown<'_>>, Vec<_>) =
        shown.iter().partition(|of| of.figure.part == Part::Cost);
    figures.sort_by_key(|of| {
        let position = COMPARED.iter().position(|name| *name == of.figure.name);
        position.unwrap_or(COMPARED.len())
    });
    for shown in figures {
        section(&mut page, shown);
    }
    if !costs.is_empty() {
        cost_table(&mut page, &costs);
    }
    page
}

fn section(page: &mut Page, shown: &Shown<'_>) {
    page.heading(shown.figure.title);
    page.paragraph(format!("{} {}", shown.experiment.ours, shown.figure.differ));
    if let Some(sync) = sync_time(&[shown]) {
        page.paragraph(sync);
    }
    if let Some(summary) = &shown.view.summary {
        page.paragraph(format!("**Result.** {summary}"));
    }
    shown.show(page);
    for table in shown.view.table.iter().chain(&shown.view.further_tables) {
        page.table(table);
    }
}

/// Joins the rows of all costs, each under a link to its setup.
fn cost_table(page: &mut Page, costs: &[&Shown<'_>]) {
    page.heading("What features cost");
    page.paragraph(
        "Runs with the feature alternate with runs without it. The ratio is the median of these \
         pairs, so it can differ from the quotient of the two median rates beside it. A ratio of 1 \
         means no cost. Where the range includes 1, the runs cannot tell a cost from noise. Short \
         calls can even be faster beside other work, because busy processors need no wake-up.",
    );
    if let Some(sync) = sync_time(costs) {
        page.paragraph(sync);
    }
    let mut rows = Vec::new();
    for Shown { figure, view, .. } in costs {
        let feature = format!("[{}]({DETAILS}#{})", figure.title, anchor(figure.title));
        for cells in view.table.iter().flat_map(|table| &table.rows) {
            rows.push([std::slice::from_ref(&feature), cells].concat());
        }
    }
    let head = vec!["Feature", "Load", "Ratio", "With and without"];
    page.table(&Table { head, rows });
    for shown in costs {
        if shown.against_base.is_some() || !shown.gaps().is_empty() {
            page.paragraph(format!("{}:", shown.figure.title));
            shown.show(page);
        }
    }
}
