//! Decides which nodes of an allocation run the tasks of a step.

use std::path::PathBuf;
use std::time::Duration;

use dbos_operation::{Failure, Result};
use scheduler::jobs::spec::sbatch::{Options, hostlist, values};
use scheduler::jobs::{slurm, variables};
use scheduler::steps::{Need, Slots};

use super::variable;

const POLL: Duration = Duration::from_millis(50);

/// The job in which a step runs.
pub struct Allocation {
    pub names: Vec<String>,
    /// Of each node's step server. The node of this process needs none.
    pub addresses: Vec<Option<String>>,
    pub key: String,
    /// Of each node.
    pub size: Need,
    pub steps_file: Option<PathBuf>,
    /// The job's `SLURM_` variables.
    pub variables: std::collections::BTreeMap<String, String>,
}

pub struct Layout {
    pub step_id: u64,
    /// Each node with the ranks of its tasks, and with the GPUs that the step has there alone.
    pub nodes: Vec<(usize, Vec<usize>, Vec<usize>)>,
    pub gpus_per_task: Option<usize>,
    /// Holds the step's processors.
    _slots: Option<Slots>,
}

impl Allocation {
    /// The job that this process runs in, if it is one of Slurm.
    pub fn current() -> Option<Self> {
        variable("SLURM_JOB_ID").and(variable("DBOS_JOB_ID"))?;
        let number = |name| variable(name).and_then(|own| own.parse::<usize>().ok());
        let texts = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let mut own = Self {
            names: vec![variables::host_name()],
            addresses: vec![None],
            key: variable(variables::GANG_KEY).unwrap_or_default(),
            size: [
                number("DBOS_CPUS").unwrap_or(1),
                // Snakemake removes most of Slurm's variables.
                number("SLURM_GPUS_ON_NODE")
                    .or(variable("CUDA_VISIBLE_DEVICES").map(|all| all.split(',').count()))
                    .unwrap_or(0),
            ],
            steps_file: variable(variables::STEPS_FILE).map(Into::into),
            variables: texts.filter(|own| own.0.starts_with("SLURM_")).collect(),
        };
        if let Some(peers) =
            variable("DBOS_GANG_PEERS").filter(|peers| !own.key.is_empty() && peers.contains(','))
        {
            own.names = slurm::node_names(&peers);
            own.addresses = (0..)
                .zip(peers.split(','))
                .map(|(at, peer)| (Some(at) != number("DBOS_GANG_RANK")).then(|| peer.into()))
                .collect();
        }
        Some(own)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }

    fn candidates(&self, options: &Options) -> Result<Vec<usize>, String> {
        let [wanted, excluded] =
            ["nodelist", "exclude"].map(|name| options.get(name).map(hostlist::expand).transpose());
        let workers = variable(variables::GANG_WORKERS).unwrap_or_default();
        let is_named = |at: usize, name: &String| {
            self.names[at] == *name || workers.split(',').nth(at) == Some(name)
        };
        let (wanted, excluded) = (wanted?, excluded?.unwrap_or_default());
        if let Some(name) = wanted
            .iter()
            .flatten()
            .find(|name| !(0..self.names.len()).any(|at| is_named(at, name)))
        {
            return Err(format!(
                "{name} is not one of the job's nodes, which are {}",
                self.names.join(",")
            ));
        }
        let is_in = |at: usize, names: &[String]| names.iter().any(|name| is_named(at, name));
        let is_allowed = |at: &usize| {
            wanted.as_ref().is_none_or(|all| is_in(*at, all)) && !is_in(*at, &excluded)
        };
        let first = options.get("relative").map_or(Ok(0), values::count)? as usize;
        Ok((first..self.names.len()).filter(is_allowed).collect())
    }

    /// The ranks on each node of the step.
    fn ranks(&self, options: &Options, available: usize) -> Result<Vec<Vec<usize>>, String> {
        let (low, high) = options.nodes()?.unwrap_or((1, u64::MAX));
        let (nodes, per_node) = (
            high.min(available as u64),
            options.count("ntasks-per-node")?,
        );
        let of_job = self.get("SLURM_NTASKS").and_then(|own| own.parse().ok());
        let tasks = options
            .count("ntasks")?
            .or(per_node.map(|each| each * nodes))
            .or(of_job)
            .unwrap_or(nodes);
        if nodes < low || tasks == 0 || per_node.is_some_and(|most| tasks > most * nodes) {
            return Err("Requested node configuration is not available".into());
        }
        let (nodes, tasks) = (nodes.min(tasks) as usize, tasks as usize);
        let first = |node: usize| node * (tasks / nodes) + node.min(tasks % nodes);
        let of = |node| match options
            .get("distribution")
            .and_then(|own| own.split([':', ',']).next())
        {
            None | Some("block" | "*") => Ok((first(node)..first(node + 1)).collect()),
            Some("cyclic") => Ok((node..tasks).step_by(nodes).collect()),
            Some(other) => Err(format!("the distribution {other} is not supported")),
        };
        (0..nodes).map(of).collect()
    }

