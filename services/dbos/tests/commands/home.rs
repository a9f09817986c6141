//! Commands that share a home with other clusters: at the same time as others, beside damaged ones, and ended before their end.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use testkit::wait_until;

/// A home of its own; all its clusters go with it.
struct Home(testkit::Home);

impl Home {
    fn new() -> Self {
        Self(testkit::Home::new())
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn command(&self, args: &[&str]) -> Command {
        self.0.command(args)
    }

    /// Standard output and standard error of a command that must succeed.
    fn dbos(&self, args: &[&str]) -> [String; 2] {
        let Output {
            status,
            stdout,
            stderr,
        } = self.command(args).output().unwrap();
        let told = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(status.success(), "{args:?}: {told:?}");
        told
    }

    fn up(&self, name: &str, more: &[&str]) {
        let size = ["--nodes", "1", "--partitions", "1"];
        self.dbos(&[&["cluster", "up", "--name", name], &size[..], more].concat());
    }

    /// Names of the clusters that can be read, and what was said of others.
    fn list(&self) -> (Vec<String>, String) {
        let [rows, said] = self.dbos(&["cluster", "list", "--json"]);
        let name = |row: &str| -> String {
            let row: Value = serde_json::from_str(row).unwrap();
            row["name"].as_str().unwrap().to_owned()
        };
        (rows.lines().map(name).collect(), said)
    }

    /// Command lines of the nodes that run.
    fn nodes(&self) -> Vec<String> {
        let home = self.path().display().to_string();
        let processes = std::fs::read_dir("/proc").unwrap().flatten();
        processes
            .filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok())
            .map(|words| String::from_utf8_lossy(&words).replace('\0', " "))
            .filter(|line| line.contains(" node --config ") && line.contains(&home))
            .collect()
    }
}

#[test]
fn of_commands_that_make_a_cluster_at_once_one_does() {
    let home = Home::new();
    let up = |name: &&str| {
        let args = [
            "cluster",
            "up",
            "--json",
            "--nodes",
            "1",
            "--partitions",
            "1",
        ];
        let mut command = home.command(&[&args[..], &["--name", name]].concat());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    };
    let commands: Vec<Child> = ["twin", "twin", "other", "twin"].iter().map(up).collect();
    let mut created = Vec::new();
    for command in commands {
        let ended = command.wait_with_output().unwrap();
        assert!(ended.status.success(), "{ended:?}");
        let told: Value = serde_json::from_slice(&ended.stdout).unwrap();
        if told["created"] == true {
            created.push(told["name"].as_str().unwrap().to_owned());
        }
    }
    created.sort();
    assert_eq!(created, ["other", "twin"]);
    assert_eq!(home.nodes().len(), 2, "{:?}", home.nodes());
    home.dbos(&["cluster", "destroy", "--name", "twin", "--yes"]);
    assert_eq!(home.list().0, ["other"]);
    home.dbos(&["cluster", "destroy", "--name", "other", "--yes"]);
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
}

#[test]
fn an_up_that_is_interrupted_early_leaves_nothing() {
    let home = Home::new();
    let folder = home.path().join("dbos");
    std::fs::create_dir(&folder).unwrap();
    // Somebody is choosing ports.
    let ports = std::fs::File::create(folder.join(".ports.lock")).unwrap();
    ports.lock().unwrap();
    let mut up = home.command(&["cluster", "up", "--name", "early"]);
    let mut up = up.stderr(Stdio::piped()).spawn().unwrap();
    let mut said = String::new();
    let mut output = BufReader::new(up.stderr.take().unwrap());
    output.read_line(&mut said).unwrap();
    assert!(said.contains("the lock on .ports"), "{said}");
    kill_process(Pid::from_child(&up), Signal::TERM).unwrap();
    assert_eq!(up.wait().unwrap().code(), Some(130));
    let left = std::fs::read_dir(&folder).unwrap().count();
    assert_eq!(left, 1, "but for the lock");
}

