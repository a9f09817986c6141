-- How the logins of the tasks of user $1 begin. sched.open_login names them.
SELECT 'dbos_task_' || left(encode(sha256(convert_to($1::text, 'UTF8')), 'hex'), 16)
