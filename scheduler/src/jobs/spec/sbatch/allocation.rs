//! A Slurm job's processors, memory and variables, which follow from its final options.

use std::collections::{BTreeMap, BTreeSet};

use super::values;
use crate::jobs::spec::{Environment, JobSpec};
use crate::jobs::variables::{RESOURCE_TYPES, SLURM_NAMES, SLURM_SUBMIT_DIR};

/// The prefixes of the variables that [`Allocation::complete`] sets, or that follow from those.
const SUBMISSION_VARIABLES: [&str; 16] = [
    "SLURM_OPEN_MODE",
    "SLURM_OVERCOMMIT",
    "SLURM_STEP",
    "SLURM_JOB_",
    "SLURM_GTIDS",
    "SLURM_GPUS_PER_TASK",
    "SLURM_SUBMIT_",
    "SLURM_ARRAY_TASK_",
    "SLURM_NTASKS",
    "SLURM_NPROCS",
    "SLURM_TASKS_PER_NODE",
    "SLURM_CPUS_PER_TASK",
    "SLURM_MEM_PER_",
    "SLURM_GPUS_ON_NODE",
    "OMPI_MCA_orte_set_default_slots",
    "PRTE_MCA_prte_set_default_slots",
];

/// What the directives say that is not a key of the specification.
#[derive(Debug, Default)]
pub struct Allocation {
    tasks: Option<u64>,
    tasks_per_node: Option<u64>,
    tasks_per_gpu: Option<u64>,
    cpus_per_task: Option<u64>,
    cpus_per_gpu: Option<u64>,
    gpus_per_task: Option<u64>,
    memory_per_cpu: Option<u64>,
    memory_per_gpu: Option<u64>,
    /// The labels for the types of resources, by option.
    types: BTreeMap<String, Vec<String>>,
}

fn product(a: Option<u64>, b: Option<u64>) -> Option<u64> {
    Some(a?.saturating_mul(b?))
}

impl Allocation {
    /// Returns false for an option that is not one of these.
    pub(super) fn apply(&mut self, option: &str, value: &str) -> Result<bool, String> {
        let (field, number) = match option {
            "ntasks" => (&mut self.tasks, values::count(value)),
            "ntasks-per-node" => (&mut self.tasks_per_node, values::count(value)),
            "ntasks-per-gpu" => (&mut self.tasks_per_gpu, values::count(value)),
            "cpus-per-task" => (&mut self.cpus_per_task, values::count(value)),
            "cpus-per-gpu" => (&mut self.cpus_per_gpu, values::count(value)),
            "gpus-per-task" => (&mut self.gpus_per_task, values::gpus(value)),
            "mem-per-cpu" => (&mut self.memory_per_cpu, values::memory(value)),
            "mem-per-gpu" => (&mut self.memory_per_gpu, values::memory(value)),
            _ => return Ok(false),
        };
        *field = Some(number?);
        Ok(true)
    }

    /// Notes the types of resources that an option names, such as the model of a GPU.
    pub(super) fn require_types(&mut self, option: &str, value: &str) -> Result<(), String> {
        self.types
            .insert(option.into(), values::types(option, value)?);
        Ok(())
    }

    /// The processors of one task, and the number of tasks on each node if an option gives it.
    pub(super) fn per_node(&self) -> (u64, Option<u64>) {
        (self.cpus_per_task.unwrap_or(1), self.tasks_per_node)
    }

