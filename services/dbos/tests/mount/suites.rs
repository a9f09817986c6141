//! The file system test suites pjdfstest and fsx, which `scripts/build/mount-tools.sh` installs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::harness::{FileSystem, Mount, is_root, public_dir, report, succeed};
use crate::programs::{NODES, while_leaders_are_killed};

/// The cases of pjdfstest that may pass on the local file system and not on a mount, with reasons.
const EXCEPTIONS: &[(&str, &str)] = &[(
    "link::link_count_max",
    "pjdfstest skips it: glibc's pathconf knows no LINK_MAX for any FUSE file system",
)];
const _: () = assert!(EXCEPTIONS.len() <= 5);

/// The first size stays a localized file, and the second becomes a parallel file.
const FSX_FILE_BYTES: [u32; 2] = [256 << 10, 8 << 20];

fn tool(name: &str) -> Command {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("mount-tools");
    let program = folder.join("bin").join(name);
    assert!(program.exists(), "{name} is missing: run make setup-long");
    let mut command = Command::new(program);
    command.env("NO_COLOR", "1");
    command
}

fn config(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/mount");
    folder.join(name)
}

/// The outcome of each case, by name: `ok`, or the result with the lines that explain it.
fn pjdfstest(dir: &Path) -> BTreeMap<String, String> {
    let mut command = tool("pjdfstest");
    command.arg("-c").arg(config("pjdfstest.toml"));
    let output = command.arg("-p").arg(dir).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let Some((cases, _)) = stdout.split_once("\nSummary") else {
        panic!("{stdout}\n{}", String::from_utf8_lossy(&output.stderr));
    };
    let mut outcomes: Vec<(String, String)> = Vec::new();
    for line in cases.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [name, result @ ("ok" | "skipped" | "FAILED")] if name.contains("::") => {
                outcomes.push((name.to_owned(), result.to_owned()));
            }
            _ => outcomes.last_mut().expect(line).1.push_str(line),
        }
    }
    outcomes.into_iter().collect()
}

/// The cases that pass on the local file system, which is usually ext4.
fn passing_locally() -> BTreeSet<String> {
    let outcomes = pjdfstest(public_dir().path()).into_iter();
    let passed = outcomes.filter_map(|(name, outcome)| (outcome == "ok").then_some(name));
    let passed: BTreeSet<String> = passed.collect();
    assert!(passed.len() > 100, "only {} cases pass", passed.len());
    passed
}

/// Returns how many of the cases in `expected` pass in `dir`. Only exceptions may be missing.
fn compare_pjdfstest(dir: &Path, expected: &BTreeSet<String>) -> usize {
    let outcomes = pjdfstest(dir);
    let (passed, others): (Vec<_>, Vec<_>) =
        expected.iter().partition(|name| outcomes[*name] == "ok");
    let unexplained: Vec<String> = others
        .into_iter()
        .filter(|name| EXCEPTIONS.iter().all(|(excepted, _)| excepted != name))
        .map(|name| format!("{name}: {}", outcomes[name]))
        .collect();
    assert!(unexplained.is_empty(), "{}", unexplained.join("\n"));
    for (name, reason) in EXCEPTIONS {
        assert_ne!(outcomes[*name], "ok", "{name} needs no exception: {reason}");
    }
    passed.len()
}

/// As root, pjdfstest also acts as other users and creates device files.
fn mounts_for_pjdfstest(system: &FileSystem) -> [Mount; 2] {
    if !is_root() {
        report("pjdfstest skips its cases that need root");
    }
    let flags = Vec::from_iter(is_root().then_some("--allow-other"));
    [&[][..], &["--write-back"]].map(|more| system.mount_with(&[&flags, more].concat()))
}

#[test]
#[ignore = "long: make test-long"]
fn long_pjdfstest_passes_as_on_the_local_file_system() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let expected = passing_locally();
    for mount in &mounts_for_pjdfstest(&system) {
        let passed = compare_pjdfstest(&mount.root(), &expected);
        report(&format!("{passed} of {} cases pass", expected.len()));
    }
    system.check();
}

#[test]
#[ignore = "long: make test-long"]
fn long_pjdfstest_passes_through_failovers() {
    let Some(system) = FileSystem::mountable(NODES) else {
        return;
    };
    let (mounts, expected) = (mounts_for_pjdfstest(&system), passing_locally());
    let roots = mounts.each_ref().map(Mount::root);
    while_leaders_are_killed(&system, |_| {
        for root in &roots {
            compare_pjdfstest(root, &expected);
        }
    });
    system.check();
}

/// Runs `operations` random operations in all, half on a file of each size.
fn fsx(dir: &Path, operations: usize, seed: usize) {
    let local = public_dir();
    let weights = fs::read_to_string(config("fsx.toml")).unwrap();
    for bytes in FSX_FILE_BYTES {
        let settings = local.path().join("fsx.toml");
        fs::write(&settings, format!("flen = {bytes}\n{weights}")).unwrap();
        let count = operations / FSX_FILE_BYTES.len();
        let mut fsx = tool("fsx");
        fsx.args(["-N", &count.to_string(), "-S", &seed.to_string()]);
        fsx.arg("-f").arg(settings).arg("-P").arg(local.path());
        fsx.arg(dir.join(format!("fsx-{seed}-{bytes}")));
        let output = succeed(fsx);
        assert!(output.contains("All operations completed"), "{output}");
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_fsx_reads_what_it_wrote_for_100_000_operations() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    fsx(&mount.root(), 100_000, 1);
    fsx(&system.mount_with(&["--write-back"]).root(), 10_000, 2);
    system.check();
}

#[test]
#[ignore = "long: make test-long"]
fn long_fsx_reads_what_it_wrote_through_failovers() {
    let Some(system) = FileSystem::mountable(NODES) else {
        return;
    };
    let mounts = [system.mount(), system.mount_with(&["--write-back"])];
    let roots = mounts.each_ref().map(Mount::root);
    while_leaders_are_killed(&system, |round| {
        fsx(&roots[0], 10_000, 2 * round + 2);
        fsx(&roots[1], 2_000, 2 * round + 3);
    });
    system.check();
}
