//! `scripts/package/install.sh` and `scripts/package/dist.sh`, run on the binary under test.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use testkit::Home;

const BINARY: &str = env!("CARGO_BIN_EXE_dbos");

/// Files that every installation has below its prefix.
const COMMON_FILES: [&str; 16] = [
    "bin/dbos",
    "bin/dbosctl",
    "bin/dbos-server",
    "bin/dbos-history",
    "lib/systemd/system/dbos-history.service",
    "share/bash-completion/completions/dbosctl",
    "share/fish/vendor_completions.d/dbosctl.fish",
    "share/bash-completion/completions/dbos",
    "share/fish/vendor_completions.d/dbos.fish",
    "lib/systemd/system/dbos.service",
    "lib/dbos/apparmor/dbos",
    "share/doc/dbos/CHANGELOG.md",
    "share/doc/dbos/LICENSE",
    "share/doc/dbos/README.md",
    "share/doc/dbos/docs/operating/running.md",
    "share/doc/dbos/docs/third-party-notices.txt",
];

fn script(name: &str) -> Command {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/package");
    let mut command = Command::new(scripts.join(name));
    command.env_remove("DESTDIR").env("DIST_FAST", "1");
    // This workspace does not build the history service. Any program serves to test its packaging.
    command.env("HISTORY_BINARY", "/bin/echo");
    command
}

#[track_caller]
fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn check_tree(prefix: &Path, more_files: &[&str]) {
    for file in COMMON_FILES.iter().chain(more_files) {
        let size = prefix.join(file).metadata().map_or(0, |found| found.len());
        assert!(size > 0, "no {file} in {}", prefix.display());
    }
    let sections = run(Command::new("readelf")
        .arg("-SW")
        .arg(prefix.join("bin/dbos")));
    assert!(
        sections.contains(".text") && !sections.contains(".symtab"),
        "{sections}"
    );
}

fn check_local_tree(prefix: &Path) {
    check_tree(
        prefix,
        &["share/zsh/site-functions/_dbos", "share/man/man1/dbos.1"],
    );
    let page = std::fs::read_to_string(prefix.join("share/man/man1/dbos-sql.1")).unwrap();
    assert!(
        page.contains(".TH dbos-sql 1") && page.contains("autocommit"),
        "{page}"
    );
}

#[test]
fn uninstall_removes_exactly_what_install_added() {
    let folder = tempfile::tempdir().unwrap();
    let destdir = folder.path().join("a stage");
    let prefix = destdir.join("opt/dbos");
    // One page is of another package. The other one is of an earlier version of this one.
    let foreign = prefix.join("share/man/man1/dbos-other.1");
    let stale = "share/man/man1/dbos-old.1";
    let list = prefix.join("share/doc/dbos/installed-files");
    // With the prefix ~/.local, this is where clusters live.
    let clusters = prefix.join("share/dbos");
    let mount_point = clusters.join("default/node-1/data");
    std::fs::create_dir_all(&mount_point).unwrap();
    for file in [&foreign, &prefix.join(stale), &list] {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, format!("{stale}\n")).unwrap();
    }
    let install = |first| {
        run(script("install.sh")
            .args([first, "/opt/dbos"])
            .env("DESTDIR", &destdir))
    };
    install(BINARY);
    check_local_tree(&prefix);
    let profile = std::fs::read_to_string(prefix.join("lib/dbos/apparmor/dbos")).unwrap();
    assert!(profile.contains(r#"profile dbos "/opt/dbos/bin/{dbos,dbosctl,dbos-server}""#));
    assert!(!prefix.join(stale).exists());
    assert_eq!(std::fs::read_dir(&clusters).unwrap().count(), 1);
    for _ in 0..2 {
        install("--uninstall");
        let left = run(Command::new("find").arg(&destdir).args(["-type", "f"]));
        assert_eq!(Path::new(left.trim()), foreign);
    }
    assert!(mount_point.exists());
    let missing = script("install.sh")
        .arg("nowhere")
        .arg(&prefix)
        .output()
        .unwrap();
    assert_eq!(missing.status.code(), Some(1), "{missing:?}");
}

#[test]
fn the_dbos_script_of_another_package_survives_install_and_uninstall() {
    let prefix = tempfile::tempdir().unwrap();
    let install = |first| run(script("install.sh").arg(first).arg(prefix.path()));
    let (theirs, text) = (prefix.path().join("bin/dbos"), "#!/usr/bin/python3\n");
    install(BINARY);
    let completions = prefix.path().join("share/zsh/site-functions/_dbosctl");
    let completions = std::fs::read_to_string(completions).unwrap();
    assert!(completions.starts_with("#compdef dbosctl\n"));
    std::fs::remove_file(&theirs).unwrap();
    std::fs::write(&theirs, text).unwrap();
    install(BINARY);
    let help = run(Command::new(prefix.path().join("bin/dbosctl")).arg("--help"));
    assert!(help.contains("Usage: dbosctl"), "{help}");
    let mut history = Command::new(prefix.path().join("bin/dbosctl"));
    history.args(["history", "sql", "--target=postgres://127.0.0.1", "--help"]);
    assert_eq!(run(history.env("PATH", "")), "sql --help\n");
    std::fs::remove_file(prefix.path().join("bin/dbos-history")).unwrap();
    let missing = String::from_utf8(history.output().unwrap().stderr).unwrap();
    assert!(missing.contains("make history"), "{missing}");
    install("--uninstall");
    let left = run(Command::new("find").arg(prefix.path()).args(["-type", "f"]));
    assert_eq!(Path::new(left.trim()), theirs);
    assert_eq!(std::fs::read_to_string(&theirs).unwrap(), text);
}

#[test]
fn the_debian_package_enables_its_profile_only_for_apparmor_4() {
    let root = tempfile::tempdir().unwrap();
    let profiles = root.path().join("etc/apparmor.d");
    let is_enabled_after = |name: &str, action: &str| {
        run(script(name).arg(action).env("DPKG_ROOT", root.path()));
        profiles.join("dbos").is_symlink()
    };
    std::fs::create_dir_all(profiles.join("abi")).unwrap();
    assert!(!is_enabled_after("debian/postinst", "configure"));
    std::fs::write(profiles.join("abi/4.0"), "").unwrap();
    assert!(is_enabled_after("debian/postinst", "configure"));
    assert!(is_enabled_after("debian/prerm", "upgrade"));
    assert!(is_enabled_after("debian/postinst", "configure"));
    assert!(!is_enabled_after("debian/prerm", "remove"));
}

/// The profile `ci` may link a shared RocksDB, which no Debian package provides.
#[test]
#[ignore = "long: make test-long"]
fn long_the_packages_are_complete_and_run_without_a_checkout() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("the dist");
    let made = run(script("dist.sh").arg(BINARY).arg(&out));
    let made: Vec<PathBuf> = made.lines().map(PathBuf::from).collect();
    assert_eq!(std::fs::read_dir(&out).unwrap().count(), made.len());

    run(Command::new("tar")
        .arg("-xf")
        .arg(&made[0])
        .arg("-C")
        .arg(folder.path()));
    let name = format!(
        "dbos-{}-linux-{}",
        env!("CARGO_PKG_VERSION"),
        std::env::consts::ARCH
    );
    let mut prefix = folder.path().join(name);
    check_local_tree(&prefix);

    // Other distributions get only the tarball.
    if Command::new("dpkg-deb").arg("--version").output().is_ok() {
        prefix = unpack_deb(&made[1], &folder.path().join("root"));
    }
    runs_a_task(&prefix.join("bin/dbosctl"));
}

