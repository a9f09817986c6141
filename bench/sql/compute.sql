-- One row for each partition key: the calls under it, and the result of the last.
CREATE TABLE IF NOT EXISTS bench_compute_total (
  shard int PRIMARY KEY,
  calls bigint NOT NULL,
  result bigint NOT NULL
);

CREATE OR REPLACE FUNCTION bench_compute_reset(in_shard int) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
  DELETE FROM bench_compute_total WHERE shard = in_shard;
  INSERT INTO bench_compute_total VALUES (in_shard, 0, 0);
END $$;

-- Iterates the Lehmer random number generator, and stores the result.
CREATE OR REPLACE FUNCTION bench_compute(in_shard int, in_seed bigint, in_steps int) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
  x bigint := in_seed;
BEGIN
  FOR i IN 1..in_steps LOOP
    x := x * 48271 % 2147483647;
  END LOOP;
  UPDATE bench_compute_total SET calls = calls + 1, result = x WHERE shard = in_shard;
  RETURN x;
END $$;
