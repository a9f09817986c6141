"""A plain PySpark application: it sums the sales of each shop from Parquet files into a table.

usage: spark_sales.py DIRECTORY JDBC_URL TABLE

If the directory does not exist, the application first fills it with a million sales.
"""

import sys
from pathlib import Path

from pyspark.sql import SparkSession, functions  # type: ignore[import-not-found, unused-ignore]

SALES = 1_000_000


def main(directory: str, url: str, table: str) -> None:
    spark = SparkSession.builder.appName("sales").getOrCreate()
    if not Path(directory).exists():
        numbers = spark.range(SALES, numPartitions=8)
        sales = numbers.selectExpr("id", "id % 3 AS shop", "id * 7919 % 10000 AS cents")
        sales.write.parquet(directory)

    totals = (
        spark.read.parquet(directory)
        .groupBy("shop")
        .agg(functions.count("*").alias("sales"), functions.sum("cents").alias("cents"))
    )
    driver = {"driver": "org.postgresql.Driver"}
    totals.write.jdbc(url, table, mode="overwrite", properties=driver)
    spark.stop()


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
