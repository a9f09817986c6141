//! Verdicts and ratios follow from the records, and from nothing else.

use std::collections::BTreeSet;

use super::*;
use crate::plot;
use crate::record::tests::{processors, record, results};
use crate::record::{Record, Results};

const CORES: usize = 2;

/// Five runs of every point. `measured` gives the value at a series and x, and the µs of both
/// the latency and the processor time.
fn records(figure: &Figure, measured: impl Fn(&str, f64) -> (f64, u64)) -> Vec<Record> {
    let mut all = Vec::new();
    for point in (figure.plan)(Scale::Default).points {
        for repeat in 1..=point.runs(5) {
            let mut run = record(&point.series, point.x, repeat, 0.0, 100);
            run.label = point.label.clone();
            // One run of these figures gives a row for each query or cost.
            let rows = match figure.name {
                "analytics" | "analytics-scale-1" if point.x == 0.0 => 23,
                "analytics" => 9,
                "analytics-load" => 4,
                "analytics-orders" | "analytics-growth" | "model" | "failover" => 6,
                "history-queries" => 55,
                "mount-peers" => 12,
                _ => 1,
            };
            let row = |index: u32| {
                let mut row = run.rows[0].clone();
                row.x += f64::from(index);
                let (value, us) = measured(&point.series, row.x);
                let (p50, p95, p99, p999, max) = (us, us, us, us, us);
                (row.value, row.latency) = (
                    value,
                    Some(bench::Latency {
                        p50,
                        p95,
                        p99,
                        p999,
                        max,
                    }),
                );
                row.processors = Some(processors(&[("dbos", us as f64)]));
                row
            };
            run.rows = (0..rows).map(row).collect();
            all.push(run);
        }
    }
    all
}

fn view_of(figure: &Figure, results: &Results) -> View {
    (figure.view)(&Data {
        results,
        cores: CORES,
    })
}

fn view(figure: &Figure, measured: impl Fn(&str, f64) -> (f64, u64)) -> View {
    let mut results = results(records(figure, measured));
    results.unit = figure.unit;
    view_of(figure, &results)
}

fn summary(view: &View) -> &str {
    view.summary.as_deref().unwrap()
}

fn has_result(view: &View) -> bool {
    view.summary.is_some() || view.table.iter().any(|table| !table.rows.is_empty())
}

#[test]
fn the_papers_nine_come_first_under_their_numbers() {
    let numbers = ALL.iter().map_while(|figure| match figure.part {
        Part::Paper(number) => Some(number.replace("Figure ", "F").replace("Table ", "T")),
        _ => None,
    });
    assert_eq!(
        numbers.collect::<Vec<_>>().join(" "),
        "F5 F6 F7 F8 F10 F11 F12 T1 T2"
    );
}

#[test]
fn names_are_unique() {
    let names: BTreeSet<&str> = ALL.iter().map(|figure| figure.name).collect();
    assert_eq!(names.len(), ALL.len());
}

#[test]
fn runs_share_no_keys() {
    use bench::sched::{Policy, Spec};
    let kind = bench::Kind::Sched(Spec::new(Policy::Fifo));
    let load = runs::load(crate::systems::System::Postgres, kind, 1, Duration::ZERO);
    let [bench::Kind::Sched(first), bench::Kind::Sched(next)] =
        [(); 2].map(|()| runs::on_new_keys(&load).kind)
    else {
        panic!("the load no longer schedules");
    };
    assert!(next.first_key >= first.first_key + first.keys && next.rows_stay);
}

#[test]
fn a_cost_is_the_rate_with_the_feature_divided_by_the_rate_without() {
    let view = view(&costs::BACKUP, |series, _| {
        (
            if series.contains("without") {
                200.0
            } else {
                150.0
            },
            1,
        )
    });
    assert_eq!(
        view.table.unwrap().rows,
        [[
            "FIFO scheduling",
            "0.75 × [0.75–0.75]",
            "150 vs 200 tasks/s"
        ]]
    );
}

#[test]
fn points_can_be_told_apart_in_a_csv_file() {
    for scale in [Scale::Smoke, Scale::Default, Scale::Full] {
        for figure in ALL {
            let points = (figure.plan)(scale).points;
            let labels: BTreeSet<_> = points.iter().map(|p| (&p.series, &p.label)).collect();
            let xs: BTreeSet<_> = points.iter().map(|p| (&p.series, p.x.to_bits())).collect();
            assert_eq!(
                [labels.len(), xs.len()],
                [points.len(); 2],
                "{}",
                figure.name
            );
            let profiled = figure
                .profiled
                .map(|(series, x)| (series.to_string(), x.to_bits()));
            assert!(profiled.is_none_or(|(series, x)| xs.contains(&(&series, x))));
            assert!(!figure.unit.contains(','), "{}", figure.name);
        }
    }
}

