//! Backups in a local SeaweedFS, which `scripts/build/mount-tools.sh` installs.

use std::fs;
use std::io::{self, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::json;
use testkit::manual::Example;
use testkit::wait_until;

use super::faults::Running;
use super::stores::{MAIL, PROBLEMS, site_with_people};
use super::{DIGEST, Site, continuous, fill};
use crate::dashboard::Foreground;

const SECRET: &str = "secret-of-the-test";
const SNAPSHOTS: &str = "SELECT count(*) FROM dbos_audit WHERE event = 'backup_directory'";

/// Returns the server, which has the bucket `backups`, and its endpoint.
fn seaweed(site: &Site) -> (Running, String) {
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("mount-tools");
    let listeners = [(); 8].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let ports = listeners.map(|listener| listener.local_addr().unwrap().port());
    let credentials = json!([{"accessKey": "test", "secretKey": SECRET}]);
    let identity = json!({"name": "test", "credentials": credentials, "actions": ["Admin"]});
    fs::create_dir(site.path("weed")).unwrap();
    fs::write(
        site.path("weed/s3.json"),
        json!({"identities": [identity]}).to_string(),
    )
    .unwrap();
    let mut weed = Command::new(tools.join("seaweedfs/bin/weed"));
    weed.args([
        "-logdir=.",
        "server",
        "-dir=.",
        "-ip=127.0.0.1",
        "-ip.bind=127.0.0.1",
        "-filer",
        "-s3",
    ]);
    weed.args([
        "-master.telemetry=false",
        "-master.peers=none",
        "-master.volumeSizeLimitMB=64",
    ]);
    weed.args(["-volume.max=50", "-s3.config=s3.json", "-s3.port.iceberg=0"]);
    weed.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
    for (part, pair) in ["s3", "filer", "master", "volume"]
        .iter()
        .zip(ports.chunks(2))
    {
        weed.arg(format!("-{part}.port={}", pair[0]));
        weed.arg(format!("-{part}.port.grpc={}", pair[1]));
    }
    weed.current_dir(site.path("weed")).env_clear();
    weed.stderr(fs::File::create(site.path("weed/log")).unwrap());
    let server = Running(weed.spawn().expect("run `make setup-long`"));
    let create_bucket = || {
        let mut filer = TcpStream::connect(("127.0.0.1", ports[2]))?;
        filer.write_all(b"POST /buckets/backups/ HTTP/1.0\r\nContent-Length: 0\r\n\r\n")?;
        io::read_to_string(filer)
    };
    wait_minutes(|| TcpStream::connect(("127.0.0.1", ports[0])).is_ok());
    wait_minutes(|| create_bucket().is_ok_and(|response| response.contains("201 Created")));
    (server, format!("http://127.0.0.1:{}", ports[0]))
}

#[track_caller]
fn wait_minutes(mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < Duration::from_secs(180));
        std::thread::sleep(Duration::from_secs(1));
    }
}

fn flags(site: &Site, endpoint: &str, secret: &str) -> String {
    let text = format!("[default]\naws_access_key_id = test\naws_secret_access_key = {secret}\n");
    fs::write(site.path("aws"), text).unwrap();
    format!("--s3-endpoint {endpoint} --s3-credentials aws --key-file key")
}

