//! Slurm's `#SBATCH` directives in a script.
//!
//! A directive is honoured or refused. Only one that cannot change the job's result is ignored.

mod allocation;
mod command_line;
pub mod hostlist;
mod job;
mod options;
mod pbs;
pub mod values;

use std::path::Path;

use super::submission::with_user;
use super::{JobSpec, Recipients, TaskSignal};
use crate::jobs::variables::{APPEND, INPUT, OPEN_MODE, TRUNCATE};
pub(super) use allocation::{Allocation, is_slurm_variable, unset_variables};
pub use command_line::{Options, Syntax};
pub use job::{BatchScript, MALFORMED, Partition, SBATCH, SRUN, job_of, unix_user};
use options::Word;

const PREFIX: &str = "#SBATCH";
/// These affect only speed, accounting and messages.
const HARMLESS: &str = "account acctg-freq contiguous cores-per-socket cpu-bind cpu-freq extra \
    extra-node-info get-user-env gpu-bind gpu-freq gres-flags hint mail-type mail-user mem-bind network \
    ntasks-per-core ntasks-per-socket oversubscribe prefer profile qos sockets-per-node spread-job \
    switches threads-per-core time-min tmp tres-bind use-min-nodes verbose wait-all-nodes wckey";
/// These change nothing for a script that runs once, on one worker.
const WITHOUT_EFFECT: &str = "distribution ignore-pbs no-kill parsable quiet";

fn is_listed(list: &str, option: &str) -> bool {
    list.split(' ').any(|name| name == option)
}

/// The lines before the first command.
fn header(script: &str) -> impl Iterator<Item = &str> {
    let is_comment = |line: &&str| line.trim().is_empty() || line.trim_start().starts_with('#');
    script.lines().take_while(is_comment)
}

/// True if the script has a directive that takes effect.
pub fn has_directives(script: &str) -> bool {
    header(script).any(|line| line.starts_with(PREFIX))
}

/// True if the script was written for Slurm.
pub fn expects_slurm(script: &str) -> bool {
    script.contains(PREFIX) || script.contains("SLURM_")
}

/// An error and a warning have the number of their line.
pub(super) fn parse(
    script: &str,
    cwd: &Path,
    warn: impl Fn(usize, &str),
) -> Result<(JobSpec, Allocation), (usize, String)> {
    let (mut spec, mut allocation) = (JobSpec::default(), Allocation::default());
    let header_lines = header(script).count();
    for (number, line) in (1..).zip(script.lines()) {
        let warn = |text: &str| warn(number, text);
        let Some(rest) = line.trim_start().strip_prefix(PREFIX) else {
            continue;
        };
        if number > header_lines {
            warn("#SBATCH after the first command is ignored, as in Slurm");
            continue;
        } else if !line.starts_with(PREFIX) {
            warn("an indented #SBATCH is ignored, as in Slurm");
            continue;
        }
        for word in options::split(rest).map_err(|problem| (number, problem))? {
            match word {
                Word::Option(directive) => {
                    let (name, value) = (directive.name.as_str(), directive.value.as_str());
                    let refuse = |problem: &str| (number, format!("{directive}: {problem}"));
                    let applied = apply(&mut spec, &mut allocation, (name, value), cwd);
                    if applied.map_err(|problem| refuse(&problem))?
                        || is_listed(WITHOUT_EFFECT, name)
                    {
                        continue;
                    } else if !is_listed(HARMLESS, name) {
                        return Err(refuse(refusal(name)));
                    }
                    let spelling = &directive.spelling;
                    warn(&format!("#SBATCH {spelling} is not supported; ignored"));
                }
                Word::Stray(word) => {
                    let problem =
                        "is neither an option nor its value; a value with spaces needs quotes";
                    return Err((number, format!("\"{word}\" {problem}")));
                }
            }
        }
    }
    if spec.task.stderr.is_none() {
        spec.task.stderr.clone_from(&spec.task.stdout);
    }
    Ok((spec, allocation))
}

