-- A role sees only its own quotas, its own use, and the SQL of its own services.

DROP POLICY IF EXISTS readers ON sched.quota;
CREATE POLICY readers ON sched.quota FOR SELECT
    USING (sched.acts_for(current_user, sched.present_name(user_name, role_id))
           OR pg_has_role('pg_monitor', 'USAGE'));

DROP POLICY IF EXISTS readers ON sched.account;
CREATE POLICY readers ON sched.account FOR SELECT
    USING (sched.acts_for(current_user, user_name) OR pg_has_role('pg_monitor', 'USAGE'));

-- The policies do not apply to the view's owner.
CREATE OR REPLACE VIEW sched.quotas AS
WITH present AS (
    SELECT * FROM (SELECT x.*, sched.present_name(x.user_name, x.role_id) AS role_name
                   FROM sched.quota x) y
    WHERE y.role_name IS NOT NULL
      AND (sched.acts_for(current_user, y.role_name) OR pg_has_role('pg_monitor', 'USAGE')))
SELECT q.pool, q.role_name, 'cpus' AS quota, q.cpus AS limit_value,
       coalesce((SELECT a.cpus FROM sched.account a
                 WHERE a.pool = q.pool AND a.user_name = q.role_name), 0) AS used
FROM present q
UNION ALL
SELECT q.pool, q.role_name, 'waiting_jobs', q.waiting_jobs,
       (SELECT count(*) FROM sched.job j
        WHERE j.pool = q.pool AND j.user_name = q.role_name AND j.state = 'pending')
FROM present q
UNION ALL
SELECT q.pool, q.role_name, 'priority', q.priority,
       (SELECT max(j.priority)::int8 FROM sched.job j
        WHERE j.pool = q.pool AND j.user_name = q.role_name AND j.state = 'pending')
FROM present q;

-- Only its owner sees the versions of a service.
DROP POLICY IF EXISTS readers ON sched.service;
CREATE POLICY readers ON sched.service FOR SELECT
    USING (EXISTS (SELECT 1 FROM sched.service_version v
                   WHERE v.pool = service.pool AND v.name = service.name));
DROP POLICY IF EXISTS workers ON sched.service;
CREATE POLICY workers ON sched.service FOR SELECT TO dbos_worker USING (true);
GRANT SELECT ON sched.service_list TO PUBLIC;
