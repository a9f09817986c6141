//! The summary of the writes whose events were removed.

use kernel_base::journal::{Writer, Writers};

#[test]
fn a_full_summary_loses_details_but_no_write() {
    let writes = (1..=5000_u32).map(|n| Writer {
        table: n / 16,
        user: format!("user{}", n % 11),
        ts: n.into(),
    });
    let mut summary = Writers::default();
    writes.clone().for_each(|write| summary.add([write]));
    assert_eq!(summary.known.len(), 256);
    assert!(summary.unknown_ts < 4700);
    for write in writes.filter(|write| write.ts > summary.unknown_ts) {
        assert!(summary.known.iter().any(|own| {
            let is_of_user = own.user.is_empty() || own.user == write.user;
            own.table == write.table && is_of_user && own.ts >= write.ts
        }));
    }
}
