-- The tables of a debug bundle, one on each line. The names of users' objects are left out.
SELECT * FROM dbos.nodes
SELECT * FROM dbos.node_health
SELECT * FROM dbos.versions
SELECT * FROM dbos.zones
SELECT * FROM dbos.memory
SELECT * FROM dbos.memory_uses
SELECT * FROM dbos.partitions
SELECT * FROM dbos.partition_sizes
SELECT * FROM dbos.replicas
SELECT * FROM dbos.samples
SELECT at, node_id, kind, partition_id FROM dbos.events
SELECT kind, node_id, since, CASE WHEN node_id IS NOT NULL THEN cause END AS cause FROM dbos.problems
SELECT queryid, calls, errors, total_ms, p50_ms, p99_ms, max_ms FROM dbos.statement_statistics
