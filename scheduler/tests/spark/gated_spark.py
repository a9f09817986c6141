"""Computes the totals of spark_sales.py, with a gate after a shuffle.

usage: gated_spark.py GATE DIRECTORY JDBC_URL TABLE
"""

import sys
from collections.abc import Iterable
from pathlib import Path

from pyspark import cloudpickle  # type: ignore[import-not-found, unused-ignore]
from pyspark.sql import SparkSession  # type: ignore[import-not-found, unused-ignore]

import gate


def main(gate_directory: str, directory: str, url: str, table: str) -> None:
    def hold(rows: Iterable[object]) -> Iterable[object]:
        gate.pass_gate(Path(gate_directory))
        return rows

    cloudpickle.register_pickle_by_value(gate)
    spark = SparkSession.builder.getOrCreate()
    spark.read.parquet(directory).createTempView("sale")
    query = "SELECT shop, count(*) AS sales, sum(cents) AS cents FROM sale GROUP BY shop"
    totals = spark.sql(query).repartition(8)
    held = spark.createDataFrame(totals.rdd.mapPartitions(hold), totals.schema)
    held.write.jdbc(url, table, mode="overwrite", properties={"driver": "org.postgresql.Driver"})


if __name__ == "__main__":
    main(*sys.argv[1:])