    fn gpus_per_task(&self, options: &Options) -> Result<Option<usize>, String> {
        let given = options
            .get("gpus-per-task")
            .or(self.get("SLURM_GPUS_PER_TASK"));
        Ok(given
            .map(values::gpus)
            .transpose()?
            .map(|count| count as usize))
    }

    /// A step has no other type of a resource than the one that its job has asked for.
    fn check_types(&self, options: &Options) -> Result<(), String> {
        let of_job = self.get(variables::RESOURCE_TYPES).unwrap_or_default();
        for option in options.values.keys() {
            for label in values::types(option, options.get(option).unwrap_or_default())? {
                if !of_job.split(',').any(|granted| granted == label) {
                    return Err(format!("the job has not asked for the type {label}"));
                }
            }
        }
        Ok(())
    }

    fn need(&self, options: &Options, tasks: usize, nodes: usize) -> Result<Need, String> {
        let number = |text: &str| text.parse::<u16>().ok().map(usize::from);
        let given = options
            .count("cpus-per-task")?
            .map(|own| own as usize)
            .or_else(|| number(&variable("SRUN_CPUS_PER_TASK")?));
        let of_job = self
            .get("SLURM_CPUS_PER_TASK")
            .and_then(number)
            .filter(|each| each * tasks <= self.size[0]);
        let mut cpus = tasks * given.or(of_job).unwrap_or(1);
        if options.has("overcommit") || self.get("SLURM_OVERCOMMIT").is_some() {
            cpus = cpus.min(self.size[0]);
        }
        self.check_types(options)?;
        let gres = values::resources(options.get("gres").unwrap_or("none"))?;
        let [in_all, per_node] =
            ["gpus", "gpus-per-node"].map(|name| options.get(name).map(values::gpus).transpose());
        let gpus = per_node?
            .or(in_all?.map(|own| own.div_ceil(nodes as u64)))
            .or(gres.iter().find(|own| own.0 == "gpu").map(|own| own.1));
        match [
            cpus,
            self.gpus_per_task(options)?
                .map_or(gpus.unwrap_or(0) as usize, |each| each * tasks),
        ] {
            [cpus, _] if cpus > self.size[0] => {
                Err("More processors requested than permitted".into())
            }
            [_, gpus] if gpus > self.size[1] => Err("More GPUs requested than the job has".into()),
            need => Ok(need),
        }
    }

    /// Waits until other steps have left enough of the job's processors.
    pub async fn lay_out(&self, options: &Options) -> Result<Layout> {
        let refuse = |problem| {
            Failure::new(format!(
                "Unable to create step for job {}: {problem}",
                self.get("SLURM_JOB_ID").unwrap_or_default()
            ))
        };
        let candidates = self.candidates(options).map_err(refuse)?;
        let ranks = self.ranks(options, candidates.len()).map_err(refuse)?;
        let needs = ranks
            .iter()
            .map(|own| self.need(options, own.len(), ranks.len()));
        let needs = needs.collect::<Result<Vec<_>, _>>().map_err(refuse)?;
        let slots = self
            .steps_file
            .as_ref()
            .map(|path| Slots::open(path, self.size))
            .transpose()?;
        // A step within a step would wait for its own parent.
        let overlaps = ["overlap", "external-launcher"]
            .iter()
            .any(|own| options.has(own))
            || self
                .get("SLURM_STEP_ID")
                .or(self.get("SLURM_OVERLAP"))
                .is_some();
        let chosen = loop {
            match slots
                .as_ref()
                .filter(|_| !overlaps)
                .map(|own| own.take(&candidates, &needs))
            {
                None => {
                    break candidates
                        .iter()
                        .zip(&needs)
                        .map(|(node, need)| (*node, (0..need[1]).collect()))
                        .collect();
                }
                Some(Some(chosen)) => break chosen,
                Some(None) => tokio::time::sleep(POLL).await,
            }
        };
        Ok(Layout {
            step_id: slots.as_ref().map_or(Ok(0), Slots::next_step_id)?,
            nodes: ranks
                .into_iter()
                .zip::<Vec<_>>(chosen)
                .map(|(ranks, (node, gpus))| (node, ranks, gpus))
                .collect(),
            gpus_per_task: self.gpus_per_task(options).map_err(refuse)?,
            _slots: slots,
        })
    }
}
