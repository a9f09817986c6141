//! What a submission takes from its program, if that is a script.
//!
//! As `sbatch` does, it stores a script that has directives, so that later edits do not change the
//! job. Any other script runs from where it is.

use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use dbos_operation::{Failure, Result, notify, source};

use super::sbatch::{self, Allocation};
use super::{BYTES_MAX, JobSpec, TaskSpec};
use crate::jobs::variables::{IN_PLACE, LATIN1, SCRIPT};
use crate::runner::script_text;

/// A file whose first bytes have a NUL is no script, unless it starts as one.
const HEAD_BYTES: u64 = 256;
/// The last two have no byte-order mark. They are listed so that the decoder reports that.
const UTF16_STARTS: [&[u8]; 4] = [b"\xFF\xFE#\0", b"\xFE\xFF\0#", b"#\0!\0", b"\0#\0!"];

pub struct Script {
    /// As the command names it.
    name: String,
    path: PathBuf,
    /// With LF line ends.
    text: String,
    encoding: Encoding,
    /// Its `text` is the whole file, and the database can hold it.
    is_storable: bool,
    /// `Some` if the script was written for Slurm.
    allocation: Option<Allocation>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Utf8,
    Utf16,
    /// Each character of the text stands for one byte, whatever the file's real encoding is.
    Bytes,
}

impl Script {
    /// `None` for a binary program, and for a script in PATH that has no directive.
    pub fn find(program: &str, cwd: &Path) -> Result<Option<Self>> {
        let search_path = std::env::var_os("PATH").unwrap_or_default();
        let in_path = std::env::split_paths(&search_path)
            .map(|directory| cwd.join(directory).join(program))
            .find(|path| !program.contains('/') && is_executable(path));
        let is_in_path = in_path.is_some();
        let path = in_path.unwrap_or_else(|| cwd.join(program));
        let Some(bytes) = read_if_text(&path) else {
            return Ok(None);
        };
        let script = Self::of(program, path, &bytes)?;
        Ok(Some(script).filter(|script| !is_in_path || sbatch::has_directives(&script.text)))
    }

    pub fn of(name: &str, path: PathBuf, bytes: &[u8]) -> Result<Self> {
        let (text, encoding) = if UTF16_STARTS.iter().any(|start| bytes.starts_with(start)) {
            (
                script_text(&source::decode(bytes, Some(name.into()))?.text),
                Encoding::Utf16,
            )
        } else if let Ok(text) = str::from_utf8(bytes) {
            (script_text(text), Encoding::Utf8)
        } else {
            let bytes = bytes.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(bytes);
            let text: String = bytes.iter().copied().map(char::from).collect();
            (script_text(&text), Encoding::Bytes)
        };
        let is_storable = bytes.len() as u64 <= BYTES_MAX && !text.contains('\0');
        Ok(Self {
            name: name.into(),
            path,
            is_storable,
            text,
            encoding,
            allocation: None,
        })
    }

    /// Makes the task run the text as it is now.
    pub fn store(&self, task: &mut TaskSpec) -> Result<()> {
        if !self.is_storable {
            let (name, limit) = (&self.name, BYTES_MAX >> 20);
            let problem = format!("{name} has binary data, or is larger than {limit} MiB");
            let hint = "a script with #SBATCH lines is stored; move its data to another file";
            return Err(Failure::usage(problem).hint(hint));
        }
        task.script = Some(self.text.clone());
        if self.encoding == Encoding::Bytes {
            task.set_variable(SCRIPT, LATIN1);
        }
        Ok(())
    }

    /// The options that the script sets. `cwd` is where the submission looks for it.
    pub fn spec(&mut self, cwd: &Path, is_sandboxed: bool) -> Result<JobSpec> {
        let name = &self.name;
        let warn =
            |line: usize, text: &str| notify(format!("warning: {name}, line {line}: {text}"));
        let (mut spec, allocation) = sbatch::parse(&self.readable_text(), cwd, warn)
            .map_err(|(line, text)| Failure::usage(format!("{name}, line {line}: {text}")))?;
        if self.is_stored() {
            self.store(&mut spec.task)?;
        } else if self.text.starts_with("#!")
            && (is_sandboxed || !(name.contains('/') && is_executable(&self.path)))
        {
            spec.task.set_variable(SCRIPT, IN_PLACE);
            // The text serves a worker that does not have the file.
            let fits = self.is_storable && self.text.len() as u64 <= BYTES_MAX / 2;
            let is_exact = self.encoding == Encoding::Utf8;
            spec.task.script = (fits && is_exact).then(|| self.text.clone());
        }
        self.allocation = sbatch::expects_slurm(&self.text).then_some(allocation);
        Ok(spec)
    }

    /// True if the job runs the text as it is now, whatever happens to the file.
    pub fn is_stored(&self) -> bool {
        self.encoding == Encoding::Utf16 || sbatch::has_directives(&self.text)
    }

    /// Adds what depends on the command line's options, which `spec` has by now.
    pub fn complete(&self, spec: &mut JobSpec, options: &TaskSpec, cwd: &Path) {
        let Some(allocation) = &self.allocation else {
            return;
        };
        allocation.complete(spec, options.memory.is_some());
        // After --chdir, a relative name would no longer lead the worker to the script's directory.
        let has_moved = spec.task.cwd.as_deref() != cwd.to_str();
        if let Some(path) = self.path.to_str().filter(|_| has_moved) {
            spec.task.command[0] = path.into();
        }
        let unset = Vec::from_iter(sbatch::unset_variables(&self.text, spec));
        if !unset.is_empty() {
            let (name, unset) = (&self.name, unset.join(", "));
            notify(format!(
                "warning: {name} reads {unset}, which this job does not set"
            ));
        }
    }

    /// In a file that is not UTF-8 as a whole, each line is read as UTF-8 or else as Latin-1.
    pub fn readable_text(&self) -> String {
        if self.encoding != Encoding::Bytes {
            return self.text.clone();
        }
        let decode = |line: &str| {
            let bytes = line.chars().map(|letter| letter as u8).collect();
            String::from_utf8(bytes).unwrap_or_else(|_| line.into())
        };
        self.text.split_inclusive('\n').map(decode).collect()
    }
}

fn is_executable(path: &Path) -> bool {
    let metadata = path.metadata();
    metadata.is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// Reads a little more than can be stored. A worker reports a file that cannot be read.
fn read_if_text(path: &Path) -> Option<Vec<u8>> {
    let file = path.is_file().then(|| std::fs::File::open(path))?.ok()?;
    let mut bytes = Vec::new();
    (&file).take(HEAD_BYTES).read_to_end(&mut bytes).ok()?;
    let is_utf16 = UTF16_STARTS.iter().any(|start| bytes.starts_with(start));
    if bytes.contains(&0) && !bytes.starts_with(b"#!") && !is_utf16 {
        return None;
    }
    file.take(BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}
