//! The whole program at its smallest scale: every experiment, every series, every plot. Nothing is said about speed.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

/// What a report says first if runs are missing.
const INCOMPLETE: &str = "Not measured yet";
/// The figures that are rows of the table of costs, and have no plot.
const COSTS: usize = 16;
/// Peers that a machine may lack, as their series are named. Mounts and links need rights.
const MAY_LACK: [&str; 12] = [
    "Redis",
    "NATS",
    "etcd",
    "Slurm",
    "bindfs",
    "mount",
    "shaped link",
    "MooseFS",
    "SeaweedFS",
    "local file system",
    "local process",
    "commands",
];

fn paper_repro(args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paper-repro"));
    command.args(args).output().unwrap()
}

fn text(output: &Output) -> String {
    let both = [&output.stdout, &output.stderr];
    both.map(|bytes| String::from_utf8_lossy(bytes).into_owned())
        .concat()
}

/// Sum of `count` and of `errors` of each series of a CSV file, and whether it is said not to be installed.
fn series(csv: &str) -> BTreeMap<String, (u64, u64, bool)> {
    #[derive(serde::Deserialize)]
    struct Row {
        series: String,
        status: String,
        count: u64,
        errors: u64,
    }
    let mut found = BTreeMap::new();
    for row in csv::Reader::from_reader(csv.as_bytes()).deserialize::<Row>() {
        let row = row.unwrap();
        let (counted, failed, missing) = found.entry(row.series).or_insert((0, 0, false));
        *counted += row.count;
        *failed += row.errors;
        *missing |= row.status.starts_with("not installed");
        assert!(row.status == "ok" || *missing, "{}", row.status);
    }
    found
}

fn check(out: &Path, experiment: &str) {
    let csv = std::fs::read_to_string(out.join(format!("csv/{experiment}.csv"))).unwrap();
    let all = series(&csv);
    assert!(!all.is_empty(), "{experiment}");
    for (name, (count, errors, not_installed)) in all {
        if not_installed {
            let may_lack = MAY_LACK.iter().any(|peer| name.contains(peer));
            assert!(may_lack, "{experiment}, {name}: not installed");
            println!("{experiment}, {name}: not installed");
            continue;
        }
        assert!(count > 0, "{experiment}, {name}: nothing was counted");
        assert_eq!(errors, 0, "{experiment}, {name}");
    }
}

#[test]
fn a_figure_runs_on_two_binaries_in_pairs() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path();
    let base = Path::new(env!("CARGO_BIN_EXE_paper-repro")).with_file_name("dbos");
    let flags = [
        "--scale",
        "smoke",
        "--only",
        "table-2",
        "--port",
        "26500",
        "--repeats",
        "2",
    ];
    let paths = [
        "--base",
        base.to_str().unwrap(),
        "--out",
        out.to_str().unwrap(),
    ];
    let ran = paper_repro(&[&flags[..], &paths].concat());
    assert!(ran.status.success(), "{}", text(&ran));
    check(out, "table-2");
    let read = |name| std::fs::read_to_string(out.join(name)).unwrap();
    assert_eq!(series(&read("csv/table-2.csv")).len(), 4);
    for output in [text(&ran), read("summary.md")] {
        let row = output
            .lines()
            .find(|line| line.starts_with("| DBOS | DBOS (base) |"));
        assert!(row.is_some_and(|row| row.contains(" × [")), "{output}");
    }
    assert!(!out.join("clusters").exists() && !out.join("base/clusters").exists());
}

#[test]
fn a_base_binary_that_does_not_exist_is_refused() {
    let refused = paper_repro(&["--scale", "smoke", "--base", "no-such-dbos"]);
    assert!(!refused.status.success());
    assert!(text(&refused).contains("cannot read no-such-dbos"));
}

#[test]
fn a_figure_of_the_paper_gets_a_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path();
    let flags = ["--scale", "smoke", "--only", "table-2", "--port", "26700"];
    let ran = paper_repro(&[&flags[..], &["--out", out.to_str().unwrap()]].concat());
    assert!(ran.status.success(), "{}", text(&ran));
    check(out, "table-2");
    let read = |name| std::fs::read_to_string(out.join(name)).unwrap();
    assert!(read("report.html").contains(&read("plots/table-2.svg")));
    let summary = read("summary.md");
    assert!(
        summary.contains("| [Table 2: ") && summary.contains("reproduced**"),
        "{summary}"
    );
    let readme = read("headlines.md");
    assert!(
        readme.contains("1 fully") || readme.contains("1 not at all"),
        "{readme}"
    );
}

