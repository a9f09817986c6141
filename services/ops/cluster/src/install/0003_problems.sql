-- The check of branches. See 0001_problems.sql.

CREATE OR REPLACE FUNCTION dbos_problem.forgotten_branches(age interval)
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT 'branch_forgotten'::text AS kind, b.name::text,
           format('the branch %s is open since %s, and retains the rows that the trunk has overwritten',
                  b.name, b.created_at::date),
           format('read `dbos branch diff %1$s`, then run `dbos branch merge %1$s` or `dbos branch rm %1$s`',
                  b.name)
    FROM dbos.branches b WHERE b.expires_at IS NULL AND b.created_at < now() - age ORDER BY b.created_at;
END
$$;

CREATE OR REPLACE VIEW dbos_problem.branches AS SELECT * FROM dbos_problem.forgotten_branches('7 days');
