//! The sections that show figures: the verdicts, the paper's figures, the others, and the model.

use std::fmt::Write as _;

use super::{Parts, Shown, cpu, escaped, rerun, small, table};
use crate::figures::{Check, Part, Table, Verdict, ranged};
use crate::plot;

/// The rule for all verdicts. Markdown and HTML both show it.
pub const RULE: &str = "Each statement of the paper is a check on a measured median. A figure is \
    reproduced if all its checks pass, partly reproduced if some do, and not reproduced if none \
    does. Doing better than the paper passes. Its numbers get no tolerance; words such as \
    “about”, “match” and “almost” get 20 %.";

fn badge(verdict: Verdict, text: &str) -> String {
    let class = match verdict {
        Verdict::Reproduced => "yes",
        Verdict::Partly => "partly",
        Verdict::Not => "no",
        Verdict::NotMeasured => "",
    };
    format!("<span class=\"verdict {class}\">{text}</span>")
}

/// Escapes text, sets what stands in backticks as code, and keeps a ratio with its sign.
fn prose(text: &str) -> String {
    let text = text.replace(" ×", "\u{a0}×");
    let parts = text.split('`').map(escaped).enumerate();
    let part = |(at, part): (usize, String)| match at % 2 {
        0 => part,
        _ => format!("<code>{part}</code>"),
    };
    parts.map(part).collect()
}

fn of_paper<'a, 'b>(shown: &'a [Shown<'b>]) -> impl Iterator<Item = &'a Shown<'b>> {
    shown
        .iter()
        .filter(|shown| matches!(shown.figure.part, Part::Paper(_)))
}

/// One card for each of the paper's figures: its verdict, both results, and one plot.
pub fn verdicts(page: &mut String, shown: &[Shown<'_>]) {
    if of_paper(shown).next().is_none() {
        return;
    }
    *page += "<p>";
    for verdict in [Verdict::Reproduced, Verdict::Partly, Verdict::Not] {
        let count = of_paper(shown)
            .filter(|s| s.view.verdict() == verdict)
            .count();
        *page += &badge(verdict, &format!("{count} {}", verdict.name()));
        *page += " ";
    }
    *page += "</p><div class=\"grid\">";
    for Shown { figure, view, .. } in of_paper(shown) {
        let last = &view.panels[view.panels.len().saturating_sub(1)..];
        let _ = writeln!(
            page,
            "<div class=\"card\"><h3><a href=\"#{}\">{}</a>{}</h3><p>{}</p>\
             <p class=\"quiet\">Paper: {}</p>{}</div>",
            figure.name,
            escaped(&figure.heading()),
            badge(view.verdict(), view.verdict().name()),
            prose(view.summary()),
            prose(figure.claim),
            plot::svg(last),
        );
    }
    *page += "</div>";
}

/// All sections after the verdicts.
pub fn sections(page: &mut String, parts: &Parts<'_>, shown: &[Shown<'_>]) {
    speed(page, shown);
    if of_paper(shown).next().is_some() {
        let _ = write!(
            page,
            "<h2 id=\"paper\">The paper's figures</h2><p>{RULE}</p>"
        );
        of_paper(shown).for_each(|shown| section(page, parts, shown));
    }
    for (part, id, heading) in [
        (Part::Beyond, "beyond", "What the paper lacks"),
        (Part::Model, "projection", "Projection"),
        (Part::Speed, "other", "Other runs of the speed table"),
        (Part::Further, "further", "Further loads"),
        (Part::Cost, "costs", "What features cost"),
    ] {
        let mut own = shown
            .iter()
            .filter(|shown| shown.figure.part == part)
            .peekable();
        if own.peek().is_some() {
            let _ = write!(
                page,
                "<h2 id=\"{id}\">{heading}</h2><div class=\"grid wide\">"
            );
            own.for_each(|shown| section(page, parts, shown));
            *page += "</div>";
        }
    }
}

