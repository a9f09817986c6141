//! The resource limits that `sbatch` and `srun` pass from their own process to their tasks.

use std::collections::BTreeMap;
use std::io;
use std::process::Command;

use rustix::process::{Resource, Rlimit, getrlimit};
use serde::{Deserialize, Serialize};

/// By the names that `--propagate` has for them.
const RESOURCES: [(&str, Resource); 10] = [
    ("AS", Resource::As),
    ("CORE", Resource::Core),
    ("CPU", Resource::Cpu),
    ("DATA", Resource::Data),
    ("FSIZE", Resource::Fsize),
    ("MEMLOCK", Resource::Memlock),
    ("NOFILE", Resource::Nofile),
    ("NPROC", Resource::Nproc),
    ("RSS", Resource::Rss),
    ("STACK", Resource::Stack),
];
const UNLIMITED: u64 = u64::MAX;

/// Soft limits, by name.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Limits {
    soft: BTreeMap<String, u64>,
    /// The user has named them, so a worker's lower hard limit fails the task.
    are_required: bool,
}

impl Limits {
    /// The limits of this process that `--propagate` selects: `ALL`, `NONE` or a list of names.
    pub fn propagated(selection: Option<&str>) -> Result<Self, String> {
        let selection = selection.unwrap_or_default().to_uppercase();
        let names = match &*selection {
            "" | "ALL" => RESOURCES.map(|(name, _)| name).into(),
            "NONE" => Vec::new(),
            list => Vec::from_iter(list.split(',')),
        };
        let are_required = !["", "ALL"].contains(&&*selection);
        let mut soft = BTreeMap::new();
        for name in names {
            let limit = match resource_named(name) {
                Some(Resource::Nofile) => dbos_operation::inherited::open_files(),
                Some(resource) => getrlimit(resource),
                None => return Err("expected ALL, NONE or limits, such as STACK,NOFILE".into()),
            };
            soft.insert(name.into(), limit.current.unwrap_or(UNLIMITED));
        }
        Ok(Self { soft, are_required })
    }

    /// Lowers the limit of processor time to `seconds`.
    pub(super) fn bound_processor_time(&mut self, seconds: Option<u64>) {
        let limit = self.soft.entry("CPU".into()).or_insert(UNLIMITED);
        *limit = seconds.unwrap_or(UNLIMITED).min(*limit);
    }

    /// Gives the command those limits that differ from this process's.
    pub fn apply(&self, command: &mut Command) -> io::Result<()> {
        let mut changes = Vec::new();
        for (name, wanted) in &self.soft {
            let Some(resource) = resource_named(name) else {
                continue;
            };
            let present = getrlimit(resource);
            let hard = present.maximum.unwrap_or(UNLIMITED);
            if self.are_required && *wanted > hard {
                return Err(io::Error::other(format!(
                    "cannot propagate the limit {name}: the worker allows at most {hard}"
                )));
            }
            // The present limit of processor time may enforce the job's time limit.
            let most = match resource {
                Resource::Cpu => present.current.unwrap_or(UNLIMITED),
                _ => hard,
            };
            let current = Some(most.min(*wanted)).filter(|limit| *limit != UNLIMITED);
            if current != present.current {
                changes.push((resource, Rlimit { current, ..present }));
            }
        }
        // A command without a pre_exec hook uses posix_spawn, which is faster than fork.
        if !changes.is_empty() {
            super::sys::confine(command, None, changes);
        }
        Ok(())
    }
}

fn resource_named(name: &str) -> Option<Resource> {
    let found = RESOURCES.iter().find(|(known, _)| *known == name);
    found.map(|(_, resource)| *resource)
}
