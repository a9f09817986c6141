DROP TABLE IF EXISTS sched.expired
