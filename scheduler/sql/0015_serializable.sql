-- True if the merge of each attempt compares what it has read.
ALTER TABLE sched.step ADD COLUMN IF NOT EXISTS serializable bool;

-- Their signatures change.
DROP FUNCTION IF EXISTS sched.store_table_inputs(int4, uuid, int8, int8, int4);
DROP FUNCTION IF EXISTS sched.file_inputs(jsonb, int8[], int8[]);

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
