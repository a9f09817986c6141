SELECT object, block, count(*) AS writes,
       first_actor(actor, at, transaction_id) AS first_writer, min(at) AS first_at,
       last_actor(actor, at, transaction_id) AS last_writer, max(at) AS last_at
FROM accesses WHERE action IN ('write', 'delete') GROUP BY object, block
