-- The evaluation of alerts. All functions run with their caller's privileges.

-- What the rules have not seen of each partition. A cursor beyond the end is from a restored backup.
CREATE OR REPLACE FUNCTION provenance.alert_backlog()
RETURNS TABLE (partition_id int4, after int8, unseen int8, missed int8) LANGUAGE sql AS $$
    SELECT s.partition_id, s.after, s.last_position - s.after, greatest(s.after - s.position, 0)
    FROM (SELECT p.partition_id, p.last_position, c.position,
                 greatest(p.first_position - 1, CASE WHEN c.position <= p.last_position THEN c.position ELSE 0 END) AS after
          FROM dbos.provenance_partitions p
          LEFT JOIN provenance.alert_cursor c ON c.home = 0 AND c.partition_id = p.partition_id) s
    WHERE s.last_position > s.after
$$;

-- The next audit rows that the rules have not seen.
CREATE OR REPLACE FUNCTION provenance.alert_audit_backlog(in_after timestamptz)
RETURNS TABLE (at timestamptz, id int8) LANGUAGE sql AS $$
    SELECT a.at, a.id FROM pg_catalog.dbos_audit a
    WHERE a.at > in_after
      AND NOT EXISTS (SELECT 1 FROM provenance.alert_audited s WHERE s.home = 0 AND s.at = a.at AND s.id = a.id)
    ORDER BY a.at LIMIT 10000
$$;

-- True if a worker should call run_alerts. It writes nothing and decodes no event. A restored
-- cluster raises no alert until its work is released.
CREATE OR REPLACE FUNCTION provenance.alerts_due() RETURNS bool LANGUAGE sql AS $$
    SELECT EXISTS (SELECT 1 FROM provenance.alert_state s
                   WHERE s.home = 0 AND s.next_at <= now() AND coalesce(current_setting('dbos.held_before', true), '') = ''
                     AND EXISTS (SELECT 1 FROM provenance.alert WHERE home = 0 AND enabled)
                     AND (EXISTS (SELECT 1 FROM provenance.alert_backlog())
                          OR EXISTS (SELECT 1 FROM provenance.alert_audit_backlog(s.audit_at))))
$$;