#[test]
fn the_analytics_figure_has_both_workloads_on_three_systems() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path();
    let flags = ["--scale", "smoke", "--only", "analytics", "--port", "26800"];
    let ran = paper_repro(&[&flags[..], &["--out", out.to_str().unwrap()]].concat());
    assert!(ran.status.success(), "{}", text(&ran));
    check(out, "analytics");
    let page = std::fs::read_to_string(out.join("comparisons.md")).unwrap();
    for row in [
        "| Q22 |",
        "| TPC-H, geometric mean |",
        "| Cookbook, geometric mean |",
    ] {
        let row = page.lines().find(|line| line.starts_with(row));
        assert!(
            row.is_some_and(|row| row.matches('×').count() == 2 && row.matches('(').count() == 3),
            "{page}"
        );
    }
}

#[test]
fn every_large_statement_runs_beside_its_probes_on_both_systems() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path();
    let flags = [
        "--scale",
        "smoke",
        "--only",
        "large-statements",
        "--port",
        "26900",
    ];
    let ran = paper_repro(&[&flags[..], &["--out", out.to_str().unwrap()]].concat());
    assert!(ran.status.success(), "{}", text(&ran));
    check(out, "large-statements");
    let page = std::fs::read_to_string(out.join("comparisons.md")).unwrap();
    // Only the column of the growth is empty, because a smoke test has one size.
    let row = page
        .lines()
        .find(|line| line.starts_with("| UPDATE, 5,000 |"));
    assert!(
        row.is_some_and(|row| row.matches('–').count() == 1),
        "{page}"
    );
    for label in ["| dbos fs mv, ", "| dbos queue peek, "] {
        assert!(page.contains(label), "{page}");
    }
    assert!(page.contains("A sync of the disk took "), "{page}");
}

#[test]
fn every_everyday_load_runs_on_dbos_and_on_its_peers() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let dbos = Path::new(env!("CARGO_BIN_EXE_paper-repro")).with_file_name("dbos");
    let flags = ["--scale", "smoke", "--only", "everyday", "--out", out];
    let more = ["--port", "27100", "--dbos", dbos.to_str().unwrap()];
    let ran = paper_repro(&[&flags[..], &more].concat());
    let printed = text(&ran);
    assert!(ran.status.success(), "{printed}");
    check(folder.path(), "everyday");
    let rows = printed.lines().filter(|line| line.contains("| PostgreSQL"));
    let speeds: Vec<usize> = rows.map(|row| row.matches('×').count()).collect();
    // Each load has a row for each peer. The restart comes last, and has one layout.
    assert_eq!(speeds, [&[2; 22][..], &[1; 2]].concat(), "{printed}");
    // The files and the commands need root.
    let csv = std::fs::read_to_string(folder.path().join("csv/everyday.csv")).unwrap();
    for (name, row) in [
        ("DBOS mount", "| tar x | default |"),
        (
            "DBOS mount, atomic task",
            "| git clone | whole atomic job |",
        ),
        ("DBOS commands", "| dbos fs cat |"),
    ] {
        let (count, ..) = series(&csv)[name];
        assert_eq!(printed.contains(row), count > 0, "{printed}");
    }
    let headlines = std::fs::read_to_string(folder.path().join("headlines.md")).unwrap();
    assert!(
        headlines.contains("PostgreSQL alone (worst: "),
        "{headlines}"
    );

    let refused = paper_repro(&[&flags[..], &["--publish"]].concat());
    assert!(text(&refused).contains("a binary that --dbos named"));
}

