"""The DAG of use_airflow.py: a mapped task between two others, which pass values by XCom."""

from airflow.sdk import Asset, Variable, dag, task


@task
def numbers():
    return list(range(1, int(Variable.get("count")) + 1))


@task
def square(number):
    return number * number


@task(outlets=[Asset("sum_of_squares")])
def total(values):
    return sum(values)


@dag(schedule=None, is_paused_upon_creation=False, tags=["suite"])
def squares():
    total(square.expand(number=numbers()))


squares()