/// Returns false for an option that it does not honour with this value.
fn apply(
    spec: &mut JobSpec,
    allocation: &mut Allocation,
    (option, value): (&str, &str),
    cwd: &Path,
) -> Result<bool, String> {
    allocation.require_types(option, value)?;
    match option {
        "job-name" | "output" | "error" | "input" | "chdir" if value.is_empty() => {
            return Err("expected a value".into());
        }
        "job-name" => spec.name = Some(value.into()),
        "output" => spec.task.stdout = Some(with_user(value)),
        "error" => spec.task.stderr = Some(with_user(value)),
        "input" => spec.task.set_variable(INPUT, with_user(value)),
        "open-mode" => match value.chars().next() {
            Some('a' | 'A') => spec.task.set_variable(OPEN_MODE, APPEND),
            Some('t' | 'T') => spec.task.set_variable(OPEN_MODE, TRUNCATE),
            _ => return Err("expected append or truncate".into()),
        },
        "chdir" => spec.task.name_directory(cwd.join(value).to_string_lossy()),
        "array" => spec.array = Some(value.trim_matches(['[', ']']).parse()?),
        "begin" => spec.at = Some(values::begin(value)?),
        "time" => spec.task.time_limit = values::time_limit(value)?,
        "mem" => spec.task.memory = Some(values::memory(value)?),
        "nodes" if value == "1" || value.starts_with("1-") => {}
        "gpus" | "gpus-per-node" => {
            let gpus = values::gpus(value)?;
            spec.task.resources.insert("gpu".into(), gpus);
        }
        "gres" => spec.task.resources.extend(values::resources(value)?),
        "constraint" if !value.contains(['|', '[', '*', '(']) => {
            let labels = value.split_terminator(['&', ',']);
            spec.task.constraints = Some(labels.map(Into::into).collect());
        }
        "comment" => spec.controls.comment = Some(value.into()),
        "signal" => {
            let (flags, rest) = value.split_once(':').unwrap_or(("", value));
            let to = if flags.contains(['B', 'b']) {
                Recipients::First
            } else {
                Recipients::Steps
            };
            spec.controls.signal = Some(TaskSignal {
                to,
                ..TaskSignal::warning(rest)?
            });
        }
        "kill-on-invalid-dep" if value == "yes" => {}
        "clusters" if ["dbos", "all"].contains(&value) => {}
        // Ignoring a dependency would run the job too early.
        "dependency" => values::dependencies(spec, value, &|id| Some((id, None)))?,
        "hold" => spec.controls.hold = true,
        "priority" => spec.priority = Some(values::count(value)?.cast_signed()),
        "nice" => spec.priority = Some(-values::nice(value)?),
        "requeue" | "no-requeue" => spec.task.requeue = Some(option == "requeue"),
        "export" => values::export(spec, value)?,
        _ => return allocation.apply(option, value),
    }
    Ok(true)
}

/// Why `dbos job submit` refuses an option, and what to do instead.
fn refusal(option: &str) -> &'static str {
    match option {
        "nodes" => {
            "this command runs a script on one worker; use `sbatch`, or remove this and pass --gang"
        }
        "partition" => {
            "this command takes no partition; use `sbatch`, or remove this and pass --pool"
        }
        "exclude" | "exclusive" | "mincpus" | "nodelist" | "overcommit" | "propagate" => {
            "only `sbatch` honours this; `dbos slurm env` provides that command"
        }
        "test-only" | "help" | "usage" | "version" => {
            "Slurm runs no job with this option; remove it to run the job"
        }
        "deadline" => "the job could start after its deadline; remove this, or use --time",
        "wait" => {
            "submission does not wait; remove this, and wait with `dbos run` or `dbos job wait`"
        }
        "wrap" => "put the command into the script instead",
        "export-file" => "give the variables with --export=ALL,NAME=VALUE instead",
        "uid" | "gid" => {
            "a job cannot choose its Unix user; remove this, and see `dbos job run-as`"
        }
        "hetjob" | "packjob" => "a job has one set of needs; use a graph (--file) for several",
        _ if is_listed(options::VALUED, option) || is_listed(options::FLAGS, option) => {
            "this scheduler cannot honour it; remove it to run the job"
        }
        _ => "sbatch has no such option",
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use serde_json::json;

    use super::*;

    #[test]
    fn common_directives_are_honoured_and_others_are_reported() {
        let script = "#!/bin/bash\n#SBATCH -J 'my job' --time=90 # a comment\n\n\
            #SBATCH -c2 --ntasks 2 --mem-per-cpu=100\n#SBATCH --gres=gpu:a100:2 -o out-%j.txt\n\
            #SBATCH --mail-type=END\n##SBATCH --mem=9G\n#SBATCH -a 1-9%3 -d afterok:4:5\n\
            echo hi\n#SBATCH --mem=1G\n";
        let warned = RefCell::new(Vec::new());
        let parsed = parse(script, Path::new("/"), |line, _| {
            warned.borrow_mut().push(line)
        });
        let (mut spec, allocation) = parsed.unwrap();
        allocation.complete(&mut spec, false);
        let env = std::mem::take(&mut spec.task.env);
        assert_eq!(env["SLURM_NTASKS"], "2");
        assert_eq!(env["SLURM_CPUS_PER_TASK"], "2");
        let expected = json!({
            "name": "my job", "time_limit_s": 5400.0, "cpus": 4, "memory": 400 << 20,
            "constraints": ["gpu=a100"], "resources": {"gpu": 2}, "stdout": "out-%j.txt", "stderr": "out-%j.txt",
            "array": [[1, 9, 1]], "throttle": 3, "after": [4, 5],
        });
        assert_eq!(spec.to_json(), expected);
        assert_eq!(warned.into_inner(), [6, 10]);
    }

    #[test]
    fn a_bad_value_is_an_error_with_its_line() {
        for directive in [
            "--mem=lots",
            "-t soon",
            "-d afterok:3_x",
            "-J 'open",
            "--arry=1-3",
            "-N 4",
            "-p gpu",
            "-Z",
            "-C 'a|b'",
            "--licenses=a",
            "--exclusive",
            "-J my job",
            "--gres=gpu:a:1,gpu:b:1",
        ] {
            let script = format!("#!/bin/sh\n#SBATCH {directive}\n");
            let (line, _) = parse(&script, Path::new("/"), |_, _| {}).unwrap_err();
            assert_eq!(line, 2, "{directive}");
        }
    }
}
