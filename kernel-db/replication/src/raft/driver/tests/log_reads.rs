//! What the log view returns to raft-rs.

use raft::{GetEntriesContext, Storage};

use super::*;

#[test]
fn a_read_without_a_size_limit_spans_the_store_and_the_cache() {
    let entries = append(1, (0, 0), &[1; 6]).take_entries().into_vec();
    let log = Arc::new(MemLog::new());
    let write = LogWrite {
        group: 1,
        entries: entries[..3].to_vec(),
        ..LogWrite::default()
    };
    log.append(vec![write], true).unwrap();
    let mut view = LogView::open(1, 1, &[1], log, &StateEnd::default(), false).unwrap();
    view.append(&entries[3..]);
    for low in 1..=7 {
        for high in low..=7 {
            let expected = &entries[low as usize - 1..high as usize - 1];
            let read = |limit| {
                let context = GetEntriesContext::empty(false);
                view.entries(low, high, limit, context).unwrap()
            };
            assert_eq!(read(None), expected);
            assert_eq!(read(Some(raft::NO_LIMIT)), expected);
            assert_eq!(read(Some(0)), expected[..expected.len().min(1)]);
        }
    }
}
