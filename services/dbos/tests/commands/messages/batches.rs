//! Packed queues and batches, and topics with several shards.

use super::Shell;

#[test]
fn the_commands_use_packed_queues_sharded_topics_and_packed_batches() {
    let shell = Shell::new(1);
    shell.ok(
        r#"dbos queue create q --packed; seq 20 | dbos queue send q --lines
        test "$(dbos sql --json -c 'SELECT count(*) AS n FROM mq.message')" = '{"n":0}'
        test "$(dbos queue peek q --limit 18 --raw)" = "$(seq 18)"
        test "$(dbos queue receive q --limit 20 --ack --raw)" = "$(seq 20)""#,
    );
    shell.ok(r#"dbos topic create t --shards 3
        for key in a b c d; do dbos topic publish t $key --key $key; done
        test "$(dbos topic subscribe t --group g --from-start --drain --raw | sort | xargs)" = 'a b c d'
        dbos topic list --subscriptions | grep ' g '; dbos queue show sub:g | grep 'acked  *4'"#);
    shell.ok(r#"dbos sql -c "SELECT msg_send_packed(7, 1, '{a,b}')"
        dbos msg unread --json | grep '"unread":2'
        test "$(dbos msg receive 7 --limit 9 --raw | xargs)" = 'a b'
        dbos msg send --to 7 c; dbos msg unread --json | grep '"unread":1'
        dbos sql -c 'ALTER TABLE message DROP COLUMN more'
        { dbos msg unread 2>&1 || true; } | grep 'finish the upgrade'"#);
}
