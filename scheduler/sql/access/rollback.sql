-- The kernel calls these in a rollback, over the rows of the earlier time. The other procedures are
-- those of that time too, so they call none.

-- A share that has ended stays ended, also if its job has expired.
CREATE OR REPLACE FUNCTION sched.job_reader_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
DECLARE
    e record;
BEGIN
    FOR e IN SELECT * FROM jsonb_to_recordset(in_earlier) AS x (pool int4, job_id int8, role_name text) LOOP
        DELETE FROM sched.job_reader r WHERE r.pool = e.pool AND r.job_id = e.job_id AND r.role_name = e.role_name;
        RETURN QUERY SELECT 'job', concat(e.job_id, ' of pool ' || nullif(e.pool, 0)),
                            e.role_name || ' does not get read back';
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION sched.output_reader_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
DECLARE
    e record;
BEGIN
    FOR e IN SELECT * FROM jsonb_to_recordset(in_earlier) AS x (pool int4, job_id int8, role_name text) LOOP
        CONTINUE WHEN EXISTS (SELECT 1 FROM sched.job j
                              WHERE j.pool = e.pool AND j.job_id = e.job_id AND j.owner = e.role_name);
        DELETE FROM sched.output_reader r
        WHERE r.job_id = e.job_id AND r.pool = e.pool AND r.role_name = e.role_name;
    END LOOP;
END
$$;

-- Like a role's password, its Unix user and its sandbox rule stay as they are.
CREATE OR REPLACE FUNCTION sched.unix_user_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM sched.unix_user x WHERE x.role_name IN (SELECT e ->> 'role_name' FROM jsonb_array_elements(in_earlier) e);
    INSERT INTO sched.unix_user
    SELECT r.* FROM jsonb_array_elements(in_later) l, jsonb_populate_record(NULL::sched.unix_user, l) r;
    RETURN QUERY SELECT DISTINCT 'role', e ->> 'role_name', 'its Unix user stays as it is now'
    FROM jsonb_array_elements(in_earlier || in_later) e;
END
$$;

CREATE OR REPLACE FUNCTION sched.sandbox_role_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM sched.sandbox_role x WHERE x.role_name IN (SELECT e ->> 'role_name' FROM jsonb_array_elements(in_earlier) e);
    INSERT INTO sched.sandbox_role
    SELECT r.* FROM jsonb_array_elements(in_later) l, jsonb_populate_record(NULL::sched.sandbox_role, l) r;
    RETURN QUERY SELECT DISTINCT 'role', e ->> 'role_name', 'its sandbox rule stays as it is now'
    FROM jsonb_array_elements(in_earlier || in_later) e;
END
$$;
