//! Runs the files in `transcripts/`. A line after `$ ` is a command of one shell, and the next lines are
//! its whole output, where `*` stands for any text. `[N]` is an exit code other than 0.

use std::fs;
use std::path::Path;

use super::Site;

fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == text;
    };
    let Some(text) = text.strip_prefix(first) else {
        return false;
    };
    (0..=text.len())
        .filter_map(|at| text.get(at..))
        .any(|end| matches(rest, end))
}

/// Each sandboxed task warns of the directory and the environments that it has only inherited. They
/// depend on the machine, so only a step that expects such a warning sees them. No step sees the
/// version at the end of a diff.
fn without_incidentals(expected: &str, found: &str) -> String {
    let is_warning = |line: &&str| line.contains("the sandbox lacks") && line.contains(", so ");
    let shows_them = expected.contains("the sandbox lacks");
    let lines = found.split_inclusive('\n');
    lines
        .filter(|line| shows_them || !is_warning(line))
        .filter(|line| {
            line.strip_prefix("version ")
                .is_none_or(|rest| rest.trim_end().len() != 32)
        })
        .collect()
}

impl Site {
    /// A cluster with all services and workers.
    pub(super) fn up(flags: &str) -> Self {
        let site = Self::empty();
        site.ok(&format!("up --no-dashboard {flags}"));
        site
    }

    pub(super) fn play(&self, name: &str) {
        self.play_with(name, "prelude.sh", "bash");
    }

    /// `shell` runs the script. `$HERE` is the folder of the transcripts, and `$BUILT` that of the build.
    pub(super) fn play_with(&self, name: &str, prelude: &str, shell: &str) {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/commands/jobs/transcripts");
        let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap();
        let (mut script, mut steps) = (read(prelude), Vec::<(String, String)>::new());
        for line in read(&format!("{name}.txt"))
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with("# "))
        {
            if let Some(command) = line.strip_prefix("$ ") {
                script += &format!("{{ {command}\n}} || echo \"[$?]\"; printf '\\1'\n");
                steps.push((command.into(), String::new()));
            } else {
                steps.last_mut().unwrap().1 += &format!("{line}\n");
            }
        }
        self.write("../transcript.sh", &script);
        let (here, built) = (
            folder.display(),
            env!("CARGO_TARGET_TMPDIR").trim_end_matches("/tmp"),
        );
        let line = format!("export HERE='{here}' BUILT='{built}'; {shell} ../transcript.sh");
        let (printed, mut wrong) = (self.sh(&line), String::new());
        assert_eq!(printed.matches('\u{1}').count(), steps.len(), "{printed}");
        for ((command, expected), found) in steps.iter().zip(printed.split('\u{1}')) {
            let found = without_incidentals(expected, found);
            if !matches(expected.trim_end(), found.trim_end()) {
                wrong += &format!("\n$ {command}\n{found}-- expected:\n{expected}");
            }
        }
        assert!(wrong.is_empty(), "{name}:{wrong}");
    }
}
