//! Mounts of roles that own a tree, or with which it is shared.

use std::fs;
use std::io::{BufRead, BufReader, ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::Path;
use std::process::Stdio;

use serde_json::Value;
use testkit::LocalCluster;

use crate::harness::{FileSystem, LARGE, MountPoint, can_mount, public_dir, set_mode, text};

#[test]
fn a_mount_of_a_secure_cluster_has_the_rights_of_its_role() {
    if !can_mount() {
        return;
    }
    let cluster = LocalCluster::start(&["--nodes", "1", "--secure"]).unwrap();
    cluster.dbos(&["install"]).unwrap();
    let (files, keys) = (FileSystem { cluster }, public_dir());
    files.sql("CREATE USER ann; CREATE USER bob");
    let [ann, bob] = ["ann", "bob"].map(|role| issue(&files.cluster, role, keys.path()));
    let as_bob = ["--target", &bob, "--user", "ann"];
    let own = files.mount_with(&["--target", &ann]);
    let large = vec![7; LARGE];
    fs::write(own.join("small"), "secret").unwrap();
    fs::write(own.join("large"), &large).unwrap();

    files.sql("ALTER TABLE directory SET (dbos.provenance = 'write_data')");
    // The policies apply to a batch too, and it stays within one partition's limits.
    let batching = files.mount_with(&["--target", &ann, "--write-back"]);
    fs::create_dir(batching.join("many")).unwrap();
    (0..300).for_each(|n| fs::write(batching.join(format!("many/{n}")), "x").unwrap());
    assert_eq!(fs::read_dir(own.join("many")).unwrap().count(), 300);

    let point = MountPoint::new();
    let refusal = files.refuse(&[&["mount", text(&point.path())][..], &as_bob].concat());
    assert!(refusal.contains("may not read"), "{refusal}");

    files.run(&["share", "bob", "--target", &ann]);
    let reader = files.mount_with(&as_bob);
    assert_eq!(fs::read(reader.join("small")).unwrap(), b"secret");
    assert!(fs::read(reader.join("large")).unwrap() == large);
    let refused = fs::write(reader.join("new"), "x").unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::ReadOnlyFilesystem);

    let mut watch = files.command(&[&["watch", "/"][..], &as_bob].concat());
    let watch = watch.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut watch = watch.spawn().unwrap();
    assert!(next_line(&mut watch.stderr).contains("watching /"));
    files.run(&["mkdir", "/of-another-tree"]);
    let mut private = fs::DirBuilder::new();
    private.mode(0o700).create(own.join("private")).unwrap();
    fs::write(own.join("private/file"), "x").unwrap();
    fs::remove_dir_all(own.join("private")).unwrap();
    fs::create_dir(own.join("seen")).unwrap();
    assert!(next_line(&mut watch.stdout).ends_with("created /seen"));

    // The reader's caches end when a directory further up becomes private.
    fs::create_dir(own.join("seen/inner")).unwrap();
    fs::write(own.join("seen/inner/file"), "open").unwrap();
    let open = fs::File::open(reader.join("seen/inner/file")).unwrap();
    assert_eq!(open.read_at(&mut [0; 9], 0).unwrap(), 4);
    set_mode(own.join("seen"), 0o700);
    assert!(!reader.join("seen").exists());
    assert!(open.read_at(&mut [0; 9], 0).is_err());
    drop(open);
    files.run(&["check", "--target", &bob]);

    files.run(&["share", "bob", "--write", "--target", &ann]);
    let writer = files.mount_with(&as_bob);
    fs::write(writer.join("small"), "changed").unwrap();
    assert_eq!(fs::read(own.join("small")).unwrap(), b"changed");
    assert_eq!(fs::read(reader.join("small")).unwrap(), b"changed");

    files.run(&["unshare", "bob", "--target", &ann]);
    for mount in [&reader, &writer] {
        let hidden = fs::read(mount.join("small")).unwrap_err();
        assert_eq!(hidden.kind(), ErrorKind::NotFound);
    }
    let refused = fs::create_dir(writer.join("d")).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::PermissionDenied);
    files.run(&["mkdir", "/unseen", "--target", &ann]);
    let ended = watch.wait_with_output().unwrap();
    assert!(String::from_utf8_lossy(&ended.stderr).contains("may not read"));
    assert!(!String::from_utf8_lossy(&ended.stdout).contains("unseen"));
    files.check();
}

fn next_line(pipe: &mut Option<impl Read>) -> String {
    let mut lines = BufReader::new(pipe.as_mut().unwrap()).lines();
    lines.next().unwrap().unwrap()
}

/// Returns the URL of a role with a new certificate in `folder`.
fn issue(cluster: &LocalCluster, role: &str, folder: &Path) -> String {
    let issue = [
        "cluster",
        "cert",
        "issue",
        role,
        "--json",
        "--out",
        text(folder),
    ];
    let issued: Value = cluster.dbos(&issue).unwrap().parse().unwrap();
    issued["url"].as_str().unwrap().to_owned()
}
