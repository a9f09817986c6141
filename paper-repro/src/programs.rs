//! The programs that are measured, as they were when the run began: a build in the meantime must not change them.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::bail;

const FOLDER: &str = "programs";

pub struct Programs {
    /// What clusters run. It keeps its name, as threads are reported by it.
    pub dbos: PathBuf,
    /// The kernel's own benchmark, if it was built.
    pub engine: Option<PathBuf>,
}

impl Programs {
    /// Keeps those in `built`, where Cargo puts programs, in a folder of `out`.
    pub fn keep(built: &Path, out: &Path) -> anyhow::Result<Self> {
        let dbos = built.join("dbos");
        if !dbos.is_file() {
            bail!("{} does not exist: run `make repro`", dbos.display());
        }
        let folder = out.join(FOLDER);
        fs::create_dir_all(&folder)?;
        let keep = |from: PathBuf, name: &str| -> std::io::Result<PathBuf> {
            let to = folder.join(name);
            let _ = fs::remove_file(&to);
            // A build does not write to files that there are, but makes new ones.
            fs::hard_link(&from, &to).or_else(|_| fs::copy(&from, &to).map(drop))?;
            Ok(to)
        };
        let engine = newest_engine(built).map(|engine| keep(engine, "engine"));
        Ok(Self {
            dbos: keep(dbos, "dbos")?,
            engine: engine.transpose()?,
        })
    }
}

/// Cargo adds a hash to the name of a benchmark.
fn newest_engine(built: &Path) -> Option<PathBuf> {
    let files = fs::read_dir(built.join("deps")).into_iter().flatten();
    let programs = files.flatten().map(|file| file.path()).filter(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("engine-") && !name.contains('.')
    });
    programs.max_by_key(|path| path.metadata().and_then(|m| m.modified()).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_changes_nothing_of_a_run_that_has_begun() {
        let folder = tempfile::tempdir().unwrap();
        let [built, out] = ["release", "results"].map(|name| folder.path().join(name));
        assert!(Programs::keep(&built, &out).is_err(), "nothing is built");
        fs::create_dir_all(built.join("deps")).unwrap();
        fs::write(built.join("deps/engine-0123.d"), "no program").unwrap();
        let build = |text: &str| {
            for program in ["dbos", "deps/engine-0123"] {
                let new = built.join("new");
                fs::write(&new, text).unwrap();
                fs::rename(new, built.join(program)).unwrap();
            }
        };
        build("old");
        let programs = Programs::keep(&built, &out).unwrap();
        build("new");
        let engine = programs.engine.unwrap();
        let text = || [&programs.dbos, &engine].map(|path| fs::read_to_string(path).unwrap());
        assert_eq!(text(), ["old", "old"]);
        assert!(programs.dbos.ends_with("dbos"));
        Programs::keep(&built, &out).unwrap();
        assert_eq!(text(), ["new", "new"], "the next run has what is built");
    }
}
