-- The tables whose events the caller sees, and where those begin. The time is in microseconds.
SELECT table_oid::int8, CASE WHEN isfinite(since) THEN (extract(epoch FROM since) * 1000000)::int8 END,
       transaction_id
FROM dbos_provenance_readable()
