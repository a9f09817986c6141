//! A node reports the end of its own certificate.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use testkit::tls::install;
use testkit::wait_until;

use super::Secure;
use crate::numbers::scrape;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_log_and_a_metric_show_when_the_certificate_expires() {
    let port = crate::ports::free(1);
    let mut secure = Secure::prepare(1);
    secure
        .cluster
        .configs()
        .set(1, &format!("metrics_port = {port}"));
    secure.cluster.spawn_all();
    secure.admin(1).await;
    let (authority, logs) = (&secure.authority, || secure.cluster.logs());
    let renew = |seconds: u64| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let end = now.as_secs() + seconds;
        let own = authority.node_until(Duration::from_secs(end));
        install(&secure.tls_dir(1), &authority.pem(), &own);
        let expiry = || scrape(port)["dbos_certificate_expiry_timestamp_seconds"];
        wait_until("the metric has the new date", || expiry() == end as f64);
    };
    assert!(!logs().contains("expires in"));
    renew(10 * 86_400 + 5_400);
    wait_until("the warning", || {
        logs().contains("expires in 10 days and 1 hours")
    });
    renew(15);
    wait_until("the error", || logs().contains("has expired, so clients"));
    assert_eq!(logs().matches("expires in").count(), 2);
}
