//! The programs that are measured, as they were when the run began.

use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};

use anyhow::Context;
use dbos_operation::program::{SERVER, server_of};

const FOLDER: &str = "programs";

pub struct Programs {
    /// What clusters run. It keeps its name, as threads are reported by it.
    pub dbos: PathBuf,
    /// The kernel's own benchmark, if it was built.
    pub engine: Option<PathBuf>,
    /// The folder in which Cargo has put this program.
    pub built: PathBuf,
    /// The sources, for the figures that run a script.
    pub repository: PathBuf,
}

impl Programs {
    /// Keeps `dbos`, its server and the engine of `built` in a folder of `out`, where no build replaces them.
    pub fn keep(dbos: &Path, built: &Path, repository: &Path, out: &Path) -> anyhow::Result<Self> {
        let missing = || format!("{} does not exist: run `make repro`", dbos.display());
        let dbos = dbos.canonicalize().with_context(missing)?;
        let folder = out.join(FOLDER);
        fs::create_dir_all(&folder)?;
        let keep = |from: PathBuf, name: &str| -> std::io::Result<PathBuf> {
            let (new, to) = (folder.join("new"), folder.join(name));
            let _ = fs::remove_file(&new);
            // A build does not write to files that there are, but makes new ones.
            fs::hard_link(&from, &new).or_else(|_| fs::copy(&from, &new).map(drop))?;
            fs::rename(new, &to)?;
            Ok(to)
        };
        if let Some(server) = server_of(&dbos) {
            keep(server, SERVER)?;
        }
        let engine = newest_engine(built).map(|engine| keep(engine, "engine"));
        Ok(Self {
            dbos: keep(dbos, "dbos")?,
            engine: engine.transpose()?,
            built: built.into(),
            repository: repository.into(),
        })
    }

    /// For work that needs no program but `dbos`, and no source file.
    pub fn only(dbos: &Path) -> Self {
        Self {
            dbos: dbos.into(),
            engine: None,
            built: PathBuf::new(),
            repository: PathBuf::new(),
        }
    }

    /// The Python that has DuckDB. `make repro` installs one.
    pub fn duckdb(&self) -> PathBuf {
        bench::peers::duckdb::python_or(self.built.join("../clients/duckdb/bin/python"))
    }
}

/// Identifies a `dbos` by its content and that of its server.
pub fn fingerprint(program: &Path) -> anyhow::Result<String> {
    let mut hasher = DefaultHasher::new();
    for file in [program.into()].into_iter().chain(server_of(program)) {
        let content = fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
        hasher.write(&content);
    }
    Ok(format!("{:016x}", hasher.finish()))
}

/// The program `name` in the folder `first`, or else in `PATH`.
pub fn find(name: &str, first: Option<PathBuf>) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = first.into_iter().chain(std::env::split_paths(&path));
    folders
        .map(|folder| folder.join(name))
        .find(|file| file.is_file())
}

/// Cargo writes a benchmark to `build/PACKAGE/HASH/out/NAME-HASH`.
fn newest_engine(built: &Path) -> Option<PathBuf> {
    let entries = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten();
    let units = entries(built.join("build/kernel-db"));
    let files = units.flat_map(|unit| entries(unit.path().join("out")));
    let programs = files.map(|file| file.path()).filter(|path| {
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
        let keep = || Programs::keep(&built.join("dbos"), &built, folder.path(), &out);
        assert!(keep().is_err(), "nothing is built");
        let unit = built.join("build/kernel-db/0123/out");
        fs::create_dir_all(&unit).unwrap();
        fs::write(unit.join("engine-0123.d"), "no program").unwrap();
        let build = |text: &str| {
            for program in [
                built.join("dbos"),
                built.join(SERVER),
                unit.join("engine-0123"),
            ] {
                let new = built.join("new");
                fs::write(&new, text).unwrap();
                fs::rename(new, program).unwrap();
            }
        };
        build("old");
        let programs = keep().unwrap();
        build("new");
        let engine = programs.engine.unwrap();
        let server = server_of(&programs.dbos).unwrap();
        let text =
            || [&programs.dbos, &server, &engine].map(|path| fs::read_to_string(path).unwrap());
        assert_eq!(text(), ["old"; 3]);
        assert!(programs.dbos.ends_with("dbos"));
        keep().unwrap();
        assert_eq!(text(), ["new"; 3], "the next run has what is built");
    }
}