#[test]
#[ignore = "long: make test-long"]
fn long_everyday_statements_keep_their_counts_of_log_entries_and_steps() {
    let rows = "insert unique foreign pgbench migrate temporary attributes".split(' ');
    let rows: Vec<String> = rows.map(|name| format!("everyday-{name}")).collect();
    let mut args = vec!["budgets", "--json", "--port", "23700"];
    args.extend(rows.iter().map(String::as_str));
    let ran = paper_repro(&args);
    // Syncs and wake-ups depend on timers, and so on the machine's speed.
    assert!(matches!(ran.status.code(), Some(0 | 3)), "{}", text(&ran));
    let lines = serde_json::Deserializer::from_slice(&ran.stdout).into_iter();
    let mut lines: Vec<serde_json::Value> = lines.map(Result::unwrap).collect();
    lines.retain(|line| line["count"] == "entries" || line["count"] == "steps");
    assert_eq!(lines.len(), 8, "{}", text(&ran));
    for line in lines {
        let [value, max] = ["value", "max"].map(|name| line[name].as_f64().unwrap());
        assert!(value > 0.0 && value <= max, "{line}");
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_no_bulk_change_sends_a_request_for_each_row() {
    let ran = paper_repro(&["budgets", "bulk", "--json", "--port", "23500"]);
    assert!(ran.status.success(), "{}", text(&ran));
    assert_eq!(text(&ran).matches("\"requests\":").count(), 7);
}

#[test]
#[ignore = "long: make test-long"]
fn long_every_experiment_runs_and_the_report_shows_it() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("results");
    let flags = [
        "--scale",
        "smoke",
        "--port",
        "26000",
        "--out",
        out.to_str().unwrap(),
    ];
    let listed = paper_repro(&["--scale", "smoke", "--list"]);
    let listed = String::from_utf8(listed.stdout).unwrap();
    let names: Vec<&str> = listed
        .lines()
        .filter_map(|l| l.split_whitespace().next())
        .collect();
    assert!(names.len() > 40);

    let ran = paper_repro(&flags);
    assert!(ran.status.success(), "{}", text(&ran));
    let page = std::fs::read_to_string(out.join("report.html")).unwrap();
    assert!(!page.contains(INCOMPLETE));
    for name in &names {
        check(&out, name);
        assert!(page.contains(&format!("ONLY={name} ")), "{name}");
    }
    let mut plots = 0;
    for plot in std::fs::read_dir(out.join("plots")).unwrap() {
        let plot = plot.unwrap();
        let name = plot.file_name().into_string().unwrap();
        assert!(
            page.contains(&std::fs::read_to_string(plot.path()).unwrap()),
            "{name}"
        );
        plots += 1;
    }
    assert_eq!(plots + COSTS, names.len());
    assert!(
        page.contains("CPU time by thread") && page.contains(" client "),
        "profiles"
    );
    assert!(page.contains("CPU time by function"));
    assert!(!out.join("clusters").exists(), "clusters are gone");

    // What is there is not measured again.
    let journal = out.join("runs.jsonl");
    let before = std::fs::read_to_string(&journal).unwrap();
    let again = paper_repro(&flags);
    assert!(again.status.success(), "{}", text(&again));
    assert_eq!(std::fs::read_to_string(&journal).unwrap(), before);
    // An interrupted run goes on: only what is missing is measured.
    let kept: Vec<&str> = before
        .lines()
        .filter(|line| !line.contains("\"experiment\":\"code-size\""))
        .collect();
    std::fs::write(&journal, kept.join("\n") + "\n").unwrap();
    assert!(paper_repro(&flags).status.success());
    let after = std::fs::read_to_string(&journal).unwrap();
    assert_eq!(after.lines().count(), before.lines().count());
    assert!(after.starts_with(&kept.join("\n")));
}

#[test]
fn a_run_whose_time_is_over_says_so_and_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let flags = ["--scale", "smoke", "--only", "code-size", "--out", out];
    let records = || {
        let journal = std::fs::read_to_string(folder.path().join("runs.jsonl")).unwrap();
        journal.lines().count()
    };
    let over = paper_repro(&[&flags[..], &["--minutes", "0"]].concat());
    assert!(over.status.success(), "{}", text(&over));
    assert!(
        text(&over).contains("not measured yet: "),
        "{}",
        text(&over)
    );
    assert_eq!(records(), 0);
    let page = std::fs::read_to_string(folder.path().join("report.html")).unwrap();
    assert!(page.contains(INCOMPLETE));
    let whole = paper_repro(&flags);
    assert!(whole.status.success(), "{}", text(&whole));
    assert!(records() > 0);
    check(folder.path(), "code-size");
}

