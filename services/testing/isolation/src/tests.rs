//! Each check passes a right history and refuses the anomaly that it is for.

use super::*;

fn txn(id: u64, (begun_us, ended_us): (u64, u64), steps: &[Step]) -> Transaction {
    Transaction {
        id,
        client: None,
        begun_us,
        ended_us,
        outcome: Outcome::Acknowledged,
        steps: steps.to_vec(),
    }
}

fn ended(outcome: Outcome, transaction: &Transaction) -> Transaction {
    Transaction {
        outcome,
        ..transaction.clone()
    }
}

fn append(list: u64, element: u64) -> Step {
    Step::Append { list, element }
}

fn read(list: u64, found: &[u64]) -> Step {
    Step::Read {
        list,
        found: found.to_vec(),
    }
}

fn end(lists: &[(u64, &[u64])]) -> Lists {
    let lists = lists.iter().map(|(list, held)| (*list, held.to_vec()));
    lists.collect()
}

fn fails(checked: Result<(), String>, with: &str) {
    let error = checked.expect_err(with);
    assert!(error.contains(with), "{error}");
}

#[test]
fn lost_doubled_half_and_refused_writes_are_found() {
    let both = txn(1, (0, 9), &[append(1, 8), append(2, 9)]);
    let (whole, half, none) = (end(&[(1, &[8]), (2, &[9])]), end(&[(2, &[9])]), end(&[]));
    complete(std::slice::from_ref(&both), &whole).unwrap();
    fails(complete(std::slice::from_ref(&both), &half), "is lost");
    fails(
        complete(
            std::slice::from_ref(&both),
            &end(&[(1, &[8]), (2, &[9, 9])]),
        ),
        "twice",
    );
    fails(
        complete(std::slice::from_ref(&both), &end(&[(1, &[9]), (2, &[8])])),
        "is lost",
    );
    let unknown = [ended(Outcome::Unknown, &both)];
    complete(&unknown, &whole).unwrap();
    complete(&unknown, &none).unwrap();
    fails(complete(&unknown, &half), "by halves");
    let refused = [ended(Outcome::Refused, &both)];
    complete(&refused, &none).unwrap();
    fails(complete(&refused, &whole), "was refused and is there");
    fails(complete(&[], &half), "nobody put there");
}

#[test]
fn a_stale_read_is_found() {
    let end = end(&[(1, &[8])]);
    let history = |found: &[u64], begun_us| {
        let writer = txn(1, (0, 10), &[append(1, 8)]);
        [writer, txn(2, (begun_us, 30), &[read(1, found)])]
    };
    fresh(&history(&[8], 20), &end).unwrap();
    fresh(&history(&[], 5), &end).unwrap();
    fails(fresh(&history(&[], 20), &end), "was known before");
}

#[test]
fn dirty_reads_are_found() {
    let end = end(&[(1, &[8, 9])]);
    let writer = txn(1, (0, 10), &[append(1, 8), append(1, 9)]);
    let refused = ended(Outcome::Refused, &txn(3, (0, 10), &[append(1, 7)]));
    let history = |found: &[u64]| {
        let reader = txn(2, (0, 30), &[read(1, found)]);
        [writer.clone(), refused.clone(), reader]
    };
    serializable(&history(&[8, 9]), &end).unwrap();
    fails(serializable(&history(&[8]), &end), "G1b");
    fails(serializable(&history(&[7]), &end), "G1a");
}

#[test]
fn own_writes_are_seen() {
    let end = end(&[(1, &[8, 9])]);
    let history = |found: &[u64]| {
        let own = txn(2, (0, 9), &[append(1, 9), read(1, found)]);
        [txn(1, (0, 9), &[append(1, 8)]), own]
    };
    serializable(&history(&[8, 9]), &end).unwrap();
    fails(serializable(&history(&[8]), &end), "its own writes");
    // It saw nothing of what came before its own.
    fails(serializable(&history(&[9]), &end), "(G-single)");
}

#[test]
fn g0_is_found() {
    let both = |n: u64| [append(1, n), append(2, n + 1)];
    let history = [txn(1, (0, 9), &both(10)), txn(2, (0, 9), &both(20))];
    serializable(&history, &end(&[(1, &[10, 20]), (2, &[11, 21])])).unwrap();
    let wrong = end(&[(1, &[10, 20]), (2, &[21, 11])]);
    fails(serializable(&history, &wrong), "(G0)");
}

#[test]
fn g1c_is_found() {
    let history = [
        txn(1, (0, 9), &[append(1, 10), read(2, &[20])]),
        txn(2, (0, 9), &[append(2, 20), read(1, &[10])]),
    ];
    fails(
        serializable(&history, &end(&[(1, &[10]), (2, &[20])])),
        "(G1c)",
    );
}

#[test]
fn a_lost_update_is_found() {
    let both = end(&[(1, &[10, 20])]);
    let history = |found: &[u64]| {
        let first = txn(1, (0, 9), &[read(1, &[]), append(1, 10)]);
        [first, txn(2, (0, 9), &[read(1, found), append(1, 20)])]
    };
    serializable(&history(&[10]), &both).unwrap();
    fails(serializable(&history(&[]), &both), "(G-single)");
    fails(complete(&history(&[]), &end(&[(1, &[20])])), "is lost");
}

#[test]
fn read_skew_and_write_skew_are_found() {
    let end = end(&[(1, &[10]), (2, &[11])]);
    let skew = [
        txn(1, (0, 9), &[append(1, 10), append(2, 11)]),
        txn(2, (0, 9), &[read(1, &[10]), read(2, &[])]),
    ];
    fails(serializable(&skew, &end), "(G-single)");
    let write_skew = [
        txn(1, (0, 9), &[read(1, &[]), append(2, 11)]),
        txn(2, (0, 9), &[read(2, &[]), append(1, 10)]),
    ];
    fails(serializable(&write_skew, &end), "(G2)");
}

#[test]
fn only_a_client_has_an_order_of_its_own() {
    let end = end(&[(1, &[10]), (2, &[20])]);
    let mut history = [
        txn(1, (0, 9), &[append(1, 10)]),
        txn(2, (10, 19), &[append(2, 20)]),
        txn(3, (0, 30), &[read(1, &[]), read(2, &[20])]),
    ];
    // Clients that share no message promise nothing to each other.
    serializable(&history, &end).unwrap();
    fresh(&history, &end).unwrap();
    (history[0].client, history[1].client) = (Some(7), Some(7));
    fails(serializable(&history, &end), "within sessions");
}