#[test]
fn every_view_is_complete_with_its_planned_runs_and_empty_without() {
    for figure in ALL {
        let (name, view) = (figure.name, view(figure, |_, _| (5000.0, 300)));
        assert!(has_result(&view), "{name}");
        assert_eq!(view.panels.is_empty(), figure.part == Part::Cost, "{name}");
        let judged = view.verdict() != Verdict::NotMeasured;
        assert_eq!(judged, matches!(figure.part, Part::Paper(_)), "{name}");
        assert_eq!(judged, figure.why.ends_with('.'), "{name}");
        assert!(!plot::svg(&view.panels).contains("NaN"), "{name}");

        let empty = view_of(figure, &Results::default());
        assert_eq!(
            (&empty.summary, empty.verdict()),
            (&None, Verdict::NotMeasured),
            "{name}"
        );
        assert!(!plot::svg(&empty.panels).contains("NaN"), "{name}");
    }
}

#[test]
fn a_verdict_follows_the_papers_bounds() {
    let verdict = |rate, us| {
        let ours = |series: &str| series == messages::DBOS;
        view(&messages::FAN_OUT, |series, _| {
            if ours(series) {
                (rate, us)
            } else {
                (100.0, 100)
            }
        })
        .verdict()
    };
    assert_eq!(verdict(231.0, 35), Verdict::Reproduced);
    assert_eq!(verdict(231.0, 37), Verdict::Partly);
    assert_eq!(verdict(229.0, 35), Verdict::Partly);
    assert_eq!(verdict(229.0, 37), Verdict::Not);
}

#[test]
fn one_slow_case_fails_a_statement_about_all_cases() {
    let view = view(&messages::PING_PONG, |series, x| match (series, x) {
        (messages::DBOS, 3.0) => (50.0, 100),
        _ => (100.0, 100),
    });
    let passed: Vec<_> = view.checks.iter().filter_map(Check::passed).collect();
    assert_eq!(passed, [false, true, true]);
}

#[test]
fn scheduling_is_judged_on_one_core_by_the_search_the_papers_rate_and_the_peaks() {
    let passed = |highest: f64, p50: u64, least_loaded: f64| {
        let measured = |series: &str, x: f64| match series {
            scheduling::SEARCH => (highest, 900),
            scheduling::FIFO if x == 12_500.0 => (x, p50),
            scheduling::LEAST_LOADED_PEAK if x == 40.0 => (least_loaded, 5000),
            _ => (1000.0, 5000),
        };
        let checks = view(&scheduling::FIGURE, measured).checks;
        checks.iter().filter_map(Check::passed).collect::<Vec<_>>()
    };
    assert_eq!(passed(9375.0, 250, 800.0), [true, true, true]);
    assert_eq!(passed(9374.0, 250, 800.0), [false, true, true]);
    assert_eq!(passed(9375.0, 251, 800.0), [true, false, true]);
    assert_eq!(passed(0.0, 250, 799.0), [false, true, false]);
}

#[test]
fn batches_are_judged_against_the_papers_stream_and_no_other_peer() {
    let verdict = |stream: f64| {
        let rate = |series: &str| match series {
            messages::DBOS => 271.0,
            messages::STREAM => stream,
            _ => 10_000.0,
        };
        view(&messages::BATCH, |series, _| (rate(series), 1)).verdict()
    };
    assert_eq!(verdict(100.0), Verdict::Reproduced);
    assert_eq!(verdict(101.0), Verdict::Partly);
    assert_eq!(verdict(530.0), Verdict::Not);
}

#[test]
fn a_shared_connection_is_shown_but_not_judged() {
    let rate = |series: &str| match series {
        messages::DBOS_ONE_CONNECTION => 900.0,
        _ => 100.0,
    };
    let view = view(&messages::FAN_OUT, |series, _| (rate(series), 1));
    assert_eq!(view.verdict(), Verdict::Not);
    assert!(summary(&view).contains("share one connection, reaches 9 ×"));
}

