use rustix::process::{Pid, Signal, kill_process};
use testkit::wait_until;

use super::Shell;

/// The first scenario needs a cluster without queues, and leaves none.
#[test]
fn queues_topics_and_mailboxes_work_from_a_shell() {
    let sh = Shell::new(1);
    a_queue_is_used_by_hand(&sh);
    a_consumer_acknowledges_retries_extends_and_takes_its_command_along(&sh);
    topics_are_followed_shared_replayed_and_asked(&sh);
    a_mailbox_gives_each_message_to_one_receiver_and_can_keep_it(&sh);
}

fn a_queue_is_used_by_hand(sh: &Shell) {
    sh.fails("dbos queue send q x", 4, "no such queue: q");
    sh.ok("dbos queue create q --max-messages 5 --backoff 0s");
    sh.ok("head -c 1048576 /dev/urandom > in; dbos queue send q < in
           dbos queue peek q --raw --limit 1 | cmp - in
           dbos queue receive q --raw 2> receipt | cmp - in
           dbos queue extend q $(cat receipt) --lease 1m; dbos queue ack q $(cat receipt)");
    sh.fails("dbos queue ack q $(cat receipt)", 1, "late or repeated");
    sh.fails("dbos queue receive q --wait 50ms", 6, "no message");
    sh.fails("dbos queue send q --file /dev/zero", 1, "1048576");

    sh.ok(r"dbos queue send q $'\e[31m\nx' -H a=b=c --key k");
    assert_eq!(sh.ok("dbos queue peek q"), "2\tready\tE'\\x1B[31m\\nx'\n");
    let message = sh.json("dbos queue receive q");
    assert_eq!(
        (&message["text"], &message["headers"]["a"]),
        (&"\x1b[31m\nx".into(), &"b=c".into())
    );
    sh.ok(&format!(
        "dbos queue reject q {} --dead --reason broken",
        message["receipt"]
    ));
    assert_eq!(sh.json("dbos queue peek q --dead")["reason"], "broken");

    sh.fails(
        "seq 9 | dbos queue send q --lines --dedup-key run",
        6,
        "4 earlier messages were sent",
    );
    sh.fails(
        "dbos queue receive q --limit 2 --ack > /dev/full",
        1,
        "No space left",
    );
    assert_eq!(
        sh.ok("dbos queue receive q --limit 9 --ack --raw"),
        "1\n2\n3\n4\n"
    );
    let again = sh.ok("seq 6 | dbos queue send q --lines --dedup-key run");
    assert_eq!(again, "sent 2 messages, and dropped 4 duplicates\n");
    sh.fails("dbos queue rm q", 1, "--force");
    assert_eq!(sh.json("dbos queue redrive q")["sent"], 1);
    assert_eq!(sh.json("dbos queue show q")["ready"], 3);
    assert_eq!(sh.json("dbos queue purge q")["purged"], 3);
    assert_eq!(
        sh.ok("dbos queue rm q > /dev/null; dbos queue list --json"),
        ""
    );
}

fn a_consumer_acknowledges_retries_extends_and_takes_its_command_along(sh: &Shell) {
    sh.ok("dbos queue create q --max-deliveries 2 --backoff 0s --shards 2; printf 'good\\nbad\\n' | dbos queue send q --lines");
    sh.fails(
        "dbos queue consume q -- ./missing",
        1,
        "cannot run ./missing",
    );
    let consume =
        "dbos queue consume q --drain -- 'read -r m; echo $m $DBOS_DELIVERY; [ $m = good ]'";
    sh.fails(&format!("{consume} > output"), 1, "of q have failed");
    assert_eq!(sh.read("output"), "good 1\nbad 1\nbad 2\n");
    assert_eq!(sh.json("dbos queue peek q --dead")["text"], "bad");

    sh.ok("dbos queue send q slow");
    let slow = "dbos queue consume q --drain --jobs 2 --lease 3s -- 'echo $DBOS_DELIVERY; sleep 4'";
    assert_eq!(sh.ok(slow), "1\n");

    sh.ok("dbos queue send q x");
    let hold = "dbos queue consume q --lease 3s -- 'echo $$ >> pids; until [ -e go ]; do sleep 0.05; done'";
    let killed = sh.start(hold);
    wait_until("the command runs", || sh.read("pids").ends_with('\n'));
    drop(killed);
    let stat = format!("/proc/{}/stat", sh.read("pids").trim());
    wait_until("the command is dead", || {
        !sh.read(&stat).contains(") S ") && !sh.read(&stat).contains(") R ")
    });
    let mut stopped = sh.start(hold);
    wait_until("the message comes again", || {
        sh.read("pids").lines().count() == 2
    });
    kill_process(Pid::from_child(&stopped.0), Signal::INT).unwrap();
    sh.ok("touch go");
    assert_eq!(stopped.0.wait().unwrap().code(), Some(130));
    assert_eq!(sh.json("dbos queue show q")["depth"], 0);
}

fn topics_are_followed_shared_replayed_and_asked(sh: &Shell) {
    sh.ok("dbos topic subscribe 'a.>' --group g --limit 0");
    let mut live = sh.start("dbos topic subscribe '*.x' --limit 2 > live 2> ready");
    wait_until("it has subscribed", || {
        sh.read("ready").contains("subscribed")
    });
    sh.ok("dbos topic publish a.x 1; dbos topic publish a.y 2; echo 3 | dbos topic publish b.x --lines");
    assert!(live.0.wait().unwrap().success());
    assert_eq!(sh.read("live"), "1\ta.x\t1\n3\tb.x\t3\n");
    assert_eq!(sh.json("dbos topic list --subscriptions")["lag"], 2);
    let group = "dbos topic subscribe 'a.>' --group g --drain -- 'echo $DBOS_TOPIC'";
    assert_eq!([sh.ok(group), sh.ok(group)], ["a.x\na.y\n", ""]);
    sh.ok("dbos topic replay g --from-offset 2");
    assert_eq!(sh.ok(group), "a.y\n");
    assert_eq!(
        sh.ok("dbos topic subscribe '>' --from-time 1h --drain --raw"),
        "1\n2\n3\n"
    );
    sh.ok("dbos topic unsubscribe g; dbos topic rm a.y --force; dbos topic rm b.x --force");
    assert_eq!(sh.json("dbos topic list")["last_offset"], 1);

    sh.fails("dbos topic request upper x", 4, "no subscription");
    sh.ok("dbos topic subscribe upper --group u --limit 0; dbos queue create failing");
    sh.fails(
        "dbos queue request failing x --timeout 50ms",
        5,
        "no reply within 50ms",
    );
    sh.fails("dbos topic request upper x --timeout 50ms", 5, "no reply");
    let unheard =
        sh.json("! dbos topic subscribe upper --group u --limit 1 --json -- sh -c 'exit 1' --");
    assert_eq!(unheard["outcome"], "retried");
    assert_eq!(sh.json("dbos queue purge sub:u")["purged"], 1);
    let _responders = [
        sh.start("dbos topic subscribe upper --group u -- tr a-z A-Z"),
        sh.start("dbos queue consume failing -- 'exit 3'"),
    ];
    assert_eq!(
        sh.ok("dbos topic request upper hello --timeout 30s"),
        "HELLO"
    );
    sh.fails(
        "dbos queue request failing x --timeout 30s",
        1,
        "exit status: 3",
    );
}

fn a_mailbox_gives_each_message_to_one_receiver_and_can_keep_it(sh: &Shell) {
    let both = "for n in 1 2; do dbos msg receive 5 --wait 20s --limit 1 >> got & done
                sleep 0.5; dbos msg send --to 5 one; sleep 0.5; dbos msg send --to 5 two; wait";
    sh.ok(both);
    assert_eq!(sh.read("got"), "1 from 0: one\n2 from 0: two\n");
    sh.ok(r"printf '\0\377' > in; dbos msg send --to 1 --file - < in
            for n in 1 2; do dbos msg receive 1 --keep --raw --limit 1 | cmp - in; done");
    assert_eq!(sh.json("dbos msg ack 1 1")["unread"], 0);
    sh.fails("dbos msg receive 1 --fail-if-empty", 6, "no message");
    let _follower = sh.start("dbos msg receive 1 --follow --raw > followed");
    sh.ok("dbos msg send --to 1 -; dbos msg send --to 1 b");
    wait_until("both are printed", || sh.read("followed") == "-\nb\n");

    sh.ok("for n in 1 2 3; do dbos msg send --to 9 x; done
           dbos sql -c 'UPDATE mailbox SET message_limit = 3; DELETE FROM message WHERE receiver_id = 9 AND message_id = 2'
           dbos msg send --to 9 x");
    sh.fails("dbos msg send --to 9 x", 6, "is full");
}
