-- The DO block of 0001_capture.sql starts again for each table whose lock it lacks.
LOCK TABLE directory, localized_file, mq.dead_letter, mq.message, mq.publication, parallel_file,
    sched.attempt, sched.job, sched.running;
