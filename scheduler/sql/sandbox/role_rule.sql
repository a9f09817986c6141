-- The rule for the current role, as sched.task_terms chooses it.
SELECT s.grants::text FROM sched.sandbox_role s
WHERE s.role_name = current_user::text AND sched.same_role(s.role_name, s.role_id) IS NOT NULL
   OR s.role_name = 'public'
      AND NOT EXISTS (SELECT 1 FROM sched.unix_user u WHERE u.role_name = current_user::text
                      AND sched.same_role(u.role_name, u.role_id) IS NOT NULL)
      AND NOT EXISTS (SELECT 1 FROM pg_namespace n WHERE n.nspname = 'sched'
                      AND pg_has_role(n.nspowner, 'USAGE'))
ORDER BY s.role_name = 'public' LIMIT 1
