-- Schedules. A due time fires once, because its job and the schedule's next time commit together.
--
-- Users change a schedule under the lock of its row, and sched.fire_schedules skips such a row (S4).

-- The sorted values of one field of a cron line. in_names spells the values from in_low on; a
-- line may cut a name to three letters.
CREATE OR REPLACE FUNCTION sched.cron_values(
    in_field text, in_what text, in_low int4, in_high int4, in_names text[])
RETURNS int4[] LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    item   text;
    part   text[];
    low    int4;
    high   int4;
    stride int4;
    result int4[] := '{}';
BEGIN
    FOREACH item IN ARRAY string_to_array(lower(in_field), ',') LOOP
        FOR i IN 1 .. coalesce(cardinality(in_names), 0) LOOP
            item := regexp_replace(item, format('\m(%s|%s)\M', in_names[i], left(in_names[i], 3)),
                                   (in_low + i - 1)::text, 'g');
        END LOOP;
        part := regexp_match(item, '^(?:(\*)|([0-9]{1,4})(?:-([0-9]{1,4}))?)(?:/([0-9]{1,4}))?$');
        low := coalesce(part[2]::int4, in_low);
        high := coalesce(part[3]::int4,
                         CASE WHEN part[1] IS NULL AND part[4] IS NULL THEN low ELSE in_high END);
        -- Sunday is 0 and 7, as in fri-sun.
        high := CASE WHEN in_high = 7 AND high = 0 AND low > 0 THEN 7 ELSE high END;
        stride := coalesce(part[4]::int4, 1);
        PERFORM sched.require(
            part IS NOT NULL AND in_low <= low AND low <= high AND high <= in_high
                AND stride BETWEEN 1 AND in_high + 1,
            format('"%s" is not a valid %s (%s to %s); an example of a schedule is ''*/15 9-17 * * mon-fri''',
                   in_field, in_what, in_low, in_high));
        result := result || ARRAY(SELECT generate_series(low, high, stride));
    END LOOP;
    RETURN ARRAY(SELECT DISTINCT v FROM unnest(result) v ORDER BY v);
END
$$;

-- The six fields of a cron line, seconds first.
CREATE OR REPLACE FUNCTION sched.cron_fields(in_schedule text)
RETURNS text[] LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    line   text := lower(btrim(in_schedule, E' \t\r\n'));
    fields text[];
BEGIN
    fields := regexp_split_to_array(CASE line
        WHEN '@hourly' THEN '0 * * * *' WHEN '@daily' THEN '0 0 * * *'
        WHEN '@midnight' THEN '0 0 * * *' WHEN '@weekly' THEN '0 0 * * 0'
        WHEN '@monthly' THEN '0 0 1 * *' WHEN '@yearly' THEN '0 0 1 1 *'
        WHEN '@annually' THEN '0 0 1 1 *' ELSE line END, '\s+');
    PERFORM sched.require(cardinality(fields) IN (5, 6) AND length(line) <= 1000,
        'a schedule has five fields (minute, hour, day, month, weekday), such as ''30 2 * * *''');
    -- Quartz writes ? for a day or a weekday that is not restricted.
    RETURN array_replace(
        CASE cardinality(fields) WHEN 5 THEN ARRAY['0'] || fields ELSE fields END, '?', '*');
END
$$;

-- The moments at which the given hours and minutes of a day fire.
--
-- With in_real_time, they fire whenever the clock shows them: not at all if a change of offset skips
-- them, and twice if it repeats them. Otherwise each fires once. A skipped time then moves by the
-- change, and by one more second if the schedule also names the time that it moves to.
CREATE OR REPLACE FUNCTION sched.cron_moments(
    in_day date, in_hours int4[], in_minutes int4[], in_time_zone text, in_real_time bool)
RETURNS SETOF timestamptz LANGUAGE plpgsql AS $$
DECLARE
    -- How far the clocks are set back around this day.
    change interval := make_interval(secs => date_part('epoch',
        ((in_day + 2)::timestamp AT TIME ZONE in_time_zone)
        - ((in_day - 1)::timestamp AT TIME ZONE in_time_zone)) - 3 * 86400);
BEGIN
    IF change = interval '0' THEN
        RETURN QUERY SELECT (in_day + make_time(h, n, 0)) AT TIME ZONE in_time_zone
        FROM unnest(in_hours) h, unnest(in_minutes) n;
        RETURN;
    END IF;
    RETURN QUERY
    WITH due AS (
        SELECT x.wall, x.wall AT TIME ZONE in_time_zone AS moment
        FROM (SELECT in_day + make_time(h, n, 0) AS wall
              FROM unnest(in_hours) h, unnest(in_minutes) n) x)
    SELECT d.moment + (row_number() OVER (PARTITION BY d.moment ORDER BY d.wall) - 1)
        * interval '1 second'
    FROM due d WHERE NOT in_real_time OR d.moment AT TIME ZONE in_time_zone = d.wall
    UNION ALL
    SELECT d.moment - change FROM due d
    WHERE in_real_time AND (d.moment - change) AT TIME ZONE in_time_zone = d.wall
      AND change > interval '0';
