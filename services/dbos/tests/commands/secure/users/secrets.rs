//! Where a secret must not appear.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use testkit::Home;

use super::{PASSWORD, User, fails, file, ok};

/// `secrets` are those that the cluster has handed out.
pub fn check(bob: &User<'_>, secrets: &[String]) {
    let home = bob.home;
    let mistyped = "incorrect-horse";
    fails(bob.command("fs ls").env("PGPASSWORD", mistyped), "28P01");
    let id = fs::read_to_string(file(home, ".dbos-cluster")).unwrap();
    assert_eq!(uuid::Uuid::parse_str(&id).unwrap().get_version_num(), 4);

    a_job_stores_no_password(bob);

    let everything = "SELECT * FROM pg_settings; SELECT * FROM dbos.nodes; \
        SELECT * FROM dbos.events; SELECT * FROM pg_roles; SELECT version()";
    let audit = "SELECT * FROM pg_catalog.dbos_audit; SELECT query FROM pg_stat_activity";
    let mut places = vec![
        (
            "SQL".to_owned(),
            ok(bob.command("sql --csv -c").arg(everything)),
        ),
        (
            "the audit table".to_owned(),
            home.dbos(&["sql", "--csv", "-c", audit]),
        ),
        ("the metrics".to_owned(), metrics(home.port() + 150)),
        ("the process list".to_owned(), command_lines(home)),
    ];
    for log in fs::read_dir(file(home, "logs")).unwrap() {
        let path = log.unwrap().path();
        places.push((
            path.display().to_string(),
            fs::read_to_string(path).unwrap(),
        ));
    }
    let fixed = [
        PASSWORD,
        mistyped,
        &id,
        &bob.secret(),
        "SCRAM-SHA-256$4096",
        "PRIVATE KEY",
    ];
    for (place, content) in places {
        for secret in secrets.iter().map(String::as_str).chain(fixed) {
            assert!(!content.contains(secret), "{place} shows {secret}");
        }
    }
}

fn a_job_stores_no_password(bob: &User<'_>) {
    let url = bob.url.replace("bob@", &format!("bob:{PASSWORD}@"));
    for line in [
        "job submit --hold -- true",
        "cron add never @yearly -- true",
        "service create none --replicas 0 -- true",
    ] {
        let mut command = bob.command(line);
        command.env("DATABASE_URL", &url);
        ok(command.env("OTHER_URL", "postgres://bob:for-another@h/d"));
    }
    let slurm = crate::secure::json(bob.home, "slurm env");
    let mut sbatch = Command::new(Path::new(slurm["folder"].as_str().unwrap()).join("sbatch"));
    sbatch
        .args(["--hold", "--wrap", "true"])
        .envs(bob.home.environment());
    ok(sbatch
        .env("DBOS_CLUSTER_URL", &bob.url)
        .env("PGPASSWORD", PASSWORD));
    for table in ["environment", "cron", "service_version"] {
        let stored = ok(bob
            .command("sql --csv -c")
            .arg(format!("TABLE sched.{table}")));
        assert!(stored.contains("for-another"), "{table}");
        assert!(!stored.contains(PASSWORD), "{table}");
    }
}

fn metrics(port: u16) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    let request = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    stream.write_all(request).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    response
}

/// Those of the processes that run in the test's home, or that the cluster has started.
fn command_lines(home: &Home) -> String {
    let mark = home.path().to_str().unwrap();
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let read = |path| Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned());
    let lines = processes.filter_map(|process| {
        let is_ours = read(process.path().join("environ"))?.contains(mark);
        read(process.path().join("cmdline")).filter(|_| is_ours)
    });
    let lines: String = lines.collect();
    assert!(lines.contains("worker"), "{lines}");
    lines
}
