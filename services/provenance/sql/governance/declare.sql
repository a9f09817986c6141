-- Tells the kernel which table lists the opt-outs. Until all nodes can store the option, they know
-- the table by its name. So this runs with each new purpose, and not once as a migration.
DO $$
BEGIN
    IF current_setting('is_superuser')::bool THEN
        ALTER TABLE governance.opt_out SET (dbos.opt_outs = 'require_purpose');
    END IF;
EXCEPTION WHEN object_not_in_prerequisite_state OR invalid_parameter_value THEN
    NULL;
END $$
