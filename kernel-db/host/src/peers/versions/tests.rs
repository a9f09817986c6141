use std::collections::HashSet;

use super::*;

const fn node(newest: u32, floor: u32, active: u32) -> Versions {
    Versions {
        newest,
        floor,
        active,
    }
}

#[test]
fn only_adjacent_programs_at_the_older_version_are_peers() {
    for (a, b, expected) in [
        (node(5, 5, 5), node(5, 4, 4), true),
        (node(5, 5, 5), node(6, 5, 5), true),
        (node(5, 5, 5), node(6, 6, 5), false),
        (node(5, 4, 4), node(6, 5, 5), false),
        (node(5, 5, 5), node(7, 6, 6), false),
        // A program from before live upgrades sends no floor.
        (node(12, 0, 0), node(13, 13, 13), false),
    ] {
        assert_eq!(a.accepts(b.newest, b.floor), expected, "{a:?} {b:?}");
        assert_eq!(b.accepts(a.newest, a.floor), expected, "{b:?} {a:?}");
    }
}

#[test]
fn a_peer_that_has_only_raised_its_floor_learns_the_switch_from_a_newer_program() {
    let behind = node(5, 5, 4);
    let newer = node(6, 5, 5);
    assert!(behind.accepts(newer.newest, newer.floor));
    assert!(newer.accepts(behind.newest, behind.floor));
    assert_eq!(behind.after(&[Some(newer), None]), node(5, 5, 5));
    assert_eq!(newer.after(&[Some(behind), None]), newer);
}

#[test]
fn a_silent_node_delays_the_switch_unless_it_has_happened() {
    let waiting = node(6, 5, 5);
    assert_eq!(waiting.after(&[Some(waiting), None]), waiting);
    assert_eq!(waiting.after(&[Some(node(6, 6, 6)), None]), node(6, 6, 6));
    assert_eq!(waiting.after(&[]).after(&[]), node(6, 6, 6));
}

#[test]
fn the_admin_client_of_a_release_is_admitted_after_the_switch() {
    let dir = tempfile::tempdir().unwrap();
    let stored = StoredVersions::open(dir.path()).unwrap();
    stored.raise(PROTOCOL, PROTOCOL).unwrap();
    let last = PROTOCOL - 1;
    assert!(stored.admit(0, last, last).is_ok());
    assert!(stored.admit(0, last - 1, last - 1).is_err());
    assert!(stored.admit(0, PROTOCOL + 2, PROTOCOL + 1).is_err());
    assert!(stored.admit(2, last, last).is_err());
}

/// Three nodes, and what each has last heard of each other.
type World = ([Versions; 3], [[Option<Versions>; 2]; 3]);

/// Each step of any node: a change of its program, one response to its poll, or the poll's end.
fn successors((nodes, heard): World) -> Vec<World> {
    let mut all = Vec::new();
    for i in 0..3 {
        for newest in [5, 6].into_iter().filter(|n| *n >= nodes[i].floor) {
            let (mut nodes, mut heard) = (nodes, heard);
            (nodes[i].newest, heard[i]) = (newest, [None; 2]);
            all.push((nodes, heard));
        }
        for other in 0..2 {
            let mut heard = heard;
            heard[i][other] = Some(nodes[(i + 1 + other) % 3]);
            all.push((nodes, heard));
        }
        let (mut nodes, mut heard) = (nodes, heard);
        (nodes[i], heard[i]) = (nodes[i].after(&heard[i]), [None; 2]);
        all.push((nodes, heard));
    }
    all
}

#[test]
fn no_order_of_upgrades_downgrades_and_polls_shows_a_new_format_to_an_old_program() {
    let start: World = ([node(5, 5, 5); 3], [[None; 2]; 3]);
    let (mut seen, mut open) = (HashSet::from([start]), vec![start]);
    while let Some(world) = open.pop() {
        let nodes = world.0;
        if nodes.iter().any(|node| node.active == 6) {
            assert!(nodes.iter().all(|node| node.floor == 6), "{world:?}");
        }
        let is_ordered = |node: &Versions| node.active <= node.floor && node.floor <= node.newest;
        assert!(nodes.iter().all(is_ordered), "{world:?}");
        open.extend(successors(world).into_iter().filter(|w| seen.insert(*w)));
    }
    assert!(seen.iter().any(|world| world.0 == [node(6, 6, 6); 3]));
}

#[test]
fn a_directory_of_a_newer_cluster_or_with_a_damaged_file_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let initial = node(PROTOCOL, PROTOCOL_OLDEST, PROTOCOL_OLDEST);
    let open = || StoredVersions::open(dir.path()).map(|stored| stored.get());
    assert_eq!(open().unwrap(), initial);
    assert_eq!(open().unwrap(), initial);
    let newer = format!("floor {}\nactive {PROTOCOL}\n", PROTOCOL + 1);
    for (text, sqlstate) in [(&*newer, "F0000"), ("floor 1\n", "XX001"), ("", "XX001")] {
        std::fs::write(dir.path().join(VersionFile::NAME), text).unwrap();
        assert_eq!(open().unwrap_err().sqlstate(), sqlstate);
        assert_eq!(
            std::fs::read_to_string(dir.path().join(VersionFile::NAME)).unwrap(),
            text
        );
    }
    // After a full stop, a program may skip versions.
    std::fs::write(dir.path().join(VersionFile::NAME), "floor 2\nactive 1\n").unwrap();
    assert_eq!(open().unwrap(), initial);
}