END
$$;

-- The first due time after in_after. As in Vixie cron, a schedule whose minute or hour begins with
-- * follows real time, and any other follows the wall clock.
CREATE OR REPLACE FUNCTION sched.cron_next(in_schedule text, in_time_zone text, in_after timestamptz)
RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
    f        text[] := sched.cron_fields(in_schedule);
    seconds  int4[] := sched.cron_values(f[1], 'second', 0, 59, NULL);
    minutes  int4[] := sched.cron_values(f[2], 'minute', 0, 59, NULL);
    hours    int4[] := sched.cron_values(f[3], 'hour', 0, 23, NULL);
    days     int4[] := sched.cron_values(f[4], 'day', 1, 31, NULL);
    months   int4[] := sched.cron_values(f[5], 'month', 1, 12,
                           ARRAY['january', 'february', 'march', 'april', 'may', 'june', 'july',
                                 'august', 'september', 'october', 'november', 'december']);
    weekdays int4[] := sched.cron_values(f[6], 'weekday', 0, 7,
                           '{sunday,monday,tuesday,wednesday,thursday,friday,saturday}');
    -- As in Vixie cron, if both the day and the weekday are restricted, either may match.
    either   bool := left(f[4], 1) <> '*' AND left(f[6], 1) <> '*';
    first    date := (in_after AT TIME ZONE in_time_zone)::date;
    on_day   date;
    midnight timestamptz;
    due      timestamptz;
BEGIN
    -- Eight years reach the next 29 February.
    FOR on_day IN SELECT d FROM (SELECT first + i AS d FROM generate_series(0, 366 * 8) i) x
        WHERE date_part('month', d)::int4 = ANY (months)
          AND (date_part('day', d)::int4 = ANY (days))::int4
              + (ARRAY[date_part('dow', d), date_part('isodow', d)]::int4[] && weekdays)::int4
              >= CASE WHEN either THEN 1 ELSE 2 END
        ORDER BY d LIMIT 3
    LOOP
        -- AT TIME ZONE gives the later of two midnights, so the day before has to tell the first.
        midnight := least(on_day::timestamp AT TIME ZONE in_time_zone,
            ((on_day - interval '1 minute') AT TIME ZONE in_time_zone) + interval '1 minute');
        SELECT min(m + make_interval(secs => s)) INTO due FROM unnest(seconds) s, (
          SELECT m FROM (
            SELECT m FROM sched.cron_moments(on_day, CASE WHEN cardinality(hours) < 24 THEN hours END,
                minutes, in_time_zone, left(f[2], 1) = '*' OR left(f[3], 1) = '*') m
            UNION ALL
            -- After a change of offset by half an hour, a minute comes again only in 90 minutes.
            SELECT t FROM generate_series(0, 100) i, LATERAL (SELECT date_trunc('minute',
                greatest(in_after, midnight), 'UTC') + i * interval '1 minute' AS t) x
            WHERE cardinality(hours) = 24 AND (t AT TIME ZONE in_time_zone)::date = on_day
              AND date_part('minute', t AT TIME ZONE in_time_zone)::int4 = ANY (minutes)
          ) c WHERE m + make_interval(secs => seconds[cardinality(seconds)]) > in_after
          ORDER BY m LIMIT 2
        ) nearest WHERE m + make_interval(secs => s) > in_after;
        IF due IS NOT NULL THEN
            RETURN due;
        END IF;
    END LOOP;
    RAISE EXCEPTION 'the schedule ''%'' is not due in the next eight years', in_schedule
        USING ERRCODE = '22023';
END
$$;

-- Adds a schedule, and returns its first due time.
CREATE OR REPLACE FUNCTION sched.insert_schedule(
    in_pool int4, in_name text, in_schedule text, in_time_zone text, in_spec jsonb)
RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := clock_timestamp();
    job     jsonb := jsonb_build_object('name', in_name, 'user', current_user)
        || (in_spec - 'overlap' - 'missed');
    due     timestamptz;
BEGIN
    PERFORM sched.check_name(in_name);
    PERFORM sched.require(coalesce(in_spec ->> 'overlap', 'allow') IN ('allow', 'skip', 'queue', 'replace'),
        'overlap is allow, skip, queue or replace');
    PERFORM sched.require(coalesce(in_spec ->> 'missed', 'recent') IN ('recent', 'skip', 'once', 'all'),
        'missed is recent, skip, once or all');
    -- PostgreSQL reads UTC+2 as two hours west of Greenwich, and CET as winter time all year.
    -- Few users expect either.
    PERFORM sched.require(in_time_zone ~ '^(UTC|utc|GMT|[A-Za-z]+/[A-Za-z0-9_+/-]+)$',
        format('"%s" is not the name of a time zone, such as Europe/Berlin or UTC', in_time_zone));
    due := sched.cron_next(in_schedule, in_time_zone, at_time);
    PERFORM sched.check_job(in_pool, at_time, job, false);
    INSERT INTO sched.cron (pool, name, schedule, time_zone, spec, next_at, overlap, missed, enabled_at)
    VALUES (in_pool, in_name, in_schedule, in_time_zone, job, due, in_spec ->> 'overlap',
            in_spec ->> 'missed', at_time) ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the schedule % exists', in_name USING ERRCODE = '42710';
    END IF;
    IF NOT sched.in_explicit_transaction() THEN
        PERFORM sched.lock_pool(in_pool);  -- This creates the pool on its first use.
    END IF;
    RETURN due;
