//! A report shows only what its own run measured.

use bench::{Latency, Processors, Thread};

use super::*;
use crate::figures::number;
use crate::machine::tests::machine;
use crate::output;
use crate::plan::{self, Point};
use crate::record::Record;
use crate::record::tests::record;

/// A run in which every rate, time and size is `value`.
fn uniform(experiment: &Experiment, point: &Point, value: u64) -> Record {
    let mut record = record(&point.series, point.x, 1, value as f64, 100);
    record.experiment = experiment.name().into();
    let row = &mut record.rows[0];
    row.fdatasync = Some((value, value));
    row.latency = Some(Latency {
        p50: value,
        p95: value,
        p99: value,
        p999: value,
        max: value,
    });
    row.processors = Some(Processors {
        busy: 0.5,
        stolen: 0.0,
        threads: vec![Thread {
            name: "dbos".into(),
            run_us: value as f64,
            wait_us: value as f64,
            turns: 1.0,
        }],
    });
    record
}

/// The page and the headlines of such a run of the figures that repeat no number of the paper in
/// their views, and the descriptions of setups, papers and cases in them.
fn rendered(value: u64) -> (String, Vec<String>) {
    let mut all = plan::all(Scale::Default, false);
    all.retain(|experiment| matches!(experiment.figure.part.group(), "further" | "costs"));
    let mut records = Vec::new();
    for experiment in &all {
        let points = experiment.points.iter();
        records.extend(points.map(|point| uniform(experiment, point, value)));
    }
    let results = output::results(&all, &records);
    let parts = Parts {
        run: &RunInfo::new(
            (Scale::Default, 1),
            (&machine(), "2026-01-31"),
            &all,
            &results,
            Vec::new(),
        ),
        experiments: &all,
        results: &results,
        faults: &[],
        missing: &[],
    };
    let mut described = Vec::new();
    for e in &all {
        described
            .extend([e.figure.claim, e.figure.papers, &e.ours, e.figure.differ].map(String::from));
        described.extend(e.points.iter().map(|point| point.label.clone()));
    }
    // The descriptions have their code in backticks.
    let page = html(&parts).replace("<code>", "`").replace("</code>", "`");
    // The Markdown wraps its lines.
    let text = (page + &headlines(&parts)).replace('\n', " ");
    (text, described)
}

/// The numbers that stand before a unit of time, size or rate.
fn figures(text: &str) -> Vec<&str> {
    let words: Vec<&str> = text.split([' ', '>', '<', '(']).collect();
    let words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
    let is_unit = |word: &str| {
        let word = word.trim_end_matches([',', '.', ';', ':', ')']);
        ["µs", "ms", "MiB", "MiB/s", "calls/s", "rounds/s"].contains(&word)
    };
    let is_number = |word: &str| word.starts_with(|c: char| c.is_ascii_digit());
    let pairs = words.windows(2);
    let pairs = pairs.filter(|pair| is_number(pair[0]) && is_unit(pair[1]));
    pairs.map(|pair| pair[0]).collect()
}

#[test]
fn every_figure_comes_from_the_run_on_a_slow_and_on_a_fast_machine() {
    assert_eq!(figures("takes 8 to 17 µs, or (3 ms)"), ["17", "3"]);
    for value in [7, 7_770_000] {
        let (mut text, mut described) = rendered(value);
        for word in ["target", "goal", "holds", "tried"] {
            assert!(!text.to_lowercase().contains(word), "{word}");
        }
        described.retain(|description| !figures(description).is_empty());
        described.sort_by_key(|description| std::cmp::Reverse(description.len()));
        for description in described {
            text = text.replace(&description, " ");
        }
        let found = figures(&text);
        assert!(!found.is_empty());
        let own = number(value as f64);
        for figure in found {
            assert_eq!(figure, own, "not measured by this run");
        }
    }
}

#[test]
fn each_figure_that_waits_for_the_disk_states_the_time_of_a_sync() {
    let further = crate::figures::ALL.iter();
    let further = further.filter(|figure| figure.part == Part::Further);
    let (html, _) = rendered(7);
    // The table of costs has one sentence for all its rows.
    let sentences = html.matches("A sync of the disk took 7 µs.").count();
    assert_eq!(sentences, further.count() + 1);
}

#[test]
fn text_from_outside_stays_text() {
    let message = "<script>a</script> *b* [c](d) ![e](f) `g` &lt; \\\n\n# h\n| i |\n|---|";
    let mut machine = machine();
    machine.processor = message.into();
    let html = html(&Parts {
        run: &RunInfo::new((Scale::Default, 1), (&machine, ""), &[], &[], Vec::new()),
        experiments: &[],
        results: &[],
        faults: &[format!("jobs: {message}")],
        missing: &["<b>".into()],
    });
    let text = "&lt;script&gt;a&lt;/script&gt; *b* [c](d) ![e](f) `g` &amp;lt; \\ # h | i | |---|";
    let words: Vec<&str> = html.split_whitespace().collect();
    assert_eq!(words.join(" ").matches(text).count(), 2, "{html}");
    assert!(html.contains("Not measured yet: &lt;b&gt;."), "{html}");
}

#[test]
fn every_link_of_the_html_page_leads_to_a_heading() {
    let (html, _) = rendered(7);
    let links: Vec<&str> = html.split("href=\"#").skip(1).collect();
    assert!(links.len() > 16);
    for link in links {
        let (id, _) = link.split_once('"').unwrap();
        assert_eq!(html.matches(&format!("id=\"{id}\"")).count(), 1, "{id}");
    }
}

#[test]
fn a_result_says_if_the_hypervisor_has_withheld_much() {
    assert_eq!(super::paper::disturbance(0.19), None);
    let note = super::paper::disturbance(0.5).unwrap();
    assert!(note.contains("up to 50 %"), "{note}");
}
