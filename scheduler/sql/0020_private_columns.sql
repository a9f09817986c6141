-- What every role may know of a service. sched.service also has its owner's SQL and its errors.
CREATE OR REPLACE VIEW sched.service_list AS
SELECT s.pool, s.name, s.replicas, s.version, s.removed FROM sched.service s;

-- Every role reads sched.job, so a job's topic moves to its step 0. The job's notify is then ''.
-- Its columns stay, because dropping one would keep older branches from merging their jobs.
ALTER TABLE sched.step ADD COLUMN IF NOT EXISTS notify text,
                       ADD COLUMN IF NOT EXISTS notify_error text;
UPDATE sched.step s SET notify = j.notify, notify_error = j.notify_error FROM sched.job j
WHERE j.notify <> '' AND s.pool = j.pool AND s.job_id = j.job_id AND s.step = 0;
UPDATE sched.job SET notify = '', notify_error = NULL WHERE notify <> '';