#[test]
fn a_floor_is_plotted_and_described_but_not_judged() {
    let is_plotted = |view: &View, name: &str| {
        let mut series = view.panels.iter().flat_map(|panel| &panel.series);
        series.any(|series| series.name == name && !series.points.is_empty())
    };
    let fan_out = view(&messages::FAN_OUT, |series, _| match series {
        messages::RELAY => (2500.0, 1),
        messages::GRPC => (1000.0, 100),
        _ => (1250.0, 100),
    });
    assert_eq!(fan_out.verdict(), Verdict::Not);
    assert!(is_plotted(&fan_out, messages::RELAY));
    let said = "reaches 2.50 × gRPC's throughput. A round takes 400 µs there, and may take 435 µs \
                to pass. DBOS takes 800 µs.";
    assert!(summary(&fan_out).ends_with(said), "{}", summary(&fan_out));

    let blocks = view(&random_blocks::FIGURE, |series, x| match (series, x) {
        (random_blocks::BARE, 1.0) => (100_000.0, 1),
        (random_blocks::EXT4, _) => (25_000.0, 1),
        _ => (5000.0, 1),
    });
    assert_eq!(blocks.verdict(), Verdict::Not);
    assert!(is_plotted(&blocks, random_blocks::BARE));
    for said in [
        "reaches 4 × and 0.20 × ext4's rate",
        "one file takes 10 µs there, and may take 50 µs to pass. DBOS takes 200 µs.",
        "20 files takes 200 µs there, but would need 50 µs to pass.",
    ] {
        assert!(summary(&blocks).contains(said), "{}", summary(&blocks));
    }
}

#[test]
fn messages_run_alone_for_two_seconds_and_stand_on_linear_axes() {
    for figure in [&messages::PING_PONG, &messages::BATCH, &messages::FAN_OUT] {
        for point in (figure.plan)(Scale::Default).points {
            let load = point.load.unwrap();
            assert!(load.duration >= Duration::from_secs(2));
            assert_eq!(point.alone, Some(load.system));
        }
        let panels = view(figure, |_, _| (1.0, 1)).panels;
        assert!(panels.iter().all(|panel| !panel.log_y));
    }
}

fn passed(view: &View) -> Vec<bool> {
    view.checks.iter().filter_map(Check::passed).collect()
}

#[test]
fn random_blocks_do_not_pass_because_ext4_slows_down() {
    use random_blocks::{DBOS, DBOS_BUFFERS, EXT4, FIGURE};
    let verdict = |ours: f64| {
        let mut records = records(&FIGURE, |series, x| match series {
            DBOS => (ours, 1),
            DBOS_BUFFERS => (1e6, 1),
            EXT4 if x == 0.0 => (1e6, 1),
            _ => (10.0, 1),
        });
        let first = records
            .iter_mut()
            .filter(|r| r.series == EXT4 && r.repeat == 1);
        first.for_each(|record| record.rows[0].value = 1000.0);
        view_of(&FIGURE, &results(records)).verdict()
    };
    assert_eq!(verdict(790.0), Verdict::Not);
    assert_eq!(verdict(810.0), Verdict::Reproduced);
}

#[test]
fn parallel_files_are_judged_by_the_link_of_the_papers_bandwidth_per_core() {
    // Two cores get 1.25 Gbit/s, or 149 MiB/s.
    let [read, write] = parallel_files::DBOS;
    let view = view(&parallel_files::BY_CLIENTS, |series, x| match x {
        4.0 if series == read => (119.0, 1),
        16.0 if series == write => (120.0, 1),
        _ if series == write => (1.0, 1),
        _ => (5000.0, 1),
    });
    assert_eq!(passed(&view), [false, true]);
    assert!(summary(&view).contains("a link of 1,250 Mbit/s"));
}

#[test]
fn more_nodes_are_judged_by_growth_and_show_the_processor_time() {
    let [read, write] = parallel_files::DBOS;
    let view = view(&parallel_files::BY_NODES, |series, x| match x {
        8.0 if series == read => (321.0, 126),
        8.0 if series == write => (319.0, 124),
        _ => (100.0, 100),
    });
    assert_eq!(passed(&view), [true, false]);
    assert!(summary(&view).contains("1.26 × and 1.24 × the processor time"));
}

#[test]
fn creating_files_is_judged_by_touch_and_the_rate_per_core() {
    let checks = |ours: f64, touch: f64| {
        passed(&view(&metadata::CREATE_DELETE, |series, _| match series {
            metadata::DBOS => (ours, 1),
            metadata::PROCESSES => (touch, 1),
            _ => (1e6, 1),
        }))
    };
    assert_eq!(checks(15_200.0, 1500.0), [true; 4]);
    assert_eq!(checks(15_000.0, 1500.0), [true, false, true, false]);
    assert_eq!(checks(15_200.0, 1600.0), [false, true, false, true]);
}

