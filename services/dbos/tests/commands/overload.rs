//! Far more job submissions than a node can take.

use std::time::{Duration, Instant};

use testkit::Home;
use testkit::raw::{Client, Reply};
use testkit::sql::{connect, query};

const SUBMIT: &str = r#"SELECT sched.submit(0, '{"command": ["true"], "cpus": 1}')"#;

/// What a load has achieved.
struct Outcome {
    submitted: usize,
    refused: usize,
    per_second: f64,
}

fn submit(port: u16, jobs: usize) -> Vec<Reply> {
    let mut client = Client::connect(port);
    client.parse("submit", SUBMIT).sync().ask();
    for _ in 0..jobs {
        client.bind("", "submit", (0, 0), &[]).execute("", 0).sync();
    }
    client.send();
    (0..jobs).flat_map(|_| client.until_ready()).collect()
}

fn offer(port: u16, clients: usize, jobs: usize) -> Outcome {
    let started = Instant::now();
    let replies: Vec<Reply> = std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..clients).map(|_| scope.spawn(|| submit(port, jobs))));
        let joined = threads.into_iter().map(|thread| thread.join().unwrap());
        joined.flatten().collect()
    });
    let errors = Vec::from_iter(replies.iter().filter(|reply| reply.kind == 'E'));
    for error in &errors {
        let is_overload = error.field('C').unwrap().starts_with("53");
        assert!(is_overload, "{:?}", error.field('M'));
    }
    let submitted = replies.iter().filter(|reply| reply.kind == 'C').count();
    Outcome {
        submitted,
        refused: errors.len(),
        per_second: submitted as f64 / started.elapsed().as_secs_f64(),
    }
}

#[tokio::test]
#[ignore = "compares two rates, so it needs the machine for itself"]
async fn long_a_flood_of_submissions_is_served_or_refused() {
    let home = Home::new();
    home.dbos(&["cluster", "up", "--nodes", "1"]);
    home.dbos(&["install"]);
    let admin = connect(&format!("postgres://dbos@127.0.0.1:{}/dbos", home.port())).await;
    let terms = "SELECT sum(term) FROM dbos.partitions";
    let terms_before = query(&admin, terms).await;

    let peak = offer(home.port(), 4, 500);
    let flood = offer(home.port(), 200, 200);
    let rates = format!("{} after {} a second", flood.per_second, peak.per_second);
    println!("{rates}, with {} refusals", flood.refused);
    let keeps_rate = flood.per_second >= peak.per_second / 2.0;
    assert!(keeps_rate || flood.refused > 0, "{rates}");

    let ended = Instant::now();
    query(&admin, SUBMIT).await;
    assert!(ended.elapsed() < Duration::from_secs(5));
    let jobs = query(&admin, "SELECT count(*) FROM sched.job").await;
    assert_eq!(jobs, (peak.submitted + flood.submitted + 1).to_string());
    assert_eq!(query(&admin, terms).await, terms_before);
    let fits = "SELECT used_bytes <= limit_bytes FROM dbos.memory";
    assert_eq!(query(&admin, fits).await, "t");
}
