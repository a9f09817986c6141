"""The kinds of query that Grafana's PostgreSQL data source sends. Grafana itself does not run."""

from harness import Case, main, query

SETUP = """
CREATE TABLE metric (at timestamptz, host text, "Load" double precision, PRIMARY KEY (host, at));
CREATE SCHEMA other;
CREATE TABLE other.log (epoch bigint, line varchar(80));
INSERT INTO metric
SELECT '2024-01-01 00:00+00'::timestamptz + n * interval '1 minute', 'h' || n % 2, n
FROM generate_series(0, 9) n;
INSERT INTO other.log VALUES (1704067200, 'a'), (1704067290, 'b'), (1704067500, 'c');
"""

# The query builder splits the search path in SQL.
ON_PATH = """quote_ident(table_schema) IN (
    SELECT CASE WHEN trim(path[n]) = '"$user"' THEN user ELSE trim(path[n]) END
    FROM generate_series(array_lower(string_to_array(current_setting('search_path'), ','), 1),
                         array_upper(string_to_array(current_setting('search_path'), ','), 1)) AS n,
         string_to_array(current_setting('search_path'), ',') path)"""


class Grafana(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        query(cls.url, SETUP)

    def rows(self, sql):
        return query(self.url, sql).splitlines()

    def test_version_and_extensions(self):
        version = query(
            self.url, "SELECT current_setting('server_version_num')::int/100 AS version"
        )
        self.assertGreaterEqual(int(version), 1500)
        self.assertEqual(
            self.rows("SELECT extversion FROM pg_extension WHERE extname = 'other'"), []
        )

    def test_the_table_picker(self):
        sql = f"""
        SELECT CASE WHEN {ON_PATH} THEN quote_ident(table_name)
                    ELSE quote_ident(table_schema) || '.' || quote_ident(table_name) END AS "table"
        FROM information_schema.tables
        WHERE quote_ident(table_schema) NOT IN ('information_schema', 'pg_catalog')
        ORDER BY CASE WHEN {ON_PATH} THEN 0 ELSE 1 END, 1"""
        self.assertEqual(self.rows(sql), ["metric", "other.log"])

    def test_the_column_picker(self):
        def columns(table):
            return self.rows(f"""
            SELECT quote_ident(column_name) AS "column", data_type AS "type"
            FROM information_schema.columns
            WHERE CASE WHEN array_length(parse_ident('{table}'), 1) = 2
                       THEN quote_ident(table_schema) = (parse_ident('{table}'))[1]
                            AND quote_ident(table_name) = (parse_ident('{table}'))[2]
                       ELSE quote_ident(table_name) = '{table}' AND {ON_PATH} END
            ORDER BY ordinal_position""")

        expected = ["at|timestamp with time zone", "host|text", '"Load"|double precision']
        self.assertEqual(columns("metric"), expected)
        self.assertEqual(columns("other.log"), ["epoch|bigint", "line|character varying"])

    def test_the_time_group_and_time_filter_macros(self):
        sql = """
        SELECT floor(extract(epoch from at)/300)*300 AS "time", host AS metric, avg("Load")
        FROM metric WHERE at BETWEEN '2024-01-01T00:01:00Z' AND '2024-01-01T00:08:00.5Z'
        GROUP BY 1, 2 ORDER BY 1, 2"""
        expected = ["1704067200|h0|3", "1704067200|h1|2", "1704067500|h0|7", "1704067500|h1|6"]
        self.assertEqual(self.rows(sql), expected)

    def test_the_epoch_macros(self):
        sql = """
        SELECT floor((epoch)/120)*120 AS "time", count(*) FROM other.log
        WHERE epoch >= 1704067200 AND epoch <= 1704067500 GROUP BY 1 ORDER BY 1"""
        self.assertEqual(self.rows(sql), ["1704067200|2", "1704067440|1"])
        sql = 'SELECT extract(epoch from at) as "time" FROM metric ORDER BY 1 LIMIT 1'
        self.assertEqual(self.rows(sql), ["1704067200.000000"])

    def test_the_aggregates_of_the_builder(self):
        sql = """
        SELECT variance("Load"), round(stddev("Load")::numeric, 3),
               percentile_cont(0.5) WITHIN GROUP (ORDER BY "Load")
        FROM metric WHERE host IN ('h0') LIMIT 50"""
        self.assertEqual(self.rows(sql), ["10|3.162|4"])


if __name__ == "__main__":
    main()
