//! Locks, spans, and messages on their way.

use super::LockMode::{KeyShare, NoKeyUpdate, Share, Update};
use super::*;

#[test]
fn locks_conflict_as_in_postgresql() {
    let modes = [KeyShare, Share, NoKeyUpdate, Update];
    let conflicts = modes.map(|a| modes.map(|b| u8::from(a.conflicts(b))));
    let expected = [[0, 0, 0, 1], [0, 0, 1, 1], [0, 1, 1, 1], [1, 1, 1, 1]];
    assert_eq!(conflicts, expected);
}

#[test]
fn work_and_answers_travel() {
    let txn = TxnId {
        start: 5,
        node: 1,
        number: 2,
    };
    let work = Work::Settle(Settle {
        txn,
        commit_ts: Some(0),
    });
    assert_eq!(Work::from_bytes(work.clone().into_bytes()).unwrap(), work);
    let answer = Answer::Decided(Decision::default());
    let back = Answer::from_bytes(answer.clone().into_bytes());
    assert_eq!(back.unwrap(), answer);
    assert!(Work::from_bytes(Bytes::new()).is_err());
}

#[test]
fn spans_overlap_where_they_share_a_key() {
    let key = |k: &'static [u8]| Span::key(Bytes::from_static(k));
    let range = |a: &'static [u8], b: &'static [u8]| {
        Span::range(Bytes::from_static(a), Bytes::from_static(b))
    };
    assert!(range(b"a", b"c").overlaps(&key(b"a")));
    assert!(!range(b"a", b"c").overlaps(&key(b"c")));
    assert!(key(b"b").overlaps(&range(b"a", b"c")));
    assert!(!range(b"a", b"b").overlaps(&range(b"b", b"c")));
    assert!(range(b"a", b"bb").overlaps(&range(b"b", b"c")));
}
