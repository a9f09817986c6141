//! The stamp of a data directory: what it holds, for whom, in which format.
//!
//! What holds: a directory of another cluster, of another partition or of a newer program is refused before anything in it
//! is opened; a directory is stamped before the first byte of data.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use kernel_base::FORMAT_VERSION;
use kernel_base::error::{Error, REPLACE_NODE_HINT, Result};

use super::files::{replace_text, sync_dir, temporary_path};

/// The oldest format that this program reads; what is opened gets the new stamp.
const FORMAT_OLDEST: u32 = 1;
const FILE: &str = "FORMAT";

/// Whose data a directory holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster: u128,
    /// Raft group of a state store, node of a log store.
    pub number: u32,
}

/// Stamps an empty directory, making it if need be, or checks the stamp of one in use. `kind` is `state` or `log`.
pub fn open_directory(dir: &Path, kind: &str, identity: Identity) -> Result<()> {
    fs::create_dir_all(dir).map_err(|error| io_error("create", dir, &error))?;
    let path = dir.join(FILE);
    match fs::read_to_string(&path) {
        Ok(text) => {
            check(dir, &text, kind, identity)?;
            let own = render(kind, FORMAT_VERSION, identity);
            if text != own {
                replace_text(&path, &own)?;
            }
            Ok(())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            // A crash during an earlier attempt can leave the stamp's temporary file.
            let temporary = temporary_path(&path);
            let mut files = fs::read_dir(dir).map_err(|error| io_error("read", dir, &error))?;
            if files.any(|file| !file.is_ok_and(|file| file.path() == temporary)) {
                let message = format!("directory {} holds files but no {FILE} file", dir.display());
                return Err(wrong_directory(message));
            }
            replace_text(&path, &render(kind, FORMAT_VERSION, identity))?;
            // The name of the directory itself may be new too.
            sync_dir(&dir.join(".."))
        }
        Err(error) => Err(io_error("read", &path, &error)),
    }
}

fn render(kind: &str, version: u32, identity: Identity) -> String {
    let Identity { cluster, number } = identity;
    format!("dbos-{kind} {version}\ncluster {cluster:032x}\nnumber {number}\n")
}

fn check(dir: &Path, text: &str, kind: &str, identity: Identity) -> Result<()> {
    let mut readable = FORMAT_OLDEST..=FORMAT_VERSION;
    if readable.any(|version| text == render(kind, version, identity)) {
        return Ok(());
    }
    let wanted = render(kind, FORMAT_VERSION, identity);
    let shown = dir.display();
    let (found, expected): (Vec<&str>, Vec<&str>) =
        (text.lines().collect(), wanted.lines().collect());
    let version = found
        .first()
        .and_then(|line| line.strip_prefix(&format!("dbos-{kind} ")));
    match version.and_then(|version| version.parse::<u32>().ok()) {
        Some(version) if version > FORMAT_VERSION => Err(Error::new(
            sqlstate::CONFIG_FILE_ERROR,
            format!("directory {shown} has format {version}, but this version of dbos reads formats up to {FORMAT_VERSION}"),
        )
        .hint("run the version of dbos that wrote it, or a newer one")),
        Some(FORMAT_OLDEST..=FORMAT_VERSION) if found.len() == expected.len() => {
            let mut lines = found.iter().zip(&expected).skip(1);
            let differing = lines.find(|(found, expected)| found != expected);
            let (found, expected) = differing.unwrap_or((&"", &""));
            Err(wrong_directory(format!("directory {shown} belongs to {found}, not to {expected}")))
        }
        _ => Err(wrong_directory(format!("directory {shown} is not a dbos {kind} directory"))),
    }
}

/// F0000: a directory does not hold the data that the node expects in it.
pub fn wrong_directory(message: String) -> Error {
    Error::new(sqlstate::CONFIG_FILE_ERROR, message).hint(format!(
        "check data_dir in the node's configuration. If it is correct, {REPLACE_NODE_HINT}"
    ))
}

/// 55006: another process has a store open.
pub(super) fn in_use(message: &str) -> Error {
    Error::new(sqlstate::OBJECT_IN_USE, message)
        .hint("another process uses this data directory: stop it first")
}

/// 53100 when the disk is full, 58030 for everything else.
pub(super) fn io_error(what: &str, path: &Path, error: &std::io::Error) -> Error {
    storage_error(&format!("cannot {what} {}: {error}", path.display()))
}

/// The text of EMFILE, and the start of that of ENFILE.
const NO_DESCRIPTOR: &str = "too many open files";

fn lacks_descriptors() -> bool {
    let opened = std::fs::File::open("/");
    opened.is_err_and(|error| error.to_string().to_lowercase().contains(NO_DESCRIPTOR))
}

