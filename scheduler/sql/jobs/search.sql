-- Searches the output of jobs for a text, without regard to the case of ASCII letters. These
-- functions run with the caller's rights, so they find only the output that it may read.

CREATE OR REPLACE FUNCTION sched.search_bytes(in_text text)
RETURNS bytea LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require(coalesce(octet_length(in_text), 0) BETWEEN 1 AND 500
        AND strpos(in_text, E'\n') = 0, 'the text to find must be one line of 1 to 500 bytes');
    RETURN sched.fold_case(convert_to(in_text, 'UTF8'));
END
$$;

-- The first in_limit matching lines of one stream. A line may span chunks. A long one is cut to
-- 1000 bytes around its first match.
CREATE OR REPLACE FUNCTION sched.search_stream(in_job_id int8, in_pool int4, in_task_index int8,
    in_attempt int4, in_stream text, in_wanted bytea, in_limit int4)
RETURNS SETOF bytea LANGUAGE plpgsql AS $$
DECLARE
    last_chunk int8 := -1;
    piece      bytea;
    unfinished bytea := '';
    escaped    text;
    match_at   int4;
    returned   int4;
BEGIN
    WHILE in_limit > 0 AND last_chunk IS NOT NULL LOOP
        SELECT max(x.chunk), string_agg(x.data, ''::bytea ORDER BY x.chunk) INTO last_chunk, piece
        FROM (SELECT o.chunk, o.data FROM sched.output o
              WHERE o.job_id = in_job_id AND o.pool = in_pool AND o.task_index = in_task_index
                AND o.attempt = in_attempt AND o.chunk > last_chunk AND o.stream = in_stream
              ORDER BY o.chunk LIMIT 8) x;
        escaped := encode(unfinished || coalesce(piece, '\x0a'::bytea), 'escape');
        unfinished := decode(split_part(escaped, E'\n', -1), 'escape');
        IF strpos(lower(escaped), encode(in_wanted, 'escape')) > 0 THEN
            RETURN QUERY
            SELECT substr(m.line, greatest(least(m.start - 250, length(m.line) - 999), 1), 1000)
            FROM (SELECT decode(l, 'escape') AS line,
                         position(in_wanted IN decode(lower(l), 'escape')) AS start
                  FROM string_to_table(
                      left(escaped, length(escaped) - length(encode(unfinished, 'escape'))), E'\n') l) m
            WHERE m.start > 0 LIMIT in_limit;
            GET DIAGNOSTICS returned = ROW_COUNT;
            in_limit := in_limit - returned;
        END IF;
        IF length(unfinished) > 2000 THEN
            match_at := nullif(position(in_wanted IN sched.fold_case(unfinished)), 0);
            unfinished := substr(unfinished, greatest(coalesce(match_at, length(unfinished)) - 1000, 1), 2000);
        END IF;
    END LOOP;
END
$$;

-- The first in_limit matching lines of a job, or of one task, by task, attempt and stream.
CREATE OR REPLACE FUNCTION sched.search_output(
    in_job_id int8, in_pool int4, in_text text, in_limit int4, in_task_index int8 DEFAULT NULL)
RETURNS TABLE (task_index int8, attempt int4, stream text, line bytea) LANGUAGE plpgsql AS $$
DECLARE
    wanted bytea := sched.search_bytes(in_text);
BEGIN
    FOR task_index, attempt, stream IN
        SELECT DISTINCT o.task_index, o.attempt, o.stream FROM sched.output o
        WHERE o.job_id = in_job_id AND o.pool = in_pool AND o.stream <> 'notice'
          AND (in_task_index IS NULL OR o.task_index = in_task_index) ORDER BY 1, 2, 3
    LOOP
        FOR line IN SELECT * FROM sched.search_stream(
            in_job_id, in_pool, task_index, attempt, stream, wanted, in_limit)
        LOOP
            RETURN NEXT;
            in_limit := in_limit - 1;
        END LOOP;
        EXIT WHEN in_limit <= 0;
    END LOOP;
END
$$;

-- The newest in_limit jobs below in_before that have a matching line, each with its first one.
CREATE OR REPLACE FUNCTION sched.search_jobs(
    in_pool int4, in_text text, in_limit int4, in_before int8 DEFAULT NULL)
RETURNS TABLE (job_id int8, task_index int8, attempt int4, stream text, line bytea)
LANGUAGE plpgsql AS $$
DECLARE
    wanted bytea := sched.search_bytes(in_text);
    -- With fewer bytes, some alignment has no term. Row security rules out the index.
    has_terms bool := length(wanted) >= 7 AND NOT row_security_active('sched.output');
    terms_1 bytea[] := sched.output_terms(wanted);
    terms_2 bytea[] := sched.output_terms(substr(wanted, 2));
    terms_3 bytea[] := sched.output_terms(substr(wanted, 3));
    terms_4 bytea[] := sched.output_terms(substr(wanted, 4));
    high   int8 := least(in_before - 1, (SELECT max(j.job_id) FROM sched.job j WHERE j.pool = in_pool));
    width  int8 := 64;
BEGIN
    -- The ranges of ids grow, so a frequent text costs only the newest jobs.
    WHILE high > 0 AND in_limit > 0 LOOP
        FOR job_id IN
            SELECT o.job_id FROM sched.output o
            WHERE has_terms AND o.pool = in_pool AND o.job_id > high - width AND o.job_id <= high
              AND o.is_indexed
              AND (sched.output_terms(o.data) @> terms_1 OR sched.output_terms(o.data) @> terms_2
                OR sched.output_terms(o.data) @> terms_3 OR sched.output_terms(o.data) @> terms_4)
            UNION
            SELECT s.job_id FROM sched.output_size s
            WHERE s.is_indexed IS NOT TRUE AND s.pool = in_pool AND s.job_id > high - width AND s.job_id <= high
            UNION
            SELECT o.job_id FROM sched.output o
            WHERE NOT has_terms AND o.pool = in_pool AND o.job_id > high - width AND o.job_id <= high
              AND o.is_indexed AND position(wanted IN sched.fold_case(o.data)) > 0
            ORDER BY 1 DESC
        LOOP
            RETURN QUERY SELECT job_id, m.* FROM sched.search_output(job_id, in_pool, in_text, 1) m;
            in_limit := in_limit - FOUND::int4;
            EXIT WHEN in_limit = 0;
        END LOOP;
        high := high - width;
        width := least(width, high / 4 + 1) * 4;
    END LOOP;
END
$$;
