//! Users and a worker that are ordinary roles.

use dbos_client::Client;

use super::Site;

#[tokio::test]
async fn a_job_runs_as_its_owner_and_only_the_owner_reads_it() {
    let site = Site::new(1);
    let url = |role: &str| format!("postgres://{role}@127.0.0.1:{}/dbos", site.home.port());
    let admin = Client::connect(&url("dbos").parse().unwrap())
        .await
        .unwrap();
    scheduler::install_access(&admin).await.unwrap();
    let roles = "CREATE USER ann; CREATE USER bob; CREATE USER wrk IN ROLE dbos_worker";
    admin.script(roles).await.unwrap();
    let [ann, bob, wrk] = ["ann", "bob", "wrk"].map(|role| format!("--target {}", url(role)));
    let _worker = site.worker(&wrk);
    let run = format!("run {ann} --cwd / --no-env --");
    site.assert_fails(&format!("{run} true"), 126, "ann has no Unix user");
    site.assert_fails(&format!("job run-as ann root {ann}"), 1, "42501");

    // Only a worker that is root can change to another user.
    let is_root = rustix::process::geteuid().is_root();
    let own = site.ok("run --cwd / -- id -un");
    let user = if is_root { "nobody" } else { own.trim() };
    site.ok(&format!("job run-as ann {user}"));
    assert_eq!(site.rows("job run-as")[0]["unix_user"], user);
    let script = "id -un > /dev/stdout; echo ${WORKER:-clean} $DBOS_TASK_URL";
    let output = site.ok(&format!("{run} sh -c '{script}'"));
    let words: Vec<&str> = output.split_whitespace().collect();
    assert_eq!(words[..2], [user, "clean"]);
    let task = testkit::sql::connect(words[2]).await;
    assert_eq!(
        testkit::sql::query(&task, "SELECT current_user").await,
        "ann"
    );

    site.assert_fails(&format!("job logs 3 {bob}"), 1, "belongs to ann");
    site.ok(&format!("job share 3 bob {ann}"));
    assert_eq!(site.ok(&format!("job logs 3 {bob}")), output);
    site.assert_fails(&format!("job cancel 3 {bob}"), 1, "belongs to ann");
    if is_root {
        assert!(
            !site
                .ok(&format!("{run} id -G"))
                .split_whitespace()
                .any(|id| id == "0")
        );
    }
}