/// As `io_error`, for engines that report text.
pub(super) fn storage_error(message: &str) -> Error {
    let lower = message.to_lowercase();
    // The second is what raft-engine says.
    if lower.contains("no space left") || lower.contains("nospace") {
        return Error::new(sqlstate::DISK_FULL, message)
            .hint("free space on the node's disk, 64 MiB or more, and start the node again");
    }
    // raft-engine drops the error number of a failed open.
    if lower.contains(NO_DESCRIPTOR) || lower.contains("\"open\"") && lacks_descriptors() {
        return Error::new(sqlstate::IO_ERROR, format!("the node has too many open files: {message}")).hint(
            "raise its hard limit of open files (ulimit -Hn, or LimitNOFILE in systemd) and start it again",
        );
    }
    let damage = ["corrupt", "checksum", "decompress"];
    if damage.iter().any(|word| lower.contains(word)) {
        return Error::new(sqlstate::DATA_CORRUPTED, message).hint(REPLACE_NODE_HINT);
    }
    if lower.contains("lock")
        && (lower.contains("unavailable") || lower.contains("held") || lower.contains("hold"))
    {
        return in_use(message);
    }
    Error::new(sqlstate::IO_ERROR, message)
        .hint("the node's disk or file system failed; see the node's log")
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Identity = Identity {
        cluster: 7,
        number: 2,
    };

    #[test]
    fn a_stamped_directory_opens_for_its_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        open_directory(dir.path(), "state", OWN).unwrap();
        open_directory(dir.path(), "state", OWN).unwrap();
        let other_cluster = Identity { cluster: 8, ..OWN };
        let error = open_directory(dir.path(), "state", other_cluster).unwrap_err();
        assert_eq!(error.sqlstate(), "F0000");
        assert!(error.message().contains("belongs to cluster"), "{error}");
        let other_group = Identity { number: 3, ..OWN };
        assert!(
            open_directory(dir.path(), "state", other_group)
                .unwrap_err()
                .message()
                .contains("number 2")
        );
        assert_eq!(
            open_directory(dir.path(), "log", OWN)
                .unwrap_err()
                .sqlstate(),
            "F0000"
        );
    }

    #[test]
    fn a_newer_format_and_foreign_files_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        open_directory(dir.path(), "log", OWN).unwrap();
        let newer = render("log", FORMAT_VERSION + 1, OWN);
        fs::write(dir.path().join(FILE), newer + "something new\n").unwrap();
        assert!(
            open_directory(dir.path(), "log", OWN)
                .unwrap_err()
                .message()
                .contains(&format!("format {}", FORMAT_VERSION + 1))
        );
        fs::remove_file(dir.path().join(FILE)).unwrap();
        fs::write(dir.path().join("letter.txt"), "not ours").unwrap();
        assert!(
            open_directory(dir.path(), "log", OWN)
                .unwrap_err()
                .message()
                .contains("no FORMAT")
        );
    }

    #[test]
    fn a_crash_while_stamping_does_not_block_the_next_start() {
        let stamp = render("log", FORMAT_VERSION, OWN);
        for left in ["", &stamp[..7], &stamp, &stamp.repeat(2)] {
            let dir = tempfile::tempdir().unwrap();
            let temporary = dir.path().join("FORMAT.new");
            fs::write(&temporary, left).unwrap();
            open_directory(dir.path(), "log", OWN).unwrap();
            assert_eq!(fs::read_to_string(dir.path().join(FILE)).unwrap(), stamp);
            assert!(!temporary.exists());
        }
    }

    #[test]
    fn a_temporary_stamp_does_not_hide_foreign_files() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("FORMAT.new"), "").unwrap();
        fs::write(dir.path().join("letter.new"), "not ours").unwrap();
        let error = open_directory(dir.path(), "log", OWN).unwrap_err();
        assert_eq!(error.sqlstate(), "F0000");
        assert!(!dir.path().join(FILE).exists());
    }

    #[test]
    fn damage_has_the_hint_to_replace_the_node() {
        let error = storage_error("Corruption: block checksum mismatch");
        assert_eq!(error.sqlstate(), "XX001");
        assert_eq!(error.get_hint(), Some(REPLACE_NODE_HINT));
    }

    #[test]
    fn a_full_disk_has_its_own_code() {
        assert_eq!(
            storage_error("IO error: No space left on device: x").sqlstate(),
            "53100"
        );
        assert_eq!(storage_error("IO error: whatever").sqlstate(), "58030");
    }

    #[test]
    fn an_older_directory_opens_and_gets_the_new_stamp() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(FILE);
        fs::write(&file, render("state", FORMAT_OLDEST, OWN)).unwrap();
        let other = Identity { number: 3, ..OWN };
        let error = open_directory(dir.path(), "state", other).unwrap_err();
        assert!(error.message().contains("belongs to number 2"), "{error}");
        open_directory(dir.path(), "state", OWN).unwrap();
        let stamp = fs::read_to_string(&file).unwrap();
        assert_eq!(stamp, render("state", FORMAT_VERSION, OWN));
    }
}
