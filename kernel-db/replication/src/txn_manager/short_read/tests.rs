//! The pages of other event loops, against a model.

use bytes::Bytes;

use super::remote::Pages;
use crate::txn::messages::{OverlayPage, OverlayResponse, Span};
use kernel_base::transaction::Scan;

fn key(number: u8) -> Bytes {
    Bytes::copy_from_slice(&[number])
}

/// The group has a row under each even number.
fn page(from: u8, to: u8) -> OverlayPage {
    let keys = Vec::from_iter((from..to).filter(|number| number % 2 == 0).map(key));
    OverlayPage {
        group: 1,
        span: Span::range(key(from), key(to)),
        values: keys.clone(),
        keys,
    }
}

#[test]
fn a_scan_gets_the_known_rows_up_to_the_first_gap() {
    let mut pages = Pages::default();
    let response = OverlayResponse {
        pages: vec![page(2, 7), page(5, 12), page(15, 20)],
        ..OverlayResponse::default()
    };
    pages.add(response).unwrap();
    let is_known = |number: &u8| (2..12).contains(number) || (15..20).contains(number);
    let ranges = (0..22).flat_map(|from| (from + 1..22).map(move |to| (from, to)));
    for (from, to) in ranges {
        for (reverse, limit) in [(false, 2), (false, 99), (true, 2), (true, 99)] {
            let mut numbers = Vec::from_iter(from..to);
            if reverse {
                numbers.reverse();
            }
            let known = numbers.iter().copied().take_while(is_known);
            let rows = known.filter(|number| number % 2 == 0).take(limit);
            let expected = Vec::from_iter(rows.map(|number| (key(number), key(number))));
            let gap = numbers.iter().find(|number| !is_known(number));
            let expected_rest = gap.filter(|_| expected.len() < limit).map(|gap| {
                let [from, to] = if reverse { [from, gap + 1] } else { [*gap, to] };
                Span::range(key(from), key(to))
            });
            let scan = Scan {
                from: &[from],
                to: &[to],
                reverse,
                limit,
                slot: None,
            };
            let mut rows = Vec::new();
            let rest = pages.rows(1, scan, false, &mut rows);
            assert_eq!((rows, rest), (expected, expected_rest), "{scan:?}");
            assert!(pages.rows(2, scan, false, &mut Vec::new()).is_some());
        }
    }
}
