"""What a job inherits from its submitter, as in scheduler/src/jobs/spec/submission.rs."""

import os
import re
import warnings
from pathlib import Path
from typing import Any

MOUNTS = "DBOS_TASK_MOUNTS"
MOUNT_TABLE = Path("/proc/self/mountinfo")
# Prefixes of the variables that a worker sets.
WORKER_VARIABLES = (
    "DBOS_BRANCH",
    "DBOS_SANDBOX",
    "DBOS_FILES",
    "DBOS_JOB_ID",
    "DBOS_TASK_",
    "DBOS_ATTEMPT",
    "DBOS_CPUS",
    "DBOS_GANG_",
    "DBOS_PORT",
    "DBOS_INSTANCE",
    "DBOS_CRON_TIME",
    "DBOS_DAEMON",
)
# Names and prefixes of Slurm's variables that describe the submitting task's own job.
SLURM_NAMES = (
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
)
SUBMISSION_VARIABLES = (
    "SLURM_STEP",
    "SLURM_JOB_",
    "SLURM_GTIDS",
    "SLURM_OPEN_MODE",
    "SLURM_OVERCOMMIT",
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
)
# Prefixes of the variables that describe the submitting task's own rank.
RANK_VARIABLES = ("PMI_", "PMIX_", "OMPI_MCA_schizo")
# The start of the directory that ends with the submitting task's ranks.
RANK_DIRECTORY = "/dev/shm/dbos-mpi-"
# The variables of a gang's member.
PARALLEL_NAMES = (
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
)


def defaults() -> dict[str, Any]:
    """The keys of a specification that come from this process."""
    spec: dict[str, Any] = {"cwd": os.getcwd(), "environment": environment()}
    if user := os.environ.get("USER") or os.environ.get("LOGNAME"):
        spec["user"] = user
    # os.umask reads the mask only by changing it, which would race with other threads.
    status = Path("/proc/self/status")
    if status.exists() and (mask := re.search(rb"Umask:\s*(\d+)", status.read_bytes())):
        spec["umask"] = int(mask[1], 8)
    return spec


def mounts(announcement: str | None) -> dict[str, str]:
    """The entry of `env` that tells a sandbox where this process has the files mounted."""
    table = os.environ.get(MOUNTS)
    if table is None and announcement and MOUNT_TABLE.exists():
        kind = f" - fuse.dbfs.{announcement.split()[2]}."
        lines = MOUNT_TABLE.read_text(errors="replace").split("\n")
        table = "\n".join(line for line in lines if kind in line)
    return {MOUNTS: table} if table else {}


def environment() -> dict[str, str]:
    variables = {}
    for name, value in os.environ.items():
        if re.search("[\udc80-\udcff]", name + value):
            message = f"the variable {name!r} is not UTF-8, so the job does not get it"
            warnings.warn(message, stacklevel=4)
        elif not _belongs_to_task(name, value):
            variables[name] = value
    if options := _without_job(variables.pop("PGOPTIONS", "")):
        variables["PGOPTIONS"] = options
    return variables


def _belongs_to_task(name: str, value: str) -> bool:
    if name.startswith("OMPI_MCA_") and value.startswith(RANK_DIRECTORY):
        return True
    if name == "DBOS__VMID":
        return "DBOS_INSTANCE" in os.environ
    if name in PARALLEL_NAMES and "DBOS_GANG_RANK" in os.environ:
        return True
    if name in SLURM_NAMES or name.startswith((*SUBMISSION_VARIABLES, *RANK_VARIABLES)):
        return "DBOS_JOB_ID" in os.environ
    return name.startswith(WORKER_VARIABLES)


def _without_job(options: str) -> str:
    arguments = re.findall(r"(?:-c\s+)?(?:\\.|\S)+", options)
    own = re.compile(r"(-c\s*|--)(dbos\.(job|branch)|dbos_task\.index)=", re.IGNORECASE)
    return " ".join(argument for argument in arguments if not own.match(argument))
