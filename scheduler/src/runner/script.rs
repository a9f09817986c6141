//! Runs scripts that Linux cannot execute directly: stored ones, and files that lack the permission,
//! a `#!` line or LF line ends.
//!
//! The interpreter always reads a real file, so the text never appears on a command line. If the
//! text differs from the file on disk, that file is a private copy which lasts for one attempt.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::protocol::context;

const BOM: &str = "\u{feff}";
/// A larger file runs as it is.
const COPY_BYTES_MAX: u64 = 16 << 20;
const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ksh", "zsh"];

/// A script without its byte-order mark and with LF line ends.
pub fn script_text(text: &str) -> String {
    String::from_utf8_lossy(&normalise(text.as_bytes())).into_owned()
}

/// A lone CR ends a line only in a text that has no LF.
fn normalise(mut text: &[u8]) -> Vec<u8> {
    while let Some(rest) = text.strip_prefix(BOM.as_bytes()) {
        text = rest;
    }
    if !text.contains(&b'\n') {
        let to_lf = |byte: &u8| if *byte == b'\r' { b'\n' } else { *byte };
        return text.iter().map(to_lf).collect();
    }
    let kept = (0..text.len()).filter(|at| !text[*at..].starts_with(b"\r\n"));
    kept.map(|at| text[at]).collect()
}

fn mentions(text: &[u8], word: &str) -> bool {
    let mut windows = text.windows(word.len());
    windows.any(|window| window == word.as_bytes())
}

/// The program of a `#!` line and its one argument.
struct Interpreter {
    program: String,
    argument: Option<String>,
    is_shell: bool,
}

impl Interpreter {
    fn of(text: &[u8]) -> Self {
        let mut lines = text.trim_ascii_start().split(|byte| *byte == b'\n');
        let first_line = String::from_utf8_lossy(lines.next().unwrap_or_default());
        let line = first_line.strip_prefix("#!").unwrap_or("/bin/sh").trim();
        let (program, argument) = line.split_once([' ', '\t']).unwrap_or((line, ""));
        let mut words = line.split(['/', ' ', '\t']);
        let is_shell = words.any(|word| SHELLS.contains(&word));
        let argument = argument.trim();
        // These end a shell's options, and `-c` may follow.
        let is_needless = argument.is_empty() || is_shell && ["-", "--"].contains(&argument);
        Self {
            program: program.into(),
            argument: (!is_needless).then(|| argument.into()),
            is_shell,
        }
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.args(&self.argument);
        command
    }

    fn reading(&self, file: &Path) -> Command {
        let mut command = self.command();
        command.arg(file);
        command
    }
}

/// Runs a text that was stored at submission. `original` is the file that it came from.
pub fn stored(text: &[u8], original: &Path) -> io::Result<(Command, Option<PrivateCopy>)> {
    let interpreter = Interpreter::of(text);
    // Other languages find their modules beside the file without naming it.
    let finds_neighbours = !interpreter.is_shell
        || ["$0", "${0", "BASH_SOURCE"]
            .iter()
            .any(|word| mentions(text, word));
    let copy = if finds_neighbours {
        PrivateCopy::beside(text, original)?
    } else {
        PrivateCopy::temporary(text, original)?
    };
    Ok((interpreter.reading(&copy.file), Some(copy)))
}

/// Runs the file at `path`, which the script sees under `name`.
pub fn in_place(path: &Path, name: &Path) -> io::Result<(Command, Option<PrivateCopy>)> {
    let mut saved = Vec::new();
    File::open(path)
        .and_then(|file| file.take(COPY_BYTES_MAX).read_to_end(&mut saved))
        .map_err(context(format!("cannot start {}", name.display())))?;
    let text = normalise(&saved);
    let interpreter = Interpreter::of(&text);
    let is_archive = saved.len() as u64 == COPY_BYTES_MAX || saved.contains(&0);
    // Only shells mind carriage returns and byte-order marks.
    if text == saved || is_archive || !interpreter.is_shell {
        return Ok((interpreter.reading(name), None));
    }
    if mentions(&text, "BASH_SOURCE") {
        return stored(&text, path);
    }
    // This form keeps $0 exactly.
    let copy = PrivateCopy::temporary(&text, path)?;
    let quoted = copy.file.to_string_lossy().replace('\'', r"'\''");
    let line = format!("eval \"$(command -p cat '{quoted}' || echo exit 126)\"");
    let mut command = interpreter.command();
    command.arg("-c").arg(line).arg(name);
    Ok((command, Some(copy)))
}

/// A file that only the task's user can read. Dropping it removes the file.
pub struct PrivateCopy {
    file: PathBuf,
    /// The directory that was created for the file.
    directory: Option<PathBuf>,
}

impl PrivateCopy {
    /// A hidden file in the directory of `original`, or a temporary one if that is not writable.
    fn beside(text: &[u8], original: &Path) -> io::Result<Self> {
        let mut name = OsString::from(format!(".{}-", unique_name()));
        name.push(original.file_name().unwrap_or_default());
        Self::create(text, original.with_file_name(name), None)
            .or_else(|_| Self::temporary(text, original))
    }

    fn temporary(text: &[u8], original: &Path) -> io::Result<Self> {
        let create_in = |parent: &Path| -> io::Result<Self> {
            let directory = std::path::absolute(parent.join(unique_name()))?;
            DirBuilder::new().mode(0o700).create(&directory)?;
            let file = directory.join(original.file_name().unwrap_or("script".as_ref()));
            Self::create(text, file, Some(directory))
        };
        // The worker's TMPDIR may be closed to the task's user.
        create_in(&std::env::temp_dir())
            .or_else(|_| create_in(Path::new("/tmp")))
            .map_err(context("cannot write a copy of the script in /tmp"))
    }

    fn create(text: &[u8], file: PathBuf, directory: Option<PathBuf>) -> io::Result<Self> {
        let copy = Self { file, directory };
        let mut options = File::options();
        let options = options.write(true).create_new(true).mode(0o700);
        options.open(&copy.file)?.write_all(text)?;
        Ok(copy)
    }
}

impl Drop for PrivateCopy {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.file);
        // The directory stays if the script has written files into it.
        if let Some(directory) = &self.directory {
            let _ = fs::remove_dir(directory);
        }
    }
}

fn unique_name() -> String {
    format!("dbos-{:016x}", uuid::Uuid::new_v4().as_u64_pair().1)
}
