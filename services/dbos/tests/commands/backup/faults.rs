//! Kills, schema changes and expiring history during a backup or a restore.

use std::fs;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use testkit::wait_until;

use super::{DIGEST, Site, fill};

/// A command that is killed when the test ends.
pub struct Running(pub Child);

impl Running {
    pub fn start(site: &Site, line: &str) -> Self {
        let log = fs::File::create(site.path("stderr")).unwrap();
        let mut command = site.command(line);
        Self(command.stdout(Stdio::null()).stderr(log).spawn().unwrap())
    }

    /// A backup that is suspended after it has taken its snapshot.
    fn suspended_backup(site: &Site) -> Self {
        let running = Self::start(site, "backup create b --pace 5");
        wait_until("the snapshot", || site.path("b/chunks").exists());
        running.signal(Signal::STOP);
        assert!(!site.path("b/000001.manifest").exists());
        running
    }

    fn suspended_restore(site: &Site, cluster: &str) -> Self {
        let running = Self::start(site, &format!("backup restore b --name {cluster}"));
        wait_until("the start of the restore", || is_unfinished(site, cluster));
        running.signal(Signal::STOP);
        assert!(is_unfinished(site, cluster));
        running
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    /// Returns the standard error of the command, which must succeed.
    pub fn finish(mut self, site: &Site) -> String {
        self.signal(Signal::CONT);
        let status = self.0.wait().unwrap();
        let stderr = fs::read_to_string(site.path("stderr")).unwrap();
        assert!(status.success(), "{stderr}");
        stderr
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn is_unfinished(site: &Site, cluster: &str) -> bool {
    let connected = site.0.output(&["sql", "--name", cluster, "-c", "SELECT 1"]);
    connected.stderr.contains("is unfinished")
}

fn restored_digest(site: &Site) -> String {
    site.run("cluster up --name copy --nodes 1 --partitions 3");
    site.run("backup restore b --name copy");
    site.sql("copy", DIGEST)
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_backup_outlasts_the_history_window() {
    for window in [1, 0] {
        let site = Site::new("--nodes 1 --partitions 2");
        let config = site.path("dbos/default/node-1/config.toml");
        fill(&site, 20_000);
        let text = fs::read_to_string(&config).unwrap();
        let short = format!("history_window_s = {window}\n");
        let text = text.replace("history_window_s = 300\n", &short);
        let text = text.replace("timeout_ms = 30000\n", "timeout_ms = 6000\n");
        assert!(text.contains(&short) && text.contains("timeout_ms = 6000\n"));
        fs::write(&config, text).unwrap();
        site.run("cluster restart 1");
        let before = site.sql("default", DIGEST);
        let backup = Running::suspended_backup(&site);
        for round in 0..10 {
            let update = format!("UPDATE big SET v = '{round}' WHERE k % 20 = {round}");
            site.sql("default", &update);
            site.sql(
                "default",
                &format!("DELETE FROM big WHERE k % 50 = {round}"),
            );
            site.sql(
                "default",
                &format!("INSERT INTO big VALUES (-{round}, 'new')"),
            );
            // The node expires its history by the clock.
            std::thread::sleep(Duration::from_secs(1));
        }
        assert_eq!(backup.finish(&site), "");
        assert_eq!(restored_digest(&site), before);
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_backup_keeps_truncated_rows_and_starts_over_after_a_rewrite() {
    for (change, starts_over) in [
        ("TRUNCATE big", false),
        ("ALTER TABLE big ALTER k TYPE bigint USING k + 1", true),
    ] {
        let site = Site::new("--nodes 1 --partitions 2");
        fill(&site, 5000);
        let before = site.sql("default", DIGEST);
        let backup = Running::suspended_backup(&site);
        site.sql("default", change);
        let after = site.sql("default", DIGEST);
        assert_eq!(backup.finish(&site).contains("starting over"), starts_over);
        let expected = if starts_over { after } else { before };
        assert_eq!(restored_digest(&site), expected);
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_killed_backup_and_a_killed_restore_are_repeated() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 100_000);
    drop(Running::suspended_backup(&site));
    site.refused("backup verify b", 1, "no complete backup");
    site.run("backup create b --pace 100");
    site.run("cluster up --name copy --nodes 1 --partitions 3");
    drop(Running::suspended_restore(&site, "copy"));
    site.run("cluster kill 1 --name copy");
    site.run("cluster up --name copy");
    assert!(is_unfinished(&site, "copy"));
    assert_eq!(restored_digest(&site), site.sql("default", DIGEST));
    assert!(!is_unfinished(&site, "copy"));
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_backup_and_a_restore_survive_the_loss_of_their_node() {
    let site = Site::new("--nodes 3 --partitions 3");
    fill(&site, 100_000);
    let before = site.sql("default", DIGEST);
    let backup = Running::suspended_backup(&site);
    site.sql("default", "DELETE FROM big WHERE k % 10 = 0");
    site.run("cluster kill 1");
    assert_eq!(backup.finish(&site), "");
    site.run("down");
    site.run("cluster up --name copy --nodes 3 --partitions 4");
    let restore = Running::suspended_restore(&site, "copy");
    site.run("cluster kill 1 --name copy");
    restore.finish(&site);
    assert_eq!(site.sql("copy", DIGEST), before);
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_catalogue_at_the_limit_is_restored_and_a_larger_one_is_refused() {
    let site = Site::new("--nodes 1 --partitions 2");
    let create = |first: u32, last: u32| {
        let each = "EXECUTE format('CREATE TABLE t%s (k int PRIMARY KEY, v text UNIQUE)', n)";
        let block = format!("DO $$ BEGIN FOR n IN {first}..{last} LOOP {each}; END LOOP; END $$");
        site.sql("default", &block);
    };
    (0..99).for_each(|batch| create(batch * 100 + 1, batch * 100 + 100));
    fill(&site, 10);
    site.run("backup create b --pace 100");
    assert_eq!(restored_digest(&site), site.sql("default", DIGEST));
    assert_eq!(site.value("copy", "SELECT count(*) FROM t9900"), 0);
    create(9901, 10_000);
    site.refused("backup create b --incremental", 1, "at most 10000");
}