#[test]
fn a_run_that_failed_is_done_again_and_stays_in_the_report() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let flags = ["--scale", "smoke", "--only", "code-size", "--out", out];
    assert!(paper_repro(&flags).status.success());
    let journal = folder.path().join("runs.jsonl");
    let (good, wrong) = (
        "\"status\":\"ok\"",
        "\"status\":{\"failed\":\"a task is lost\"}",
    );
    let records = std::fs::read_to_string(&journal).unwrap();
    assert!(records.contains(good));
    std::fs::write(&journal, records.replacen(good, wrong, 1)).unwrap();
    for again in [vec![], vec!["--again"]] {
        let ran = paper_repro(&[flags.to_vec(), again].concat());
        assert!(ran.status.success(), "{}", text(&ran));
        let page = std::fs::read_to_string(folder.path().join("report.html")).unwrap();
        assert!(page.contains("that were repeated: 1") && page.contains("a task is lost"));
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_call_has_instructions_and_wake_ups_and_its_profile_is_kept() {
    let folder = tempfile::tempdir().unwrap();
    let profiles = folder.path().to_str().unwrap();
    let ran = paper_repro(&["budgets", "fifo-1", "--json", "--profiles", profiles]);
    // Only a release build is within the bounds.
    assert!(matches!(ran.status.code(), Some(0 | 3)), "{}", text(&ran));
    let line: serde_json::Value = serde_json::from_slice(&ran.stdout).unwrap();
    assert!(line["instructions"].as_u64().unwrap() > 5000, "{line}");
    assert!(line["wakeups"].as_f64().unwrap() > 0.0, "{line}");
    assert!(folder.path().join("fifo-1.callgrind").is_file());
}

/// Figure 12 at the smallest scale. It starts nothing outside its namespaces.
fn shaped_links(out: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_paper-repro"));
    command.args(["--scale", "smoke", "--only", "figure-12", "--out"]);
    command.arg(out);
    command
}

#[test]
fn shaped_links_name_what_the_machine_lacks() {
    let folder = tempfile::tempdir().unwrap();
    let (programs, out) = (folder.path(), folder.path().join("results"));
    let mut python = Command::new("python3");
    let python = python
        .args(["-c", "import sys; print(sys.executable)"])
        .output();
    std::os::unix::fs::symlink(text(&python.unwrap()).trim(), programs.join("python3")).unwrap();
    let ran = shaped_links(&out).env("PATH", programs).output().unwrap();
    assert!(ran.status.success(), "{}", text(&ran));
    let lack = if rustix::process::geteuid().is_root() {
        "install iproute2 and util-linux"
    } else {
        "run it as root"
    };
    let summary = std::fs::read_to_string(out.join("summary.md")).unwrap();
    let summary = summary.replace("\n  ", " ");
    assert!(
        text(&ran).contains(lack) && summary.contains(lack),
        "{summary}"
    );
    assert!(summary.contains("**not measured**"), "{summary}");
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_killed_run_leaves_no_server_and_no_data_of_its_shaped_links() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("results");
    let processes = || -> Vec<String> {
        let all = procfs::process::all_processes().unwrap().flatten();
        let lines = all.filter_map(|process| Some(process.cmdline().ok()?.join(" ")));
        lines
            .filter(|line| line.contains(out.to_str().unwrap()))
            .collect()
    };
    let mut run = shaped_links(&out).spawn().unwrap();
    let is_second_node = |line: &String| line.contains("node-2/config.toml");
    while !processes().iter().any(is_second_node) {
        if run.try_wait().unwrap().is_some() {
            let summary = std::fs::read_to_string(out.join("summary.md")).unwrap();
            assert!(
                summary.contains("DBOS, read, shaped link: not installed"),
                "{summary}"
            );
            return;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    run.kill().unwrap();
    run.wait().unwrap();
    let killed = Instant::now();
    while !processes().is_empty() {
        assert!(
            killed.elapsed() < Duration::from_secs(60),
            "{:?}",
            processes()
        );
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(std::fs::read_dir(out.join("clusters")).unwrap().count(), 0);
}

#[test]
fn a_second_run_leaves_the_folder_of_the_first_alone() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let flags = ["--scale", "smoke", "--only", "code-size", "--out", out];
    let clusters = folder.path().join("clusters");
    std::fs::create_dir(&clusters).unwrap();
    let lock = std::fs::File::create(folder.path().join("lock")).unwrap();
    lock.lock().unwrap();
    let refused = paper_repro(&flags);
    assert_eq!(refused.status.code(), Some(1));
    assert!(text(&refused).contains("another run is using"));
    assert!(clusters.exists());
    lock.unlock().unwrap();
    assert!(paper_repro(&flags).status.success());
}

#[test]
fn an_unknown_experiment_is_refused() {
    let refused = paper_repro(&["--scale", "smoke", "--only", "nothing"]);
    assert!(!refused.status.success());
    assert!(text(&refused).contains("no experiment \"nothing\""));
}
