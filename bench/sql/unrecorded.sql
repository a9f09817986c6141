-- The scheduling procedures whose calls are not recorded.
SELECT p.name
FROM unnest(ARRAY['sched_fifo', 'sched_least_loaded', 'sched_locality', 'sched_submit', 'sched_push',
                  'sched_pull']) p (name)
WHERE 'public.' || p.name NOT IN (SELECT procedure_name FROM dbos_recorded_functions())