#[test]
fn file_analytics_are_judged_by_the_walk_with_the_papers_calls() {
    let verdict = |walk_us| {
        let us = |series: &str| match series {
            metadata::DBOS => 1000,
            metadata::WALK => walk_us,
            _ => 2000,
        };
        view(&metadata::AGGREGATE, |series, _| (1.0, us(series))).verdict()
    };
    assert_eq!(verdict(15_300), Verdict::Reproduced);
    assert_eq!(verdict(15_100), Verdict::Not);
}

#[test]
fn analytical_speed_is_the_peers_time_divided_by_ours() {
    let view = view(&analytics::FIGURE, |series, x| match series {
        analytics::POSTGRES if x == 3.0 => (5.0, 1),
        analytics::POSTGRES => (40.0, 1),
        analytics::DUCKDB => (8.0, 1),
        _ => (10.0, 1),
    });
    let tpch = "4 × PostgreSQL's speed and 0.80 × DuckDB's. The worst query runs at 0.50 ×";
    assert!(summary(&view).contains(tpch), "{}", summary(&view));
    assert!(summary(&view).ends_with("runs at 4 × PostgreSQL's."));
}

#[test]
fn a_first_execution_stands_beside_the_warm_one() {
    let mut runs = records(&analytics::FIGURE, |_, _| (10.0, 1));
    for run in runs.iter_mut().filter(|run| run.repeat == 1) {
        let ms = match run.series.as_str() {
            analytics::DBOS => 80.0,
            analytics::POSTGRES => 160.0,
            _ => 20.0,
        };
        for row in &mut run.rows {
            row.measures = vec![(analytics::FIRST.into(), ms)];
        }
    }
    let view = view_of(&analytics::FIGURE, &results(runs));
    let first = "Cookbook: they run at 2 × PostgreSQL's speed and 0.25 × DuckDB's.";
    assert!(summary(&view).ends_with(first), "{}", summary(&view));
    let rows = view.table.unwrap().rows;
    assert_eq!(rows[0][..4], ["Q1", "10 (80)", "10 (160)", "10 (20)"]);
}

#[test]
fn the_mount_is_compared_with_the_faster_peer_of_each_measure() {
    let view = view(&mount_peers::PEERS, |series, x| match (series, x) {
        (mount_peers::MOOSEFS, 1.0 | 9.0) | (mount_peers::SEAWEEDFS, 2.0) => (200.0, 1),
        _ => (100.0, 1),
    });
    let rows = view.table.unwrap().rows;
    for (measure, peer) in [
        ("stat, files/s", "MooseFS"),
        ("rename, files/s", "SeaweedFS"),
        ("write and fsync, MiB/s", "MooseFS, not durable"),
    ] {
        let row = rows.iter().find(|row| row[0] == measure).unwrap();
        assert_eq!([&row[1], &row[3]], [peer, "0.50 × [0.50–0.50]"]);
    }
}

#[test]
fn a_ratio_is_the_median_of_its_pairs() {
    let runs = [(1, 10.0, 1.0), (2, 20.0, 10.0), (3, 90.0, 30.0)].into_iter();
    let pair = |(repeat, a, b)| {
        [
            record("a", 0.0, repeat, a, 1),
            record("b", 0.0, repeat, b, 1),
        ]
    };
    let results = results(runs.flat_map(pair).collect());
    let data = Data {
        results: &results,
        cores: CORES,
    };
    // The medians alone would give 2.
    assert_eq!(
        ranged(data.ratio(("a", 0.0), ("b", 0.0)).unwrap(), "×"),
        "3 × [2–10]"
    );
}

#[test]
fn postgres_is_compared_at_its_best() {
    for best in durability::POSTGRES {
        let rate = |series: &str| match series {
            durability::FSYNC => 600.0,
            _ if series == best => 100.0,
            _ => 50.0,
        };
        let view = view(&durability::FIGURE, |series, _| (rate(series), 1));
        assert!(summary(&view).contains("6 × [6–6] PostgreSQL's"), "{best}");
    }
}

#[test]
fn numbers_have_three_digits() {
    let texts = [0.0, 0.01234, 0.456, 2.3, 12.34, 99.0, 9375.0, 123_456.0].map(rounded);
    assert_eq!(
        texts,
        [
            "0", "0.012", "0.46", "2.30", "12.3", "99", "9,380", "123,000"
        ]
    );
}

#[test]
fn numbers_are_readable() {
    let pairs = [
        (0.5, "0.50"),
        (0.0001, "0.0001"),
        (0.0123, "0.012"),
        (10f64.powf(64f64.log10()), "64"),
        (0.0, "0"),
        (12.0, "12"),
        (1234567.8, "1,234,568"),
        (-1000.0, "-1,000"),
    ];
    for (value, text) in pairs {
        assert_eq!(number(value), text);
    }
}
