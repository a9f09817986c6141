-- Takes a node id above $1 and above all that were taken before, for the host $2.
INSERT INTO dbos_cluster.machine (node_id, host)
SELECT greatest(max(node_id), $1::int4) + 1, $2::text FROM dbos_cluster.machine
RETURNING node_id
