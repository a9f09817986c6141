//! Variables that pass between a submitter and a worker: launch options, and those of Slurm.
//!
//! The launch options are entries of a specification's `env`, so that every version of the
//! scheduler's SQL accepts them. A worker removes them before it starts the task.

use serde::Deserialize;

/// The file to read standard input from. Its name may have the placeholders of an output file.
pub const INPUT: &str = "DBOS_TASK_INPUT";
/// [`APPEND`] or [`TRUNCATE`]. Without it, only a task's first attempt empties its output files.
pub const OPEN_MODE: &str = "DBOS_TASK_OPEN_MODE";
pub const APPEND: &str = "append";
pub const TRUNCATE: &str = "truncate";
/// `stdout` or `stderr`: the stream that [`OPEN_MODE`] does not cover, because no other task of the
/// array shares its file.
pub const OWN_OUTPUT: &str = "DBOS_TASK_OWN_OUTPUT";
/// [`IN_PLACE`] or [`LATIN1`]. Without it, the specification's `script` runs as UTF-8.
pub const SCRIPT: &str = "DBOS_TASK_SCRIPT";
/// The command names a script in the task's directory. `script` runs only if that file is missing.
pub const IN_PLACE: &str = "in-place";
/// Each character of `script` stands for one byte.
pub const LATIN1: &str = "latin1";

/// A job whose `env` has this variable gets all of [`SLURM_NAMES`] that apply.
pub const SLURM_SUBMIT_DIR: &str = "SLURM_SUBMIT_DIR";

/// The variables of Slurm that a worker sets.
pub const SLURM_NAMES: [&str; 16] = [
    "SLURM_ARRAY_JOB_ID",
    "SLURM_ARRAY_TASK_ID",
    "SLURM_JOB_ID",
    "SLURM_JOBID",
    "SLURM_JOB_NAME",
    "SLURM_CPUS_ON_NODE",
    "SLURM_JOB_CPUS_PER_NODE",
    "SLURM_JOB_NUM_NODES",
    "SLURM_NNODES",
    "SLURM_JOB_NODELIST",
    "SLURM_NODELIST",
    "SLURMD_NODENAME",
    "SLURM_NODEID",
    "SLURM_LOCALID",
    "SLURM_PROCID",
    "SLURM_RESTART_COUNT",
];

/// The file in which the steps of an allocation count themselves, and lock their processors.
pub const STEPS_FILE: &str = "DBOS_TASK_STEPS";
/// The types of resources that a job has asked for, such as `gpu=h100`, with commas between them.
pub const RESOURCE_TYPES: &str = "SLURM_JOB_GRES_TYPES";
/// The secret that lets a process start steps on the other members of its gang.
pub const GANG_KEY: &str = "DBOS_GANG_KEY";
/// The names of the workers behind the nodes of `SLURM_JOB_NODELIST`, in the same order.
pub const GANG_WORKERS: &str = "DBOS_GANG_WORKERS";
/// What a gang's member gets for PyTorch and for MPI.
pub const PARALLEL_NAMES: [&str; 13] = [
    "RANK",
    "NODE_RANK",
    "PET_NODE_RANK",
    "WORLD_SIZE",
    "PET_NNODES",
    "LOCAL_RANK",
    "LOCAL_WORLD_SIZE",
    "MASTER_ADDR",
    "PET_MASTER_ADDR",
    "MASTER_PORT",
    "PET_MASTER_PORT",
    "PMI_PORT",
    "PMI_ID",
];

/// MPI launchers that find Slurm's variables would start their processes with `srun`.
pub(super) const MPI_WITHOUT_SLURM: [(&str, &str); 6] = [
    ("HYDRA_LAUNCHER", "fork"),
    ("I_MPI_HYDRA_BOOTSTRAP", "fork"),
    ("OMPI_MCA_ras", "^slurm"),
    ("OMPI_MCA_plm", "^slurm"),
    ("PRTE_MCA_ras", "^slurm"),
    ("PRTE_MCA_plm", "^slurm"),
];

