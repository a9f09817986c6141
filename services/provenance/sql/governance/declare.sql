-- Tells the kernel which tables list the opt-outs and the erasures. Until all nodes can store the
-- options, they know the tables by their names. So this runs with each new purpose, and not
-- once as a migration.
DO $$
BEGIN
    IF current_setting('is_superuser')::bool THEN
        ALTER TABLE governance.opt_out SET (dbos.opt_outs = 'require_purpose');
        ALTER TABLE governance.forgotten SET (dbos.irreversible = true);
    END IF;
EXCEPTION WHEN object_not_in_prerequisite_state OR invalid_parameter_value THEN
    NULL;
END $$