-- Runs rules in one statement, so that they share one decoding of the events. in_batch has
-- `ranges` of positions, and the keys of the `audit` rows after `audit_after`. Returns `counts` by
-- rule, subject and second, and the `cursors` that the feeds have reached.
CREATE OR REPLACE FUNCTION provenance.alert_evaluate(in_names text[], in_batch jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    rules  text;
    result jsonb;
BEGIN
    SELECT string_agg(format($sql$
            UNION ALL SELECT %L, left(coalesce(r.subject::text, ''), 200), floor(extract(epoch FROM r.at))::int8,
                             sum(r.amount)::int8
            FROM (%s
            ) r WHERE r.at >= %L::timestamptz AND r.amount > 0 GROUP BY 2, 3 $sql$, name, query, since), '')
        INTO rules FROM provenance.alert WHERE home = 0 AND name = ANY (in_names);
    -- `events` leaves out what alerts cause themselves: their publication and their delivery.
    EXECUTE format($sql$
        WITH alert_feed AS MATERIALIZED (
            SELECT e.partition_id, e.position, e.at, e.transaction_id, e.kind, e.database_name, e.table_name,
                   e.table_oid, e.key, %s e.user_name, e.procedure_name, e.job, e.workflow, e.mount, e.lost,
                   CASE WHEN e.table_name = 'public.directory' AND e.kind IN ('insert', 'delete') AND e.key ? 'home'
                             AND coalesce(e.new_row, e.old_row) ->> 'kind' <> '0'
                             AND NOT provenance.is_hidden(e.key ->> 'parent', e.key ->> 'name')
                        THEN coalesce(e.new_row, e.old_row) ->> 'file_id' END AS file_id,
                   e.procedure_name = 'provenance.run_alerts' OR e.table_name LIKE 'mq.%%'
                       AND (coalesce(e.new_row, e.old_row, e.key) ->> 'topic' LIKE 'alerts.%%'
                            OR e.kind = 'read' AND e.key::text LIKE '%%"sub:%%') AS is_echo
            FROM jsonb_to_recordset($1 -> 'ranges') AS b(partition_id int4, after int8, size int4),
                 LATERAL dbos_provenance_feed(b.partition_id, b.after, b.size) e),
        events AS NOT MATERIALIZED (SELECT * FROM alert_feed WHERE is_echo IS NOT TRUE),
        audit AS (SELECT a.* FROM jsonb_to_recordset($1 -> 'audit') AS n(at timestamptz, id int8)
                  JOIN pg_catalog.dbos_audit a ON a.at = n.at AND a.id = n.id
                  WHERE a.at > ($1 ->> 'audit_after')::timestamptz)
        SELECT jsonb_build_object(
            'cursors', (SELECT jsonb_agg(c) FROM (SELECT partition_id, max(position) AS position
                                                  FROM alert_feed GROUP BY 1) c),
            'counts', (SELECT jsonb_agg(n) FROM (SELECT ''::text AS name, ''::text AS subject, 0::int8 AS second,
                                                        0::int8 AS amount WHERE false %s) n))
        $sql$, CASE WHEN rules ~* 'old_row|new_row' THEN 'e.old_row, e.new_row,' END, rules)
        INTO result USING in_batch;
    RETURN jsonb_strip_nulls(result);
END
$$;

-- Under the access rules, a topic belongs to whoever created it first, and its owner can read it.
CREATE OR REPLACE FUNCTION provenance.alert_check_topic(in_topic text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    other text;
BEGIN
    IF to_regclass('mq.shares') IS NOT NULL THEN
        EXECUTE 'SELECT min(role) FROM mq.shares WHERE kind = ''topic'' AND name = $1 AND privilege = ''own''
                 AND role NOT IN (SELECT rolname::text FROM pg_roles WHERE rolsuper)' INTO other USING in_topic;
    END IF;
    IF other IS NOT NULL THEN
        RAISE EXCEPTION 'topic % belongs to %, who is not a superuser; remove it with `dbos topic rm --force`',
            in_topic, other USING ERRCODE = '42501';
    END IF;
END
$$;

-- Adds new counts to a rule's windows, and publishes the bursts that begin. Returns their number.
CREATE OR REPLACE FUNCTION provenance.alert_fire(in_name text, in_counts jsonb) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    least_amount int8;
    width        int4;
    oldest       int8;
    payloads     bytea[];
    published    int4;
BEGIN
    SELECT threshold, window_s INTO least_amount, width FROM provenance.alert WHERE home = 0 AND name = in_name;
    SELECT min(second) INTO oldest FROM jsonb_to_recordset(in_counts) AS n(name text, second int8) WHERE name = in_name;
    IF oldest IS NULL THEN
        RETURN 0;
    END IF;
    DELETE FROM provenance.alert_count WHERE home = 0 AND name = in_name AND second <= oldest - width;
    DELETE FROM provenance.alert_burst WHERE home = 0 AND name = in_name AND second <= oldest - width;
    INSERT INTO provenance.alert_count AS c
        SELECT 0, n.name, n.subject, n.second, n.amount
        FROM jsonb_to_recordset(in_counts) AS n(name text, subject text, second int8, amount int8) WHERE n.name = in_name
        ON CONFLICT (home, name, subject, second) DO UPDATE SET amount = c.amount + excluded.amount;
    WITH burst AS MATERIALIZED (
        SELECT w.subject, min(w.second) AS began, max(w.second) AS ended, max(w.total) AS total, max(b.second) AS known
        FROM (SELECT subject, second, sum(amount) OVER (PARTITION BY subject ORDER BY second
                                                        RANGE BETWEEN width - 1 PRECEDING AND CURRENT ROW) AS total
              FROM provenance.alert_count WHERE home = 0 AND name = in_name
                AND subject IN (SELECT subject FROM jsonb_to_recordset(in_counts) AS n(name text, subject text)
                                WHERE name = in_name)) w
        LEFT JOIN provenance.alert_burst b ON b.home = 0 AND b.name = in_name AND b.subject = w.subject
        WHERE w.total >= least_amount AND w.second >= oldest GROUP BY w.subject),
    noted AS (
        INSERT INTO provenance.alert_burst AS b SELECT 0, in_name, subject, ended FROM burst
            ON CONFLICT (home, name, subject) DO UPDATE SET second = greatest(b.second, excluded.second))
    SELECT array_agg(convert_to(jsonb_build_object(
               'alert', in_name, 'subject', subject, 'at', to_timestamp(began), 'amount', total,
               'threshold', least_amount, 'window_s', width)::text, 'UTF8') ORDER BY total DESC, subject)
        INTO payloads FROM burst WHERE known IS NULL OR known <= began - width;
    published := coalesce(cardinality(payloads), 0);
    IF published > 0 THEN
        PERFORM provenance.alert_check_topic('alerts.' || in_name);
        FOR start IN 1..published BY 500 LOOP
            PERFORM count(*) FROM mq.publish_batch('alerts.' || in_name, payloads[start:start + 499]);
        END LOOP;
        UPDATE provenance.alert SET fired = fired + published, fired_at = now() WHERE home = 0 AND name = in_name;
    END IF;
    RETURN published;
END
$$;

-- Evaluates the enabled rules over the next batch of events. The cursors commit with the
-- publications. With in_paced, it does nothing before `next_at` or while another evaluation runs.
CREATE OR REPLACE FUNCTION provenance.run_alerts(in_paced bool DEFAULT false, OUT events int8, OUT fired int4)
LANGUAGE plpgsql SET search_path = public, pg_temp AS $$
DECLARE
    began    timestamptz := clock_timestamp();
    seen_at  timestamptz;
    open_at  timestamptz;
    audited  jsonb;
    batch    jsonb;
    expired  int8;
    healthy  text[];
    shared   jsonb;
    result   jsonb;
    rule     record;
BEGIN
    events := 0;
    fired := 0;
    IF in_paced THEN
        SELECT audit_at INTO seen_at FROM provenance.alert_state WHERE home = 0 AND next_at <= began FOR UPDATE SKIP LOCKED;
    ELSE
        SELECT audit_at INTO seen_at FROM provenance.alert_state WHERE home = 0 FOR UPDATE;
    END IF;
    IF seen_at IS NULL THEN
        RETURN;
    END IF;
    IF EXISTS (SELECT 1 FROM provenance.alert_audit_backlog(seen_at)) THEN
        -- The order matters: a transaction that is not open any more has committed its rows.
        SELECT min(xact_start) INTO open_at FROM pg_catalog.pg_stat_activity;
        SELECT jsonb_agg(a) INTO audited FROM provenance.alert_audit_backlog(seen_at) a;
    END IF;
    SELECT jsonb_strip_nulls(jsonb_build_object('audit_after', seen_at, 'audit', audited,
               'ranges', jsonb_agg(jsonb_build_object('partition_id', partition_id, 'after', after, 'size', least(unseen, 10000))))),
           coalesce(sum(missed), 0)
        INTO batch, expired FROM provenance.alert_backlog();
    IF NOT batch ?| ARRAY['ranges', 'audit'] THEN
        RETURN;
    END IF;
    -- A rule that has failed runs alone for a minute. If the shared run fails, all do.
    SELECT array_agg(name) INTO healthy FROM provenance.alert
        WHERE home = 0 AND enabled AND (failed_at IS NULL OR failed_at < began - interval '1 minute');
    BEGIN
        shared := provenance.alert_evaluate(healthy, batch);
    EXCEPTION WHEN OTHERS OR feature_not_supported THEN
        healthy := NULL;
        shared := provenance.alert_evaluate(NULL, batch);
    END;
    FOR rule IN SELECT name FROM provenance.alert WHERE home = 0 AND enabled ORDER BY name LOOP
        BEGIN
            result := shared;
            IF (rule.name = ANY (healthy)) IS NOT TRUE THEN
                result := provenance.alert_evaluate(ARRAY[rule.name], batch);
            END IF;
            fired := fired + provenance.alert_fire(rule.name, result -> 'counts');
        EXCEPTION
            WHEN serialization_failure OR deadlock_detected THEN
                RAISE;
            WHEN OTHERS OR feature_not_supported THEN
                UPDATE provenance.alert SET error = left(SQLERRM, 1000), failed_at = now() WHERE home = 0 AND name = rule.name;
        END;
    END LOOP;
    SELECT coalesce(sum(c.position - b.after), 0) INTO events
        FROM jsonb_to_recordset(shared -> 'cursors') AS c(partition_id int4, position int8)
        JOIN jsonb_to_recordset(batch -> 'ranges') AS b(partition_id int4, after int8) USING (partition_id);
    INSERT INTO provenance.alert_cursor
        SELECT 0, c.partition_id, c.position FROM jsonb_to_recordset(shared -> 'cursors') AS c(partition_id int4, position int8)
        ON CONFLICT (home, partition_id) DO UPDATE SET position = excluded.position;
    IF audited IS NOT NULL THEN
        INSERT INTO provenance.alert_audited SELECT 0, n.at, n.id FROM jsonb_to_recordset(audited) AS n(at timestamptz, id int8);
        -- Open transactions may still add earlier rows. The minute is for the logins that nodes have queued.
        SELECT greatest(seen_at, least(max(n.at), open_at) - interval '1 minute') INTO seen_at
            FROM jsonb_to_recordset(audited) AS n(at timestamptz);
        DELETE FROM provenance.alert_audited WHERE home = 0 AND at <= seen_at;
    END IF;
    -- The pause keeps evaluations to a tenth of the time, unless one takes more than a second.
    UPDATE provenance.alert_state
        SET audit_at = seen_at, missed = missed + expired,
            next_at = clock_timestamp() + least(greatest((clock_timestamp() - began) * 9, interval '0.5 seconds'),
                                                interval '9 seconds')
        WHERE home = 0;
END
$$;

-- Creates a rule, or changes the settings that are not NULL and clears its failure. Returns false if
-- it existed.
CREATE OR REPLACE FUNCTION provenance.add_alert(in_name text, in_query text DEFAULT NULL, in_threshold int8 DEFAULT NULL,
                                                in_window_s int4 DEFAULT NULL, in_enabled bool DEFAULT NULL)
RETURNS bool LANGUAGE plpgsql SET search_path = public, pg_temp AS $$
DECLARE
    body    text := nullif(rtrim(in_query, E'; \t\r\n'), '');
    created bool;
BEGIN
    IF (in_name ~ '^[A-Za-z0-9_-]{1,100}$') IS NOT TRUE THEN
        RAISE EXCEPTION 'an alert''s name has 1 to 100 ASCII letters, digits, _ and -' USING ERRCODE = '22023';
    ELSIF in_threshold < 1 OR in_window_s NOT BETWEEN 1 AND 3600 THEN
        RAISE EXCEPTION 'the threshold must be at least 1, and the window between a second and an hour' USING ERRCODE = '22023';
    END IF;
    PERFORM 1 FROM provenance.alert_state WHERE home = 0 FOR UPDATE;
    UPDATE provenance.alert
        SET query = coalesce(body, query), threshold = coalesce(in_threshold, threshold),
            window_s = coalesce(in_window_s, window_s), enabled = coalesce(in_enabled, enabled),
            since = CASE WHEN body <> query OR NOT enabled THEN now() ELSE since END,
            error = NULL, failed_at = NULL
        WHERE home = 0 AND name = in_name;
    created := NOT FOUND;
    IF created AND body IS NULL THEN
        RAISE EXCEPTION 'no such alert: %', in_name USING ERRCODE = 'P0002', HINT = 'a new alert needs a query (--query)';
    ELSIF created AND (SELECT count(*) FROM provenance.alert WHERE home = 0) >= 100 THEN
        RAISE EXCEPTION 'there are 100 alerts already, which is the limit' USING ERRCODE = '54000';
    ELSIF created THEN
        INSERT INTO provenance.alert (name, query, threshold, window_s, enabled)
            VALUES (in_name, body, coalesce(in_threshold, 1), coalesce(in_window_s, 60), coalesce(in_enabled, true));
    END IF;
    IF body IS NOT NULL THEN
        BEGIN
            PERFORM provenance.alert_evaluate(ARRAY[in_name], '{}');
        EXCEPTION WHEN OTHERS OR feature_not_supported THEN
            RAISE EXCEPTION 'the query of alert % fails: %', in_name, SQLERRM USING ERRCODE = '22023',
                HINT = 'it must be one SELECT from events or audit that returns the columns at, subject and amount';
        END;
    END IF;
    RETURN created;
END
$$;

CREATE OR REPLACE FUNCTION provenance.remove_alert(in_name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM provenance.alert_state WHERE home = 0 FOR UPDATE;
    DELETE FROM provenance.alert WHERE home = 0 AND name = in_name;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such alert: %', left(in_name, 100) USING ERRCODE = 'P0002',
            HINT = '`dbos provenance alert list` shows the alerts';
    END IF;
    DELETE FROM provenance.alert_count WHERE home = 0 AND name = in_name;
    DELETE FROM provenance.alert_burst WHERE home = 0 AND name = in_name;
END
$$;
