SELECT object, block, count(*) AS writes,
       first_value(actor ORDER BY at, transaction_id) AS first_writer, min(at) AS first_at,
       last_value(actor ORDER BY at, transaction_id) AS last_writer, max(at) AS last_at
FROM accesses WHERE action IN ('write', 'delete') GROUP BY object, block
