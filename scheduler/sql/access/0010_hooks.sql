-- The rules replace the hooks of the procedures of the service.

DROP FUNCTION IF EXISTS sched.require_own_job(int4, uuid, int8);

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
