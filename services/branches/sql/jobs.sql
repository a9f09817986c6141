-- Jobs in a branch. The scheduler treats a branch as it treats an explicit transaction: it writes
-- only new rows and a request, which a worker applies after the merge.

CREATE OR REPLACE FUNCTION dbos_branch.defers_jobs() RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT true
$$;

CREATE OR REPLACE FUNCTION dbos_branch.tick(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RETURN;  -- The trunk's workers do this work.
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.wait(in_pool int4, in_job_id int8, in_wait_s float8)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'cannot wait for a job in a branch' USING ERRCODE = '0A000',
        HINT = 'a job that a branch submits starts after the merge';
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.finish_job(in_old jsonb, in_new jsonb) RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    IF in_old IS NULL THEN
        PERFORM sched.check_quota((in_new ->> 'pool')::int4, (in_new ->> 'job_id')::int8,
                                  in_new ->> 'user_name');
    END IF;
    RETURN NULL;
END
$$;
REVOKE EXECUTE ON FUNCTION dbos_branch.finish_job FROM PUBLIC;

-- Tells the scheduler of the reviews whose branch has ended. A merge does that itself, but a drop
-- and an expiry do not. It returns false, because one call reports them all.
CREATE OR REPLACE FUNCTION dbos_branch.report_reviews() RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    unlisted text[];
    branch   text;
BEGIN
    IF to_regproc('sched.report_review') IS NULL THEN
        RETURN false;
    END IF;
    SELECT array_agg(s.branch) INTO unlisted FROM sched.success s
    WHERE s.review IS NOT NULL AND s.review = 'open';
    IF unlisted IS NULL THEN
        RETURN false;
    END IF;
    unlisted := ARRAY(SELECT unnest(unlisted) EXCEPT SELECT b.name::text FROM dbos.branches b);
    FOREACH branch IN ARRAY unlisted LOOP
        BEGIN
            -- The list may be older than the branch.
            PERFORM 1 FROM dbos_branch_schema_changes(branch);
        EXCEPTION WHEN undefined_object THEN
            PERFORM sched.report_review(branch);
        END;
    END LOOP;
    RETURN false;
END
$$;

-- False if a merge of the branch would have no effect.
CREATE OR REPLACE FUNCTION dbos_branch.has_changes(in_branch text) RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT 1 FROM dbos_branch_tables(in_branch) t WHERE NOT t.is_service
                   OR t.table_name NOT IN ('dbos_branch.locked_file', 'fs.tree', 'fs.quota', 'sched.input',
                                           'sched.written'))
        OR EXISTS (SELECT 1 FROM dbos_branch_schema_changes(in_branch))
        OR EXISTS (SELECT 1 FROM dbos_branch_notifications(in_branch))
$$;

-- Drops the branch of one attempt that has ended without a merge, as when its worker died. That of
-- a review stays if it has changes. True: call it again.
CREATE OR REPLACE FUNCTION dbos_branch.drop_abandoned() RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    b record;
BEGIN
    FOR b IN SELECT x.name, x.created_at, p[1]::int4 AS pool, p[2]::int8 AS job_id, p[3]::int8 AS task_index,
                    p[4]::int4 AS attempt
             FROM dbos.branches x, regexp_match(x.name,
                 '^job-(-?[0-9]{1,9})-([0-9]{1,18})-([0-9]{1,18})-([0-9]{1,9})-[0-9a-f]{6}$') p
             WHERE p IS NOT NULL
    LOOP
        -- After a rollback, a later attempt may have the same number. The nodes' clocks may differ.
        PERFORM 1 FROM sched.attempt a WHERE a.pool = b.pool AND a.job_id = b.job_id
            AND a.task_index = b.task_index AND a.attempt = b.attempt
            AND a.started_at <= b.created_at + interval '500 milliseconds'
            AND NOT (a.cause = 'exit' AND a.exit_code = 0);
        CONTINUE WHEN NOT FOUND;
        BEGIN
            PERFORM 1 FROM sched.step s WHERE s.pool = b.pool AND s.job_id = b.job_id AND s.step = 0 AND s.review;
            IF FOUND THEN
                CONTINUE WHEN dbos_branch.has_changes(b.name);
            END IF;
            PERFORM dbos_drop_branch(b.name);
            RETURN true;
        EXCEPTION WHEN undefined_object THEN
            -- Another caller has dropped it first.
            NULL;
        END;
    END LOOP;
    RETURN false;
END
$$;