#[test]
#[ignore = "needs SeaweedFS"]
fn long_a_bucket_takes_backups_erasures_and_retention_and_its_loss_is_a_problem() {
    let site = site_with_people();
    fill(&site, 5000);
    let (server, endpoint) = seaweed(&site);
    let store = format!("s3://backups/a/b {}", flags(&site, &endpoint, "wrong"));
    let create = format!("backup create {store} --incremental --pace 100 --max-age 1h");
    site.refused(&create, 1, "SignatureDoesNotMatch");
    let flags = flags(&site, &endpoint, SECRET);
    site.refused(
        &format!("backup create s3://absent/a {flags}"),
        1,
        "NoSuchBucket",
    );
    site.refused(
        &format!("backup create s3://backups/../a {flags}"),
        2,
        "s3://BUCKET",
    );
    site.run(&create);
    site.refused(
        &format!("backup create s3://backups {flags}"),
        1,
        "it contains a",
    );
    site.sql("default", "DELETE FROM big WHERE k < 100");
    let second = site.json(&format!("{create} --keep 1"));
    assert!(second["written_bytes"].as_u64() < second["bytes"].as_u64());
    assert!(second["removed_chunks"].as_u64() > Some(0));
    let report = site.json(&format!("forget 7 --yes {flags}"));
    assert_eq!(report["backups"][0]["updated"], true);
    let keyless = flags.replace(" --key-file key", "");
    site.refused(&format!("forget 8 --yes {keyless}"), 1, "is encrypted");
    let mut update = site.command("governance update-backup s3://backups/a/b/ --key-file key");
    update.envs([
        ("AWS_ENDPOINT_URL_S3", &endpoint[..]),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
    ]);
    assert!(update.status().unwrap().success());

    let pages = Foreground::start(&site.0, &[]);
    let shown = |panel| {
        pages
            .dashboard
            .panel(panel, json!({"params": ["0"]}))
            .remove(0)
    };
    assert_eq!(shown("backups/stores")["problems"], json!(null));
    assert_eq!(shown("backups/list")["store"], "s3://backups/a/b");

    site.run("cluster up --name copy --nodes 1 --partitions 3");
    site.run(&format!("backup restore {store} --name copy"));
    assert_eq!(site.value("copy", MAIL), "c");
    assert_eq!(site.sql("copy", DIGEST), site.sql("default", DIGEST));

    drop(server);
    site.refused(&create, 6, "is unreachable");
    site.sql("default", "DELETE FROM big");
    let problem = site.sql("default", "TABLE dbos_problem.backups");
    assert!(
        problem.contains("s3://backups/a/b is unreachable"),
        "{problem}"
    );
    let problems = shown("backups/stores")["problems"].to_string();
    assert!(problems.contains("is unreachable"), "{problems}");
    let key = fs::read_to_string(site.path("key")).unwrap();
    let mut grep = Command::new("grep");
    grep.args(["-rlaF", "-e", SECRET, "-e", "X-Amz", "-e", key.trim()]);
    assert_eq!(grep.arg(site.path("dbos")).output().unwrap().stdout, b"");
}

#[test]
#[ignore = "needs SeaweedFS, and waits for a lease to expire"]
fn long_a_suspended_backup_delays_retention_and_then_loses_its_lease() {
    let site = site_with_people();
    let (_server, endpoint) = seaweed(&site);
    let store = format!("s3://backups {}", flags(&site, &endpoint, SECRET));
    site.run(&format!("backup create {store} --pace 100"));
    fill(&site, 30_000);
    let mut backup = Running::start(
        &site,
        &format!("backup create {store} --incremental --pace 1"),
    );
    wait_until("the snapshot", || site.value("default", SNAPSHOTS) == 2);
    backup.signal(Signal::STOP);
    let prune = format!("backup prune {store} --keep 1");
    site.refused(&prune, 6, "another backup");
    wait_minutes(|| site.output(&prune).code == Some(0));
    backup.signal(Signal::CONT);
    assert_eq!(backup.0.wait().unwrap().code(), Some(6));
    assert_eq!(site.json(&format!("backup verify {store}"))["number"], 1);
    site.run(&format!("backup create {store} --incremental --pace 100"));
    assert_eq!(
        site.run(&format!("backup verify {store}")).lines().count(),
        2
    );
}

#[test]
#[ignore = "needs SeaweedFS"]
fn long_the_drill_restores_the_second_before_a_mistake() {
    let site = Site::new("--nodes 3");
    let (_server, endpoint) = seaweed(&site);
    let access = format!(
        "export AWS_ENDPOINT_URL_S3={endpoint} AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY={SECRET}\ntrap 'kill $(jobs -p) 2>/dev/null || true' EXIT"
    );
    Example::opening("docs/operating/point-in-time.md")
        .after(access)
        .run(&site.0, site.0.path());
}

#[test]
#[ignore = "needs SeaweedFS, and waits for a lease to expire"]
fn long_a_silent_bucket_delays_a_continuous_backup_and_leaves_no_gap() {
    let site = site_with_people();
    let (server, endpoint) = seaweed(&site);
    let store = format!("s3://backups/a {}", flags(&site, &endpoint, SECRET));
    let backup = continuous::start(&site, &format!("{store} --max-age 20s"));
    server.signal(Signal::STOP);
    fill(&site, 5000);
    let (during, expected) = (continuous::now(&site), site.sql("default", DIGEST));
    wait_minutes(|| site.value("default", PROBLEMS) == "backup_failed,backup_old");
    site.sql("default", "DROP TABLE big");
    server.signal(Signal::CONT);
    wait_minutes(|| site.value("default", PROBLEMS) == "");
    continuous::stop(&site, backup);
    continuous::restore(&site, &format!("{store} --to {during}"));
    assert_eq!(site.sql("copy", DIGEST), expected);
}