/// Checks the .deb and returns the prefix of its unpacked files.
fn unpack_deb(deb: &Path, root: &Path) -> PathBuf {
    let field = |name| run(Command::new("dpkg-deb").arg("--field").arg(deb).arg(name));
    assert_eq!(
        field("Architecture"),
        run(Command::new("dpkg").arg("--print-architecture"))
    );
    assert_eq!(
        field("Version").trim(),
        env!("CARGO_PKG_VERSION").replace('-', "~")
    );
    assert_eq!(field("Recommends"), "fuse3\n");
    let depends = field("Depends");
    assert!(
        depends.contains("libc6 (>= ") && !depends.contains("libstdc++"),
        "{depends}"
    );
    for entry in run(Command::new("dpkg-deb").arg("--contents").arg(deb)).lines() {
        if entry.starts_with("lrwxrwxrwx root/root") {
            assert!(
                entry.contains(" ./usr/lib/dbos/slurm/")
                    && entry.ends_with(" -> ../../../bin/dbosctl"),
                "{entry}"
            );
            continue;
        }
        let modes = ["drwxr-xr-x root/root", "-rw-r--r-- root/root"];
        let expected = match entry.contains("./usr/bin/dbos") {
            // The second name is a hard link.
            true => entry.starts_with(['-', 'h']) && entry[1..].starts_with("rwxr-xr-x root/root"),
            false => modes.iter().any(|mode| entry.starts_with(mode)),
        };
        assert!(expected, "{entry}");
    }
    run(Command::new("dpkg-deb").arg("--extract").arg(deb).arg(root));
    let debian_files = [
        "share/zsh/vendor-completions/_dbos",
        "share/man/man1/dbos.1.gz",
        "share/doc/dbos/copyright",
    ];
    check_tree(&root.join("usr"), &debian_files);
    root.join("usr")
}

fn runs_a_task(binary: &Path) {
    let empty = tempfile::tempdir().unwrap();
    let home = Home::new();
    let dbos = |args: &[&str]| {
        let mut command = Command::new(binary);
        run(command
            .args(args)
            .envs(home.environment())
            .current_dir(&empty))
    };
    dbos(&["up", "--nodes", "1", "--partitions", "1"]);
    let task = dbos(&["task", "submit", "--wait", "2m", "--json", "true"]);
    assert_eq!(
        serde_json::from_str::<Value>(&task).unwrap()["exit_code"],
        0
    );
    dbos(&["down"]);
    assert_eq!(home.output(&["sql", "-c", "SELECT 1"]).code, Some(1));
}