#[test]
fn what_a_newer_program_wrote_is_left_alone() {
    let home = Home::new();
    home.up("newer", &[]);
    home.dbos(&["cluster", "down", "--name", "newer"]);
    for ask in [
        &["sql", "-c", "SELECT 1"][..],
        &["fs", "ls"],
        &["bench", "read"],
    ] {
        let ask = [ask, &["--name", "newer"]].concat();
        let stopped = home.command(&ask).output().unwrap();
        let said = String::from_utf8_lossy(&stopped.stderr);
        assert!(said.contains("`dbos cluster up --name newer`"), "{said}");
    }
    let path = home.path().join("dbos/newer/cluster.toml");
    let text = std::fs::read_to_string(&path).unwrap();
    let newer = text.replacen("format = 1", "format = 2\ncolour = \"red\"", 1);
    assert_ne!(newer, text);
    std::fs::write(&path, newer).unwrap();
    let refused = home.command(&["cluster", "up", "--name", "newer"]).output();
    let refused = refused.unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success());
    assert!(said.contains("has format 2"), "{said}");
    std::fs::write(&path, text).unwrap();
    home.dbos(&["cluster", "destroy", "--name", "newer", "--yes"]);
}

#[test]
fn a_restart_tells_why_a_node_refuses() {
    let home = Home::new();
    home.up("one", &[]);
    let path = home.path().join("dbos/one/node-1/config.toml");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replacen("tick_ms = ", "tick_ms = 9999", 1)).unwrap();
    let restart = ["cluster", "restart", "1", "--name", "one"];
    let refused = home.command(&restart).output().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success());
    assert!(said.contains("tick_ms = 999950 must be between"), "{said}");
    std::fs::write(&path, text).unwrap();
    home.dbos(&restart);
}

#[test]
fn up_starts_the_nodes_that_were_killed_just_before() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--name", "three"]);
    for node in 1..=3 {
        let path = home.path().join(format!("dbos/three/node-{node}/pid"));
        let pid = std::fs::read_to_string(path).unwrap();
        let pid = Pid::from_raw(pid.trim().parse().unwrap()).unwrap();
        rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
    }
    let [report, _] = home.dbos(&["cluster", "up", "--name", "three", "--json"]);
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["started"], serde_json::json!([1, 2, 3]));
}

#[test]
fn an_interrupted_restart_leaves_no_node_stopped() {
    let home = Home::new();
    home.up("one", &[]);
    let sql = |text| home.command(&["sql", "--name", "one", "-c", text]);
    let spin =
        "CREATE FUNCTION spin() RETURNS int4 LANGUAGE plpgsql AS $$ BEGIN LOOP END LOOP; END $$";
    assert!(sql(spin).status().unwrap().success());
    // While a statement runs, the node does not end at once.
    let mut client = sql("SELECT spin()").spawn().unwrap();
    let statements = "SELECT query FROM dbos.statements";
    wait_until("the statement runs", || {
        let running = sql(statements).output().unwrap().stdout;
        String::from_utf8_lossy(&running).contains("SELECT spin()")
    });
    let node = std::fs::read_to_string(home.path().join("dbos/one/node-1/pid")).unwrap();
    let node = Pid::from_raw(node.trim().parse().unwrap()).unwrap();
    let mut restart = home.command(&["cluster", "restart", "1", "--name", "one"]);
    let mut restart = restart.spawn().unwrap();
    let log = home.path().join("dbos/one/logs/node-1.log");
    wait_until("the node is stopping", || {
        assert!(restart.try_wait().unwrap().is_none(), "it ended");
        std::fs::read_to_string(&log).unwrap().contains(" stopping")
    });
    // The node would otherwise occupy a processor until the command kills it.
    kill_process(node, Signal::STOP).unwrap();
    kill_process(Pid::from_child(&restart), Signal::INT).unwrap();
    assert_eq!(restart.wait().unwrap().code(), Some(130));
    client.wait().unwrap();
    assert_eq!(home.nodes().len(), 1);
}

