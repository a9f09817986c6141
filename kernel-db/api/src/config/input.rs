//! Text and paths as users write them in configuration files.

use std::path::{Path, PathBuf};

use kernel_base::error::Result;

use super::{NodeConfig, invalid};

impl NodeConfig {
    /// The text of a TOML file. The error names the first line that is not UTF-8.
    pub fn decode(bytes: Vec<u8>) -> Result<String> {
        let hint = "save the file with the encoding UTF-8";
        if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") {
            return Err(
                invalid("the file is encoded as UTF-16, but TOML must be UTF-8").hint(hint),
            );
        }
        String::from_utf8(bytes).map_err(|error| {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = valid.split(|byte| *byte == b'\n').count();
            invalid(format!("line {line} is not valid UTF-8")).hint(hint)
        })
    }

    /// Resolves the value `path` of `setting` against the directory `base`, and expands `~`.
    ///
    /// `~user` and `$VARIABLE` are refused. A path that exists as written is always taken
    /// literally, because a node may have its data there.
    pub fn resolve_path(setting: &str, base: &Path, path: &Path) -> Result<PathBuf> {
        let home = std::env::var_os("HOME").filter(|home| !home.is_empty());
        resolve(setting, base, path, home.map(PathBuf::from))
    }
}

fn resolve(setting: &str, base: &Path, path: &Path, home: Option<PathBuf>) -> Result<PathBuf> {
    let literal = base.join(path);
    if !path.to_string_lossy().starts_with(['~', '$']) || literal.exists() {
        return Ok(literal);
    }
    let cause = match (path.strip_prefix("~"), home) {
        (Ok(rest), Some(home)) => return Ok(home.join(rest)),
        (Ok(_), None) => "HOME is not set",
        (Err(_), _) => "only `~/` is expanded, not variables or `~user`",
    };
    Err(invalid(format!("{setting} = {path:?}: {cause}"))
        .hint("write the full path, or start it with ./ to use the name as it is"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tilde_is_the_home_directory_unless_the_path_exists_as_written() {
        let base = tempfile::tempdir().unwrap();
        let base = base.path();
        let resolved = |path: &str| resolve("data_dir", base, path.as_ref(), Some("/ann".into()));
        assert_eq!(resolved("~/dbos").unwrap(), Path::new("/ann/dbos"));
        assert_eq!(resolved("data/~").unwrap(), base.join("data/~"));
        assert_eq!(resolved("./~bob").unwrap(), base.join("~bob"));
        for path in ["~bob/dbos", "$HOME/dbos", "${HOME}/dbos"] {
            let error = resolved(path).unwrap_err();
            assert!(error.message().contains(path), "{error}");
        }
        resolve("data_dir", base, "~/dbos".as_ref(), None).unwrap_err();
        std::fs::create_dir_all(base.join("~/dbos")).unwrap();
        assert_eq!(resolved("~/dbos").unwrap(), base.join("~/dbos"));
    }

    #[test]
    fn windows_files_are_read_or_refused_with_the_cause() {
        let text = NodeConfig::decode("\u{feff}tick_ms = 70\r\n".into()).unwrap();
        assert_eq!(NodeConfig::from_toml(&text).unwrap().tick_ms, 70);
        let cause = |bytes: &[u8]| NodeConfig::decode(bytes.into()).unwrap_err().to_string();
        assert!(cause(b"\xff\xfea\0").contains("UTF-16"));
        assert!(cause(b"tick_ms = 70\n# caf\xe9\n").contains("line 2"));
    }
}
