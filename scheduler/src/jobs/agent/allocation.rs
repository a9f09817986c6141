//! What a task needs to run [steps](crate::steps): Slurm's commands, the list of nodes, and on the
//! members of a gang that run no command of their own, the step server.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use super::attempt::Context;
use super::gang::{Member, machines};
use super::order::{Launch, Order};
use crate::jobs::slurm;
use crate::jobs::spec::Steps;
use crate::jobs::variables::{
    GANG_KEY, GANG_WORKERS, MPI_OVERSUBSCRIBE, MPI_SLOTS, MPI_WITHOUT_SLURM, STEPS_FILE,
};
use crate::runner::{PROGRAMS, Recipients, ScriptMode, Start};
use crate::steps::pmix::WITHOUT_SHARED_MEMORY;

pub struct Allocation {
    steps: Option<Steps>,
    key: Option<String>,
    workers: Option<String>,
    is_sandboxed: bool,
    /// The first step creates it.
    steps_file: Option<PathBuf>,
}

impl Allocation {
    pub fn of(context: &Context, order: &mut Order, launch: &Launch, is_sandboxed: bool) -> Self {
        let is_slurm = launch.controls.slurm.is_some();
        let computed = slurm::job_id(context.jobs.pool(), order.id.job_id);
        order.stored_ids = launch.stored_ids;
        order.slurm_id = is_slurm.then(|| launch.stored_ids.job.unwrap_or(computed));
        order.worker_name.clone_from(&context.worker_name);
        Self {
            steps: launch.controls.steps,
            key: launch.gang_key.clone(),
            workers: launch.gang_workers.clone(),
            is_sandboxed,
            steps_file: None,
        }
    }

    /// Completes `start`. Returns the member of an ordinary gang.
    pub async fn enter(
        &mut self,
        context: &Context,
        order: &Order,
        start: &mut Start,
    ) -> io::Result<Option<Member>> {
        start.has_ranks = self.key.is_some() || start.variables.contains_key("SLURM_JOB_ID");
        if let Some(ids) = order.slurm_id.zip(order.slurm_task_id()) {
            self.add_variables(order, ids, start);
            if !self.is_sandboxed {
                add_commands(context, start)?;
            }
        }
        let Some(key) = self.key.take() else {
            return Ok(None);
        };
        let Some(steps) = self.steps else {
            return Member::join(context, order, key, self.is_sandboxed, start)
                .await
                .map(Some);
        };
        let peers = Vec::from_iter(order.peers.iter().flat_map(|all| all.split(',')));
        let (name, value) = WITHOUT_SHARED_MEMORY;
        if machines(&peers, false).are_shared() && variable(start, name)?.is_none() {
            start.variables.insert(name.into(), value.into());
        }
        start.variables.insert(GANG_KEY.into(), key);
        start.variables.extend(
            self.workers
                .take()
                .map(|names| (GANG_WORKERS.into(), names)),
        );
        if steps == Steps::Client || order.id.task_index > 0 {
            let program = program(self.is_sandboxed);
            start.command = vec![program, "slurm".into(), "serve".into()];
            (start.script, start.script_mode) = (None, ScriptMode::Utf8);
            (start.stdin, start.stdout, start.stderr) = (None, None, None);
        }
        if let Some(warning) = start.warning.as_mut().filter(|_| steps == Steps::Client) {
            warning.to = Recipients::Steps;
        }
        Ok(None)
    }

    fn add_variables(&mut self, order: &Order, (job_id, task_id): (i64, i64), start: &mut Start) {
        let folder = if self.is_sandboxed {
            "/tmp".into()
        } else {
            std::env::temp_dir()
        };
        let file = self
            .steps_file
            .insert(folder.join(format!("dbos-steps-{}", uuid::Uuid::new_v4().simple())));
        let mut own = vec![
            (STEPS_FILE, file.display().to_string()),
            ("SLURM_JOB_ID", task_id.to_string()),
            ("SLURM_JOBID", task_id.to_string()),
        ];
        own.extend((order.kind == "array").then(|| ("SLURM_ARRAY_JOB_ID", job_id.to_string())));
        let names = slurm::node_names(order.peers.as_deref().unwrap_or_default());
        if let Some(name) = names
            .get(order.id.task_index as usize)
            .filter(|_| names.len() > 1)
        {
            own.extend([
                ("SLURM_JOB_NODELIST", names.join(",")),
                ("SLURM_NODELIST", names.join(",")),
                ("SLURMD_NODENAME", name.clone()),
                ("SLURM_NODEID", order.id.task_index.to_string()),
                ("SLURM_JOB_NUM_NODES", names.len().to_string()),
                ("SLURM_NNODES", names.len().to_string()),
                (
                    "SLURM_JOB_CPUS_PER_NODE",
                    format!("{}(x{})", start.cpus, names.len()),
                ),
            ]);
            // `mpiexec` reaches the other nodes through `srun`.
            start.variables.retain(|name, value| {
                !MPI_WITHOUT_SLURM.contains(&(name, value))
                    && !MPI_OVERSUBSCRIBE.contains(&(name, value))
                    && !MPI_SLOTS.contains(&name.as_str())
            });
        }
        start
            .variables
            .extend(own.into_iter().map(|(name, value)| (name.into(), value)));
    }
}

/// The path under which a task finds `dbos`.
pub fn program(is_sandboxed: bool) -> String {
    if is_sandboxed {
        format!("{PROGRAMS}/dbos")
    } else {
        dbos_operation::program::RUNNING.into()
    }
}

/// The submitter's folder of Slurm's commands may not exist on this machine.
fn add_commands(context: &Context, start: &mut Start) -> io::Result<()> {
    let program = context
        .runners
        .host
        .as_ref()
        .and_then(|host| host.program());
    let Some(folder) = program.and_then(|program| slurm::folder(program, false).ok()) else {
        return Ok(());
    };
    let path = variable(start, "PATH")?.unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into());
    if !std::env::split_paths(&path).any(|own| own == folder) {
        start
            .variables
            .insert("PATH".into(), format!("{}:{path}", folder.display()));
    }
    Ok(())
}

/// The value that a variable will have in the task.
pub fn variable(start: &Start, name: &str) -> serde_json::Result<Option<String>> {
    Ok(match (start.variables.get(name), &start.environment) {
        (Some(given), _) => Some(given.clone()),
        (None, Some(stored)) => {
            serde_json::from_str::<BTreeMap<String, String>>(stored)?.remove(name)
        }
        (None, None) => std::env::var(name).ok(),
    })
}

impl Drop for Allocation {
    fn drop(&mut self) {
        if let Some(file) = &self.steps_file {
            let _ = std::fs::remove_file(file);
        }
    }
}
