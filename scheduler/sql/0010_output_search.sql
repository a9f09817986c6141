-- An inverted index finds the jobs that may have written a text.

-- sched.append_output indexes a job's output while that is short and each chunk ends a line. A
-- search reads the output of all other jobs, and so of those from before this migration.
ALTER TABLE sched.output ADD COLUMN IF NOT EXISTS is_indexed bool;
ALTER TABLE sched.output_size ADD COLUMN IF NOT EXISTS is_indexed bool;

-- The bytes with their ASCII letters in lower case. Output need not be UTF-8.
CREATE OR REPLACE FUNCTION sched.fold_case(in_data bytea)
RETURNS bytea LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN decode(lower(encode(in_data, 'escape')), 'escape');
END
$$;

-- Pieces of four bytes that do not overlap, which keeps the index small. A search tries all four
-- alignments of its text.
CREATE OR REPLACE FUNCTION sched.output_terms(in_data bytea)
RETURNS bytea[] LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    folded bytea := sched.fold_case(in_data);
BEGIN
    RETURN ARRAY(SELECT substr(folded, i, 4) FROM generate_series(1, length(folded) - 3, 4) i);
END
$$;

CREATE INDEX IF NOT EXISTS output_by_terms ON sched.output USING gin (sched.output_terms(data))
    WHERE is_indexed;
CREATE INDEX IF NOT EXISTS output_unindexed ON sched.output_size (pool, job_id)
    WHERE is_indexed IS NOT TRUE;