fn speed(page: &mut String, shown: &[Shown<'_>]) {
    let rows = super::comparisons(shown);
    if rows.is_empty() {
        return;
    }
    *page += "<h2 id=\"speed\">Speed</h2><p>Each ratio is the median of alternating pairs of runs, \
        with its range. Above 1, DBOS is faster. The cluster has one node unless the row says \
        otherwise, and messages use memory durability.</p><div class=\"scroll\"><table><tr><th>Load</th><th>Against</th><th>Ratio</th>\
        <th>Median rates</th></tr>";
    for (name, row) in rows {
        let _ = writeln!(
            page,
            "<tr><td><a href=\"#{name}\">{}</a></td><td>{}</td><td><b>{}</b></td><td>{}</td></tr>",
            escaped(&row.load),
            escaped(&row.against),
            small(&row.ratio()),
            escaped(&row.rates()),
        );
    }
    *page += "</table></div>";
}

fn section(page: &mut String, parts: &Parts<'_>, shown: &Shown<'_>) {
    let Shown {
        figure,
        view,
        results,
        ..
    } = shown;
    let (class, verdict) = match figure.part {
        Part::Paper(_) => ("paper", badge(view.verdict(), view.verdict().name())),
        _ if view.panels.len() > 1 || shown.tables().next().is_some() => ("double", String::new()),
        _ => ("", String::new()),
    };
    let _ = write!(
        page,
        "<section id=\"{}\" class=\"{class}\"><h3>{} {verdict}</h3><p>{}</p>",
        figure.name,
        escaped(&figure.heading()),
        small(&prose(view.summary())),
    );
    for why in shown.gaps() {
        let _ = write!(page, "<p class=\"error\">{}</p>", escaped(&why));
    }
    if !view.panels.is_empty() {
        let _ = write!(page, "<figure>{}</figure>", plot::svg(&view.panels));
    }
    shown.tables().for_each(|table| cells(page, table));
    checks(page, &view.checks);
    *page += "<dl>";
    let differ = if figure.papers.is_empty() {
        "Limits"
    } else {
        "Differences"
    };
    // The paper's own figures show their claim among the verdicts.
    let claim = if verdict.is_empty() { figure.claim } else { "" };
    for (term, text) in [
        ("Paper", claim),
        ("Paper's setup", figure.papers),
        ("Setup", &shown.experiment.ours),
        (differ, figure.differ),
    ] {
        if !text.is_empty() {
            let _ = write!(page, "<dt>{term}</dt><dd>{}</dd>", prose(text));
        }
    }
    let usage = parts.run.usage(figure.name);
    let seconds = usage.map_or(0.0, |usage| usage.seconds);
    let command = rerun(parts.run.scale, figure.name);
    let origin = escaped(&parts.run.origin_of(figure.name));
    let _ = write!(
        page,
        "<dt>Measured</dt><dd>{origin}</dd>\
         <dt>Rerun</dt><dd>{command} · took {seconds:.0} s</dd></dl>"
    );
    table(page, shown.experiment, results);
    usage
        .iter()
        .for_each(|usage| cpu::threads(page, &usage.cpu));
    cpu::functions(page, shown.experiment, &parts.run.profiles);
    *page += "</section>\n";
}

fn checks(page: &mut String, checks: &[Check]) {
    if checks.is_empty() {
        return;
    }
    *page += "<div class=\"scroll\"><table><tr><th>The paper states</th><th>Check</th>\
        <th>Needs</th><th>Measured</th><th></th></tr>";
    for check in checks {
        let measured = check.measured.map(|value| ranged(value, check.unit));
        let outcome = match check.passed() {
            Some(true) => badge(Verdict::Reproduced, "passes"),
            Some(false) => badge(Verdict::Not, "fails"),
            None => badge(Verdict::NotMeasured, Verdict::NotMeasured.name()),
        };
        let _ = writeln!(
            page,
            "<tr><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td>{outcome}</td></tr>",
            escaped(check.statement),
            escaped(check.quantity),
            check.needed(),
            small(&measured.unwrap_or_default()),
        );
    }
    *page += "</table></div>";
}

/// Numbers are aligned to the right. A cell's parts between semicolons get a line each.
fn cells(page: &mut String, table: &Table) {
    let numeric = |column: usize| {
        let is_number = |cell: &str| !cell.contains(char::is_alphabetic);
        table.rows.iter().all(|row| is_number(&row[column]))
    };
    let class = |column| if numeric(column) { " class=\"n\"" } else { "" };
    *page += "<div class=\"scroll\"><table><tr>";
    for (column, head) in table.head.iter().enumerate() {
        let _ = write!(page, "<th{}>{}</th>", class(column), escaped(head));
    }
    for row in &table.rows {
        *page += "</tr>\n<tr>";
        for (column, cell) in row.iter().enumerate() {
            let lines: Vec<String> = cell.split("; ").map(escaped).collect();
            let _ = write!(page, "<td{}>{}</td>", class(column), lines.join("<br>"));
        }
    }
    *page += "</tr></table></div>";
}
