-- What every role may know of a service. sched.service also has its owner's SQL and its errors.
CREATE OR REPLACE VIEW sched.service_list AS
SELECT s.pool, s.name, s.replicas, s.version, s.removed FROM sched.service s;
