//! No command loses a message and exits with 0.

use super::Shell;

#[test]
fn a_group_keeps_its_messages_and_a_drain_names_what_is_missing() {
    let sh = Shell::new(1);
    sh.ok("dbos topic create t --max-messages 5
           dbos topic subscribe t --group g --limit 0
           seq 5 | dbos topic publish t --lines");
    sh.fails("dbos topic publish t 6", 6, "group g has not read");
    assert_eq!(sh.json("dbos queue show sub:g")["missed"], 0);
    let drained = sh.ok("dbos topic subscribe t --group g --drain --raw");
    assert_eq!(drained, "1\n2\n3\n4\n5\n");

    sh.ok("dbos topic publish t 6; dbos queue create sub:g --max-deliveries 1");
    sh.fails(
        "dbos topic subscribe t --group g --drain -- false",
        1,
        "of sub:g have failed: 6",
    );
    sh.ok("dbos topic publish t 7");
    let loss = "with 1 unread messages and 1 dead letters; pass --yes";
    sh.fails("dbos topic unsubscribe g </dev/null", 2, loss);
    sh.ok("dbos topic unsubscribe g --yes");

    // The first command publishes more than the topic keeps for a subscription without a group.
    let flood = "[ -e done ] || { touch done; seq 20 | dbos topic publish t --lines; }";
    let script = format!("dbos topic subscribe t --from-offset 7 --drain -- '{flood}'");
    sh.fails(&script, 1, "has missed 15 messages");

    // This message dies when its lease ends, in the hands of another consumer.
    sh.ok(
        "dbos queue create q --max-deliveries 1; dbos queue send q first; dbos queue send q second",
    );
    let script = "dbos queue consume q --drain -- 'dbos queue receive q --lease 10ms'";
    sh.fails(script, 1, "q has 1 new dead letters");

    // The command reaches its consumer's cluster, whatever a variable selects.
    sh.ok("dbos queue send q third; export DBOS_CLUSTER_URL=other
         dbos queue consume q --name default --drain -- 'dbos sql -c \"SELECT 1\"'");
}
