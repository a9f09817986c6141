//! Translates the call of `mount.fuse3` for a line of /etc/fstab into `dbos fs mount`.
//!
//! ```text
//! dbfs /mnt/home fuse.dbos tree=alice,allow_other,_netdev 0 0
//! ```

use std::ffi::OsString;

use dbos_operation::{Failure, Result};

/// The options with a value, and their flags.
const VALUES: [(&str, &str); 6] = [
    ("cluster", "--name"),
    ("target", "--target"),
    ("tree", "--user"),
    ("subdirectory", "--subdirectory"),
    ("as_of", "--as-of"),
    ("log", "--log"),
];
/// `mount` interprets these itself, or they describe what every mount does. `mount.fuse3` adds `dev`
/// and `suid` to every call.
const IGNORED: [&str; 11] = [
    "rw", "dev", "nodev", "suid", "nosuid", "exec", "noatime", "auto", "noauto", "nofail",
    "_netdev",
];

/// The arguments of `dbos fs mount`, if `args` are `PROGRAM dbfs DIRECTORY -o OPTIONS`.
pub fn translate(args: &[OsString]) -> Option<Result<Vec<OsString>>> {
    let [program, source, directory, flag, options] = args else {
        return None;
    };
    (source == "dbfs" && flag == "-o").then(|| {
        let mut all = vec![program.clone()];
        all.extend(["fs", "mount", "--background"].map(OsString::from));
        for option in options.to_string_lossy().split(',') {
            all.extend(flag_of(option)?.map(OsString::from));
        }
        all.extend(["--".into(), directory.clone()]);
        Ok(all)
    })
}

fn flag_of(option: &str) -> Result<Option<String>> {
    let with_value = option.split_once('=').and_then(|(name, value)| {
        let (_, flag) = VALUES.iter().find(|(known, _)| *known == name)?;
        Some(format!("{flag}={value}"))
    });
    match option {
        "ro" => Ok(Some("--read-only".into())),
        "allow_other" => Ok(Some("--allow-other".into())),
        "write_back" => Ok(Some("--write-back".into())),
        _ if with_value.is_some() => Ok(with_value),
        _ if IGNORED.contains(&option) || option.starts_with("x-") => Ok(None),
        _ => {
            let name = option.split('=').next().unwrap_or_default();
            Err(Failure::usage(format!("unknown mount option {name:?}")).hint(
                "the options are ro, allow_other, write_back, cluster=, target=, tree=, subdirectory=, as_of= and log=",
            ))
        }
    }
}