END
$$;

-- Pauses or resumes a schedule, and returns its next due time. Times during a pause do not fire.
CREATE OR REPLACE FUNCTION sched.set_paused(in_pool int4, in_name text, in_paused bool)
RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := clock_timestamp();
    due     timestamptz;
BEGIN
    UPDATE sched.cron c SET error = NULL, enabled_at = at_time, next_at = CASE WHEN NOT in_paused THEN
        coalesce(c.next_at, sched.cron_next(c.schedule, c.time_zone, at_time)) END
    WHERE c.pool = in_pool AND c.name = in_name RETURNING c.next_at INTO due;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'there is no schedule %', in_name USING ERRCODE = 'P0002';
    END IF;
    RETURN due;
END
$$;

CREATE OR REPLACE FUNCTION sched.delete_schedule(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM sched.cron c WHERE c.pool = in_pool AND c.name = in_name;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'there is no schedule %', in_name USING ERRCODE = 'P0002';
    END IF;
END
$$;

-- Submits a job for each due time, at most 20 per call. The caller holds the pool's lock.
--
-- Under the rule `queue`, and under `replace` once it has cancelled the last job, a schedule stays due
-- until that job has ended. So runs neither overlap nor pile up in the queue.
CREATE OR REPLACE FUNCTION sched.fire_schedules(in_pool int4, in_now timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    c       record;
    id      int8;
    is_busy bool;
BEGIN
    FOR i IN 1 .. 20 LOOP
        SELECT * INTO c FROM sched.cron x WHERE x.pool = in_pool AND x.next_at <= in_now
            AND NOT sched.is_inherited(x.enabled_at)
            AND NOT EXISTS (SELECT 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = x.last_job_id
                AND j.finished_at IS NULL
                AND (x.overlap = 'queue' OR x.overlap = 'replace' AND j.cancelled_at IS NOT NULL))
        ORDER BY x.next_at LIMIT 1 FOR UPDATE SKIP LOCKED;
        EXIT WHEN NOT FOUND;
        is_busy := EXISTS (SELECT 1 FROM sched.job j
            WHERE j.pool = in_pool AND j.job_id = c.last_job_id AND j.finished_at IS NULL);
        BEGIN
            IF is_busy AND c.overlap = 'skip' OR c.missed = 'skip' AND c.next_at < in_now - interval '1 minute' THEN
                UPDATE sched.cron x SET next_at = sched.cron_next(c.schedule, c.time_zone,
                    CASE WHEN is_busy AND c.overlap = 'skip' THEN in_now ELSE in_now - interval '1 minute' END)
                WHERE x.pool = in_pool AND x.name = c.name;
                CONTINUE;
            ELSIF is_busy AND c.overlap = 'replace' THEN
                PERFORM sched.cancel_job(in_pool, in_now, c.last_job_id);
                CONTINUE;
            END IF;
            id := sched.add_job(in_pool, in_now, c.spec || jsonb_build_object('env',
                coalesce(c.spec -> 'env', '{}') || jsonb_build_object('DBOS_CRON_TIME',
                    to_char(c.next_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'))), false);
            UPDATE sched.job j SET cron = c.name, due_at = c.next_at
            WHERE j.pool = in_pool AND j.job_id = id;
            UPDATE sched.cron x SET last_job_id = id, error = NULL, next_at = sched.cron_next(
                c.schedule, c.time_zone, CASE c.missed WHEN 'all' THEN c.next_at WHEN 'once' THEN in_now
                    ELSE greatest(c.next_at, in_now - interval '1 hour') END)
            WHERE x.pool = in_pool AND x.name = c.name;
        EXCEPTION WHEN SQLSTATE '53400' THEN
            -- A quota skips this run alone.
            UPDATE sched.cron x SET error = SQLERRM,
                                    next_at = sched.cron_next(c.schedule, c.time_zone, in_now)
            WHERE x.pool = in_pool AND x.name = c.name;
        WHEN data_exception OR integrity_constraint_violation OR raise_exception THEN
            -- A row that was edited by hand, or a job that a user's constraint refuses, must not hold
            -- up the other schedules.
            UPDATE sched.cron x SET next_at = NULL, error = SQLERRM
            WHERE x.pool = in_pool AND x.name = c.name;
        END;
    END LOOP;
END
$$;
