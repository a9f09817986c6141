//! The commands show the messages that a group has lost to a topic's retention.

use super::Shell;

#[test]
fn a_group_is_told_of_the_messages_that_it_has_missed() {
    let sh = Shell::new(1);
    sh.ok("dbos topic create t --max-messages 5
           dbos topic subscribe t --group g --limit 0
           seq 20 | dbos topic publish t --lines");
    let listed = sh.json("dbos topic list --subscriptions");
    assert_eq!((&listed["missed"], &listed["lag"]), (&15.into(), &5.into()));
    assert_eq!(sh.json("dbos queue show sub:g")["missed"], 15);
    let ended = sh.run("dbos topic subscribe t --group g --drain --raw");
    assert_eq!(ended.stdout, "16\n17\n18\n19\n20\n");
    assert!(
        ended.stderr.contains("sub:g has missed 15 messages"),
        "{ended:?}"
    );
}
