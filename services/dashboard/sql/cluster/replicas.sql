-- The replicas of each partition on the nodes that respond.
SELECT p.partition_id, p.leader, p.term, r.node_id, r.role, r.commit_index, r.applied_index, r.lag
FROM dbos.partitions p LEFT JOIN dbos.replicas r ON r.partition_id = p.partition_id
ORDER BY p.partition_id, r.node_id