    /// Adds the totals and Slurm's variables to a specification that has the command line's
    /// options. With `keeps_memory`, the specification's memory overrides the directives.
    pub fn complete(&self, spec: &mut JobSpec, keeps_memory: bool) {
        let types = BTreeSet::from_iter(self.types.values().flatten().cloned());
        if !types.is_empty() {
            let types = Vec::from_iter(types);
            spec.task.set_variable(RESOURCE_TYPES, types.join(","));
            spec.task.constraints.get_or_insert_default().extend(types);
        }
        let given_cpus = spec.task.cpus;
        let given_gpus = spec.task.resources.get("gpu").copied();
        let tasks = self.tasks.or(self.tasks_per_node);
        let tasks = tasks.or(product(self.tasks_per_gpu, given_gpus));
        let gpus = given_gpus.or(product(self.gpus_per_task, tasks.or(Some(1))));
        // The script runs once, so it gets the processors of all its Slurm tasks.
        let cpus = given_cpus
            .or(product(self.cpus_per_task, tasks.or(Some(1))))
            .or(product(self.cpus_per_gpu, gpus))
            .or(tasks);
        spec.task.cpus = cpus;
        let resources = &mut spec.task.resources;
        resources.extend(gpus.map(|n| ("gpu".to_owned(), n)));
        let cpus = cpus.unwrap_or(1).max(1);
        let memory_per_cpu = self.memory_per_cpu.filter(|_| !keeps_memory);
        if !keeps_memory {
            let memory = product(memory_per_cpu, Some(cpus));
            let memory = memory.or(product(self.memory_per_gpu, gpus));
            spec.task.memory = memory.or(spec.task.memory);
        }
        let tasks = tasks.map(|tasks| tasks.clamp(1, cpus));
        let cpus_per_task = given_cpus
            .or(self.cpus_per_task)
            .map(|_| cpus / tasks.unwrap_or(1));
        let mebibytes = |bytes: Option<u64>| bytes.filter(|n| *n > 0).map(|n| n.div_ceil(1 << 20));
        let numbers = [
            ("SLURM_NTASKS", tasks),
            ("SLURM_NPROCS", tasks),
            ("SLURM_NTASKS_PER_NODE", self.tasks_per_node.and(tasks)),
            ("SLURM_TASKS_PER_NODE", tasks.or(Some(1))),
            ("SLURM_CPUS_PER_TASK", cpus_per_task),
            ("SLURM_MEM_PER_CPU", mebibytes(memory_per_cpu)),
            ("SLURM_MEM_PER_NODE", mebibytes(spec.task.memory)),
            ("SLURM_GPUS_ON_NODE", gpus),
        ];
        for (name, number) in numbers.into_iter().chain(array_variables(spec)) {
            if let Some(number) = number {
                spec.task.default_variable(name, number);
            }
        }
        let here = std::env::current_dir().unwrap_or_default();
        spec.task.default_variable(SLURM_SUBMIT_DIR, here.display());
        let system = rustix::system::uname();
        spec.task
            .default_variable("SLURM_SUBMIT_HOST", system.nodename().to_string_lossy());
    }
}

fn array_variables(spec: &JobSpec) -> [(&'static str, Option<u64>); 4] {
    let ranges = spec.array.as_ref().map_or(&[][..], |array| &array.ranges);
    let counts = ranges
        .iter()
        .map(|[first, last, stride]| (last - first) / stride + 1);
    let step = match ranges[..] {
        [] => None,
        [[.., stride]] => Some(stride),
        _ => Some(1),
    };
    [
        ("SLURM_ARRAY_TASK_MIN", ranges.first().map(|range| range[0])),
        ("SLURM_ARRAY_TASK_MAX", ranges.last().map(|range| range[1])),
        ("SLURM_ARRAY_TASK_COUNT", counts.reduce(|a, b| a + b)),
        ("SLURM_ARRAY_TASK_STEP", step),
    ]
}

/// True for a variable by which a Slurm script learns about its own job.
pub fn is_slurm_variable(name: &str) -> bool {
    SLURM_NAMES.contains(&name) || SUBMISSION_VARIABLES.iter().any(|own| name.starts_with(own))
}

/// Slurm's variables that the script reads without a default, and that the job will not have.
pub fn unset_variables<'a>(script: &'a str, spec: &JobSpec) -> BTreeSet<&'a str> {
    let is_set = |name: &str| {
        let is_inherited =
            matches!(&spec.environment, Environment::Given(all) if all.contains_key(name));
        let applies = spec.array.is_some() || !name.starts_with("SLURM_ARRAY_");
        spec.task.env.contains_key(name) || is_inherited || applies && SLURM_NAMES.contains(&name)
    };
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let (mut read, mut assigned) = (BTreeSet::new(), BTreeSet::new());
    for line in script
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'))
    {
        for (at, _) in line.match_indices("SLURM_") {
            let (before, rest) = line.split_at(at);
            let (name, after) = rest.split_at(rest.find(|c| !is_name(c)).unwrap_or(rest.len()));
            let has_default = before.ends_with("${")
                && after.trim_start_matches(':').starts_with(['-', '=', '+']);
            if !before.ends_with(['$', '{']) && after.starts_with('=') {
                assigned.insert(name);
            } else if before.ends_with(['$', '{', '(', '"', '\'']) && !has_default {
                read.insert(name);
            }
        }
    }
    read.retain(|name| *name != "SLURM_" && !assigned.contains(name) && !is_set(name));
    read
}
