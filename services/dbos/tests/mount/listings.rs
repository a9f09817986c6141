//! Linux caches listings under the leases of their directories, and never serves a stale one.

use std::fs::{self, File};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use rustix::fs::Dir;
use rustix::process::Signal;
use testkit::wait_until;

use crate::caching::reads;
use crate::harness::{FileSystem, Mount};

fn open(path: &Path) -> Dir {
    Dir::new(File::open(path).unwrap()).unwrap()
}

/// The names from the start of the listing, without the dots.
fn names(directory: &mut Dir) -> String {
    directory.rewind();
    let names = directory.map(|entry| entry.unwrap().file_name().to_str().unwrap().to_owned());
    Vec::from_iter(names.filter(|name| !name.starts_with('.'))).join(" ")
}

/// Makes a directory with the file `f`. Returns a handle when Linux has listed it without a request.
fn cached(mount: &Mount, name: &str) -> Dir {
    let path = mount.join(name);
    fs::create_dir(&path).unwrap();
    fs::write(path.join("f"), "f").unwrap();
    let mut found = None;
    wait_until("Linux caches the listing", || {
        let (mut directory, before) = (open(&path), reads(mount));
        assert_eq!(names(&mut directory), "f");
        let is_cached = reads(mount) == before;
        found = is_cached.then_some(directory);
        is_cached
    });
    found.unwrap()
}

/// This leaves the row of the directory as it is.
fn rename_with_sql(system: &FileSystem, directory: &str, name: &str) {
    system.sql(&format!(
        "UPDATE directory SET name = '{name}' WHERE parent = '/{directory}'"
    ));
}

#[test]
fn no_listing_is_stale() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    new_and_rewound_listings_show_the_changes_of_every_client(&system);
    a_stopped_mount_serves_no_listing_after_its_lease(&system);
}

fn new_and_rewound_listings_show_the_changes_of_every_client(system: &FileSystem) {
    let (own, other) = (system.mount(), system.mount());
    let check = |old: &mut Dir, directory: &str, expected: &str| {
        assert_eq!(names(old), expected);
        assert_eq!(names(&mut open(&own.join(directory))), expected);
    };
    for (directory, writer) in [("own", &own), ("other", &other)] {
        let mut old = cached(&own, directory);
        fs::write(writer.join(directory).join("g"), "g").unwrap();
        check(&mut old, directory, "f g");
        fs::remove_file(writer.join(directory).join("f")).unwrap();
        check(&mut old, directory, "g");
    }
    // The old handle lists without a lease at first, and then beside a new one.
    let mut old = cached(&own, "sql");
    for name in ["g", "h", "i", "j"] {
        rename_with_sql(system, "sql", name);
        check(&mut old, "sql", name);
        sleep(Duration::from_millis(600));
        check(&mut old, "sql", name);
    }
    drop(cached(&own, "closed"));
    rename_with_sql(system, "closed", "g");
    assert_eq!(names(&mut open(&own.join("closed"))), "g");
    let mut old = cached(&own, "before");
    fs::rename(own.join("before"), own.join("after")).unwrap();
    rename_with_sql(system, "after", "g");
    check(&mut old, "after", "g");
}

fn a_stopped_mount_serves_no_listing_after_its_lease(system: &FileSystem) {
    let mount = system.mount();
    let mut old = cached(&mount, "d");
    mount.signal(Signal::STOP);
    rename_with_sql(system, "d", "g");
    let listed = std::thread::spawn(move || names(&mut old));
    sleep(Duration::from_millis(200));
    mount.signal(Signal::CONT);
    assert_eq!(listed.join().unwrap(), "g");
}
