//! Lists the files of `web/` and `sql/` as tables that embed them in the binary.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for folder in ["web", "sql"] {
        println!("cargo::rerun-if-changed={folder}");
        let mut table = String::from("&[\n");
        for path in files(Path::new(folder))? {
            let name = path.strip_prefix(folder)?;
            let source = format!("concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/\", {path:?})");
            writeln!(table, "({name:?}, include_str!({source})),")?;
        }
        let output = Path::new(&env::var("OUT_DIR")?).join(format!("{folder}.rs"));
        fs::write(output, table + "]")?;
    }
    Ok(())
}

/// The files to embed, in order. Editors' backups and type declarations are left out.
fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let extension = path.extension().and_then(|extension| extension.to_str());
        if path.is_dir() {
            found.extend(files(&path)?);
        } else if path.is_file()
            && matches!(
                extension,
                Some("html" | "css" | "js" | "svg" | "txt" | "sql")
            )
        {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}