/// Without Slurm, Open MPI 4 and 5 would take every core of the machine as a slot.
pub(super) const MPI_SLOTS: [&str; 2] = [
    "OMPI_MCA_orte_set_default_slots",
    "PRTE_MCA_prte_set_default_slots",
];
/// With these, `mpirun -n` may exceed the slots, and the slots may be hardware threads.
pub(super) const MPI_OVERSUBSCRIBE: [(&str, &str); 2] = [
    ("OMPI_MCA_rmaps_base_oversubscribe", "1"),
    ("PRTE_MCA_rmaps_default_mapping_policy", ":oversubscribe"),
];

/// The defaults for MPI launchers in a job of one node with so many of Slurm's tasks.
pub(super) fn mpi_defaults(tasks: &str) -> Vec<(&'static str, String)> {
    let fixed = MPI_WITHOUT_SLURM.into_iter().chain(MPI_OVERSUBSCRIBE);
    let all = fixed.chain(MPI_SLOTS.map(|name| (name, tasks)));
    all.map(|(name, value)| (name, value.to_owned())).collect()
}

/// The ids that the scheduler has stored for a job and its task, because the computed ones are too
/// large.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub(super) struct StoredIds {
    pub job: Option<i64>,
    pub task: Option<i64>,
}

/// What Slurm's variables say about an attempt.
pub(super) struct SlurmTask<'a> {
    pub job_id: i64,
    pub stored_ids: StoredIds,
    pub job_name: &'a str,
    pub worker_name: &'a str,
    pub array_index: Option<i64>,
    /// The rank in a gang, and otherwise 0.
    pub rank: i64,
    pub attempt: i32,
    pub cpus: i32,
}

impl SlurmTask<'_> {
    /// Every task of an array gets these.
    pub fn array_variables(&self) -> Vec<(&'static str, String)> {
        let Some(index) = self.array_index else {
            return Vec::new();
        };
        vec![
            ("SLURM_ARRAY_JOB_ID", self.id_of_job().to_string()),
            ("SLURM_ARRAY_TASK_ID", index.to_string()),
        ]
    }

    fn id_of_job(&self) -> i64 {
        let is_large = u32::try_from(self.job_id).is_err();
        let stored = self.stored_ids.job.filter(|_| is_large);
        stored.unwrap_or(self.job_id)
    }

    /// In Slurm each task of an array has a job id of its own, which programs read as a number.
    pub fn id(&self) -> String {
        match (self.array_index, self.stored_ids.task) {
            (None, _) => self.id_of_job().to_string(),
            (_, Some(stored)) => stored.to_string(),
            (Some(index @ ..10_000_000), _) => format!("{}{index:07}", self.job_id),
            (Some(index), _) => format!("{}{index:016}", self.job_id),
        }
    }

    pub fn variables(&self) -> Vec<(&'static str, String)> {
        let id = self.id();
        let host = host_name();
        let mut variables = vec![
            ("SLURM_JOB_ID", id.clone()),
            ("SLURM_JOBID", id),
            ("SLURM_JOB_NAME", self.job_name.into()),
            ("SLURM_CPUS_ON_NODE", self.cpus.to_string()),
            ("SLURM_JOB_CPUS_PER_NODE", self.cpus.to_string()),
            ("SLURM_JOB_NUM_NODES", "1".into()),
            ("SLURM_NNODES", "1".into()),
            ("SLURM_JOB_NODELIST", host.clone()),
            ("SLURM_NODELIST", host.clone()),
            ("SLURMD_NODENAME", host),
            (GANG_WORKERS, self.worker_name.replace(',', "_")),
            ("SLURM_NODEID", "0".into()),
            ("SLURM_LOCALID", "0".into()),
            ("SLURM_PROCID", self.rank.to_string()),
        ];
        if self.attempt > 1 {
            variables.push(("SLURM_RESTART_COUNT", (self.attempt - 1).to_string()));
        }
        variables
    }
}

/// True if the name of an output file has a placeholder that differs between the tasks of a job.
pub fn names_task(pattern: &str) -> bool {
    pattern.replace("%%", "").split('%').skip(1).any(|rest| {
        let letter = rest.trim_start_matches(|c: char| c.is_ascii_digit());
        letter.starts_with(['a', 'j', 'J'])
    })
}

pub fn host_name() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname");
    host.unwrap_or_default().trim().into()
}
