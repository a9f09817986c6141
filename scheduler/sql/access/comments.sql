-- The comments on the scheduler's access rules. The manual's tables of columns show this text.

COMMENT ON TABLE sched.unix_user IS 'One row per role that has a Unix user.';
COMMENT ON COLUMN sched.unix_user.role_name IS 'The role''s name.';
COMMENT ON COLUMN sched.unix_user.unix_user IS 'The Unix user under which its jobs run.';
COMMENT ON COLUMN sched.unix_user.role_id IS 'The role''s oid.';
COMMENT ON COLUMN sched.unix_user.had_login IS
    'True if the role could log in when it got this user. That tells a user who is locked out from a group role.';

COMMENT ON TABLE sched.sandbox_role IS 'One row per role that has a sandbox rule.';
COMMENT ON COLUMN sched.sandbox_role.role_name IS
    'The role''s name. `public` stands for all roles without a rule, a Unix user or an administrator''s rights.';
COMMENT ON COLUMN sched.sandbox_role.role_id IS 'The role''s oid.';
COMMENT ON COLUMN sched.sandbox_role.grants IS 'The most that its tasks may ask for.';

COMMENT ON TABLE sched.job_owner IS 'One row per job that has an owner.';
COMMENT ON COLUMN sched.job_owner.pool IS 'The pool.';
COMMENT ON COLUMN sched.job_owner.job_id IS 'The job.';
COMMENT ON COLUMN sched.job_owner.role_name IS 'The role''s name.';
COMMENT ON COLUMN sched.job_owner.role_id IS 'The role''s oid.';

COMMENT ON TABLE sched.job_reader IS 'One row per job and role that it is shared with.';
COMMENT ON COLUMN sched.job_reader.pool IS 'The pool.';
COMMENT ON COLUMN sched.job_reader.job_id IS 'The job.';
COMMENT ON COLUMN sched.job_reader.role_name IS 'The role''s name.';
COMMENT ON COLUMN sched.job_reader.role_id IS 'The role''s oid.';

COMMENT ON TABLE sched.output_reader IS
    'One row per job and role that reads its output, in the output''s partition.';
COMMENT ON COLUMN sched.output_reader.job_id IS 'The job.';
COMMENT ON COLUMN sched.output_reader.pool IS 'The pool.';
COMMENT ON COLUMN sched.output_reader.role_name IS 'The role''s name.';
COMMENT ON COLUMN sched.output_reader.role_id IS 'The role''s oid.';

COMMENT ON TABLE sched.caller IS
    'One row per call in progress. It proves the caller''s role to a `SECURITY DEFINER` procedure.';
COMMENT ON COLUMN sched.caller.pool IS 'The pool.';
COMMENT ON COLUMN sched.caller.token IS 'The proof.';
COMMENT ON COLUMN sched.caller.role_name IS 'The role''s name.';

-- The columns that the rules add to the scheduler's tables.

COMMENT ON COLUMN sched.job.owner IS
    'With the access rules: the role that owns it. It is NULL for a job that is older than the rules.';

COMMENT ON COLUMN sched.cron.owner_id IS 'With the access rules: the oid of the role that owns it.';

COMMENT ON COLUMN sched.service_version.owner_id IS
    'With the access rules: the oid of the role that owns it.';

COMMENT ON COLUMN sched.quota.role_id IS
    'With the access rules: the role''s oid. It is NULL if the role did not exist, and the name alone then counts.';

-- Procedures.
COMMENT ON FUNCTION sched.share(int4, int8, text) IS
    'Lets a role read a job''s command, attempts and output.';
COMMENT ON FUNCTION sched.unshare(int4, int8, text) IS 'Ends the share of a job with a role.';
COMMENT ON FUNCTION sched.set_unix_user(text, text) IS
    'Sets the Unix user under which a role''s jobs run. NULL removes it.';
COMMENT ON FUNCTION sched.set_role_sandbox(text, jsonb) IS
    'Requires the sandbox for a role''s tasks, with these grants at most. NULL removes the rule.';
COMMENT ON FUNCTION sched.task_owner(int4, int8) IS
    'Tells a worker as whom a job''s tasks run. It refuses an owner with a sandbox rule.';
COMMENT ON FUNCTION sched.task_terms(int4, int8) IS
    'As `sched.task_owner`, for a worker that has a sandbox. It also returns the rule.';
COMMENT ON FUNCTION sched.add_output_reader(int8, int4, text) IS
    'Lets a role read a job''s output. A worker calls it for the owner.';
COMMENT ON FUNCTION sched.open_login(int4, int4, int8, text) IS
    'Creates or renews the login of an owner''s tasks on a worker.';
COMMENT ON FUNCTION sched.align_logins() IS
    'Disables the logins of owners that are locked out. If it returns true, call it again at once.';
