-- False if another worker has sampled the services in the round that ended $1 seconds after 1970.
SELECT count(*) = 0 FROM dbos_usage.sample
WHERE pool = 0 AND kind = 'throughput' AND step_s = 10 AND id = 0 AND name = ''
  AND at = to_timestamp($1::int8 - 10)