#[test]
fn a_damaged_description_stands_in_nobodys_way() {
    let home = Home::new();
    let far = home.path().join("far data");
    home.up("good", &[]);
    home.up("near", &[]);
    home.up("far", &["--data", &far.display().to_string()]);
    let damage = |name: &str, change: fn(&str) -> String| {
        let path = home.path().join("dbos").join(name).join("cluster.toml");
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, change(&text)).unwrap();
    };
    damage("near", |_| String::new());
    damage("far", |text| format!("{text}\nnonsense"));
    let (names, said) = home.list();
    assert_eq!(names, ["good"]);
    for name in ["near", "far"] {
        let advice = format!("`dbos cluster destroy --name {name}`");
        assert!(said.contains(&advice), "{said}");
    }
    home.dbos(&["cluster", "destroy", "--name", "near", "--yes"]);
    assert_eq!(home.nodes().len(), 2, "{:?}", home.nodes());
    home.dbos(&["cluster", "destroy", "--all", "--yes"]);
    assert_eq!(home.nodes(), [""; 0]);
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
}

#[test]
fn a_cluster_that_was_never_finished_can_be_removed() {
    let home = Home::new();
    // `up` was killed before it wrote the description.
    let folder = home.path().join("dbos/half");
    std::fs::create_dir_all(folder.join("node-1")).unwrap();
    std::fs::write(folder.join(".dbos-cluster"), "0").unwrap();
    let up = home.command(&["cluster", "up", "--name", "half"]).output();
    let said = String::from_utf8(up.unwrap().stderr).unwrap();
    assert!(
        said.contains("`dbos cluster destroy --name half`"),
        "{said}"
    );
    home.dbos(&["cluster", "destroy", "--name", "half", "--yes"]);
    assert!(!folder.exists());
}

/// A demo that has its cluster: the process, and the rest of its output.
pub fn demo(home: &testkit::Home) -> (Child, impl BufRead) {
    let mut command = home.command(&["demo"]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut demo = command.spawn().unwrap();
    let mut output = BufReader::new(demo.stdout.take().unwrap());
    let mut line = String::new();
    while !line.starts_with("node 3: psql ") {
        line.clear();
        assert!(output.read_line(&mut line).unwrap() > 0, "it ended");
    }
    (demo, output)
}

#[test]
fn a_demo_removes_its_own_cluster_and_no_other() {
    let home = Home::new();
    home.up("demo", &[]);
    let table = "CREATE TABLE mine (k int4 PRIMARY KEY)";
    home.dbos(&["sql", "--name", "demo", "-c", table]);
    let only_mine = || {
        assert_eq!(home.list().0, ["demo"]);
        assert_eq!(home.nodes().len(), 1, "{:?}", home.nodes());
        home.dbos(&["sql", "--name", "demo", "-c", "SELECT * FROM mine"]);
    };

    // As `dbos demo | head`.
    let (running, output) = demo(&home.0);
    drop(output);
    let ended = running.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(141), "{ended:?}");
    only_mine();

    let (running, _output) = demo(&home.0);
    kill_process(Pid::from_child(&running), Signal::TERM).unwrap();
    let ended = running.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(130), "{ended:?}");
    only_mine();

    // One that fails keeps the logs, and says where.
    let (running, _output) = demo(&home.0);
    for node in ["1", "2", "3"] {
        home.dbos(&["cluster", "kill", node, "--name", "demo-2"]);
    }
    let ended = running.wait_with_output().unwrap();
    let said = String::from_utf8(ended.stderr).unwrap();
    assert!(!ended.status.success(), "{said}");
    let logs = said.split_once("logs are kept in ").expect(&said).1;
    assert!(Path::new(logs.trim()).join("node-3.log").exists(), "{said}");
    only_mine();
}
