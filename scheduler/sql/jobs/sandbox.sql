-- The grants of a sandbox. A job asks for some, and a rule of a pool or a role bounds them. The
-- worker compares the two, because only it can resolve the paths.

-- Checks the directories and databases to which a job is limited.
CREATE OR REPLACE FUNCTION sched.check_only(in_names text[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    given text;
BEGIN
    IF to_regclass('dbos_branch.effect') IS NULL THEN
        RAISE EXCEPTION 'a job that is limited to some directories and databases needs the kernel'
            USING ERRCODE = '0A000';
    END IF;
    PERFORM sched.require(cardinality(in_names) <= 64, 'a job is limited to at most 64 directories and databases');
    FOREACH given IN ARRAY in_names LOOP
        IF starts_with(given, '/') THEN
            PERFORM sched.require(length(given) < 4096 AND strpos(given || '/', '/../') = 0,
                format('the directory "%s" must have no "..", and be shorter than 4096', left(given, 99)));
        ELSIF given = current_database() THEN
            RAISE EXCEPTION 'the database "%" holds all files and jobs, so it does not limit a job', given
                USING ERRCODE = '22023', HINT = 'keep the project''s tables in a database of its own';
        ELSIF NOT EXISTS (SELECT 1 FROM pg_database d WHERE d.datname::text = given) THEN
            RAISE EXCEPTION 'there is no database "%"', left(given, 99)
                USING ERRCODE = 'P0002', HINT = 'the name of a directory has a slash, as in ./src';
        END IF;
    END LOOP;
END
$$;

-- Checks grants, and returns them as an object. `true` grants nothing, and `false` is no sandbox.
CREATE OR REPLACE FUNCTION sched.check_grants(in_grants jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    g     record;
    paths text[];
BEGIN
    IF coalesce(jsonb_typeof(in_grants), 'null') IN ('null', 'boolean') THEN
        RETURN CASE WHEN in_grants = 'true' THEN '{}'::jsonb END;
    END IF;
    PERFORM sched.check_keys(in_grants, ARRAY['allow_read', 'allow_write', 'allow_network',
                                               'allow_host', 'rootfs', 'only']);
    SELECT * INTO g FROM jsonb_to_record(in_grants)
        AS x (allow_read text[], allow_write text[], allow_network bool, allow_host text[], rootfs text,
              "only" text[]);
    paths := g.allow_read || g.allow_write || coalesce(g.rootfs, '/');
    PERFORM sched.require(cardinality(paths) <= 65, 'a sandbox has at most 64 paths');
    PERFORM sched.require(starts_with(p, '/') AND length(p) < 4096,
        format('the path "%s" of the sandbox must be absolute, and shorter than 4096', left(p, 99)))
    FROM unnest(paths) p;
    PERFORM sched.require(cardinality(g.allow_host) <= 64, 'a sandbox has at most 64 hosts')
    WHERE g.allow_host IS NOT NULL;
    PERFORM sched.require(h ~ '^([A-Za-z0-9_.-]{1,254}|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?$',
        format('the host "%s" of the sandbox must be HOST or HOST:PORT', left(h, 99)))
    FROM unnest(g.allow_host) h;
    IF cardinality(g."only") > 0 THEN
        PERFORM sched.check_only(g."only");
    END IF;
    RETURN jsonb_strip_nulls(jsonb_build_object('allow_read', nullif(g.allow_read, '{}'),
        'allow_write', nullif(g.allow_write, '{}'), 'allow_network', nullif(g.allow_network, false),
        'allow_host', nullif(g.allow_host, '{}'), 'rootfs', g.rootfs, 'only', nullif(g."only", '{}')));
END
$$;

-- As sched.check_grants, for a rule.
CREATE OR REPLACE FUNCTION sched.check_rule(in_grants jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    checked jsonb := sched.check_grants(in_grants);
BEGIN
    PERFORM sched.require((checked ? 'only') IS NOT TRUE, 'only a job has "only", and no rule');
    RETURN checked;
END
$$;

-- Requires the sandbox for all tasks that start in the pool from now on. NULL ends that.
CREATE OR REPLACE FUNCTION sched.set_pool_sandbox(in_pool int4, in_grants jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.lock_pool(in_pool);
    UPDATE sched.pool p SET sandbox = sched.check_rule(in_grants) WHERE p.pool = in_pool;
END
$$;

-- Keeps a sandboxed task from leaving its sandbox through a job that it submits.
CREATE OR REPLACE FUNCTION sched.check_submitter(in_spec jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('dbos.login_job', true) <> '' AND (
        sched.check_grants(in_spec -> 'sandbox') IS DISTINCT FROM '{}'
        OR EXISTS (SELECT 1 FROM jsonb_array_elements(in_spec -> 'tasks') t WHERE t ? 'sandbox'))
    THEN
        RAISE EXCEPTION 'a sandboxed task submits only sandboxed jobs without grants'
            USING ERRCODE = '42501', HINT = 'use --sandbox, or "sandbox": true';
    END IF;
END
$$;

-- As sched.check_submitter, for another job that a sandboxed task makes run.
CREATE OR REPLACE FUNCTION sched.check_starter(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('dbos.login_job', true) NOT IN ('', in_pool || '/' || in_job_id) THEN
        PERFORM sched.check_submitter(l.spec::jsonb) FROM sched.launch l
        WHERE l.pool = in_pool AND l.job_id = in_job_id;
    END IF;
END
$$;
