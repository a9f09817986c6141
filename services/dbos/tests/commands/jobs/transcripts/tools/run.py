"""Runs the tool that the argument names with its ordinary settings for Slurm."""

import operator
import sys


def with_submitit():
    import submitit

    executor = submitit.AutoExecutor(folder="submitit")
    executor.update_parameters(timeout_min=10, slurm_partition="main")
    array = executor.map_array(operator.mul, [2, 3], [4, 5])
    executor.update_parameters(nodes=2, tasks_per_node=2)
    ranks = executor.submit(lambda: submitit.JobEnvironment().global_rank)
    results = [job.result() for job in array]
    print(executor.cluster, results, ranks.results(), array[0].get_info()["JobID"])


def with_dask():
    from dask.distributed import Client
    from dask_jobqueue import SLURMCluster

    local = {"dashboard_address": "127.0.0.1:0"}
    cluster = SLURMCluster(
        cores=1, memory="1GB", queue="main", interface="lo", scheduler_options=local
    )
    with cluster, Client(cluster) as client:
        cluster.scale(jobs=2)
        client.wait_for_workers(2, timeout=120)
        print(sum(client.gather(client.map(operator.neg, range(10)))))


def with_parsl():
    import parsl
    from parsl.launchers import SrunLauncher
    from parsl.providers import SlurmProvider

    provider = SlurmProvider("main", nodes_per_block=2, launcher=SrunLauncher())
    executor = parsl.HighThroughputExecutor(
        address="127.0.0.1", max_workers_per_node=1, provider=provider
    )
    with parsl.load(parsl.Config(executors=[executor])):
        square = parsl.python_app(lambda n: n * n)
        print([square(n).result() for n in range(4)])


if __name__ == "__main__":
    globals()["with_" + sys.argv[1]]()
