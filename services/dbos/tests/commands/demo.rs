//! The demo, to its end.

use serde_json::Value;
use testkit::Home;

#[test]
fn the_demo_finds_what_was_acknowledged_once() {
    let home = Home::new();
    let shown = home.dbos(&["demo", "--json"]);
    assert!(!shown.contains("not measured"), "{shown}");
    let told: Value = serde_json::from_str(shown.lines().last().unwrap()).unwrap();
    let number = |name: &str| told[name].as_u64().expect(name);
    assert!(number("acked") > 0, "{told}");
    assert_eq!(number("found"), number("acked"), "{told}");
    assert_eq!([number("lost"), number("doubled")], [0, 0], "{told}");
    assert!(number("unknown") <= number("acked"), "{told}");
    assert!(number("failover_ms") > 0, "{told}");
    assert_eq!(told["leader_killed"], true, "{told}");
    let left = std::fs::read_dir(home.path()).unwrap().count();
    assert_eq!(left, 0, "{shown}");
}
